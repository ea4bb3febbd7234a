{{- include "kv.readValues" . }}
{{- if and .Values.certManagerIssuer (eq .Values.security "keys") }}
{{- $users := ternary (list "admin" "gateway") (list "admin") (gt (int .Values.gateway.replicas) 0) }}
{{- range $name := concat $users (untilStep 1 (int (add1 .Values.replicas)) 1 | toStrings) }}
{{- $kind := ternary "user" "node" (has $name $users) }}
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
