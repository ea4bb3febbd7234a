{{- include "kv.readValues" . }}
{{- if and .Values.certManagerIssuer (eq .Values.security "keys") }}
{{- range $id := until (int (add1 .Values.replicas)) }}
{{- $kind := ternary "user" "node" (eq $id 0) }}
{{- $name := ternary "admin" (toString $id) (eq $id 0) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "kv.metadata" (list $ (printf "%s-%s-%s" $.Release.Name $kind $name) "kvd" "certificate") | nindent 2 }}
spec:
  secretName: {{ $.Release.Name }}-{{ $kind }}-{{ $name }}
  issuerRef: {{ toJson $.Values.certManagerIssuer }}
  commonName: {{ quote $name }}
  subject: {organizations: [{{ quote $.Release.Name }}], organizationalUnits: [{{ $kind }}]}
  privateKey: {algorithm: ECDSA}
  usages: [digital signature, server auth, client auth]
  duration: 2160h
  renewBefore: 1080h # before the warnings of the last 30 days
{{- end }}
{{- end }}
