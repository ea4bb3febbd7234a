{{- define "kv.domain" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* A node's address, with %d for its id. Pod N is node N. */}}
{{- define "kv.address" -}}
{{ .Release.Name }}-%d.{{ include "kv.domain" . }}:7400
{{- end }}

{{/* The addresses of the nodes that bootstrap the cluster. The others join through them. */}}
{{- define "kv.founders" -}}
{{- range $i := until (int (min 3 .Values.replicas)) }}
{{- if $i }},{{ end }}{{ printf (include "kv.address" $) (add1 $i) }}
{{- end }}
{{- end }}

{{/* Not empty if the image's tag says 0.4. That version cannot resize, restore or delay a stop. */}}
{{- define "kv.old" -}}
{{ regexFind ":0\\.4(\\.[0-9]+)?$" .Values.image }}
{{- end }}

{{/* Takes (list $ PROGRAM). */}}
{{- define "kv.labels" -}}
{app.kubernetes.io/name: {{ last . }}, app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}}
{{- end }}

{{- define "kv.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false # a release called kv would get variables that begin with KV_
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 7400
  runAsGroup: 7400
  fsGroup: 7400
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "kv.restricted" -}}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The variables with which a program reaches the cluster. Takes (list $ IDENTITY). */}}
{{- define "kv.env" -}}
{{- $values := (first .).Values -}}
- {name: KV_ENDPOINTS, value: {{ include "kv.founders" (first .) | quote }}}
{{- if eq $values.security "keys" }}
- {name: KV_IDENTITY, value: "/keys/{{ last . }}{{ if not $values.certManagerIssuer }}.pem{{ end }}"}
{{- end }}
{{- end }}

{{/* The common part of the containers that act as the admin. */}}
{{- define "kv.client" -}}
image: {{ quote .Values.image }}
{{ include "kv.restricted" . }}
env: {{- include "kv.env" (list . "user-admin") | nindent 2 }}
{{- end }}

{{/* The volume with identities. Takes (list $ "user-admin") or (list $ "nodes"). */}}
{{- define "kv.keys" -}}
{{- $top := first . }}
{{- $nodes := eq (last .) "nodes" -}}
- name: keys
{{- if ne $top.Values.security "keys" }}
  emptyDir: {}
{{- else if $top.Values.certManagerIssuer }}
  projected:
    defaultMode: 0440
    sources:
    {{- /* At least 9 nodes are listed, because a change of this list restarts all pods. */}}
    {{- range $i := until (ternary (int (max 9 $top.Values.replicas)) 1 $nodes) }}
    {{- $name := ternary (printf "node-%d" (add1 $i)) "user-admin" $nodes }}
      - secret:
          name: {{ $top.Release.Name }}-{{ $name }}
          optional: {{ ge $i (int (min 3 $top.Values.replicas)) }}
          items:
          {{- range list "tls.key" "tls.crt" "ca.crt" }}
            - {key: {{ . }}, path: {{ $name }}/{{ . }}}
          {{- end }}
    {{- end }}
{{- else }}
  secret:
    secretName: {{ $top.Values.keysSecret | default (print $top.Release.Name "-keys") | quote }}
    defaultMode: 0440
    {{- if not $nodes }}
    items: [{key: user-admin.pem, path: user-admin.pem}]
    {{- end }}
{{- end }}
{{- end }}

{{/* The volumes of a backup or a restore. Takes (list $ CLAIM); without a claim the file is temporary. */}}
{{- define "kv.backupVolumes" -}}
- name: backups
{{- with last . }}
  persistentVolumeClaim: {claimName: {{ quote . }}}
{{- else }}
  emptyDir: {}
{{- end }}
{{- with (first .).Values.backup.keySecret }}
- {name: backup-key, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
{{- end }}
{{- end }}

{{/* Completes the user's uploader or downloader. */}}
{{- define "kv.transfer" -}}
{{- $mounts := list (dict "name" "backups" "mountPath" "/backups") }}
{{- $defaults := merge (dict "name" "transfer" "volumeMounts" $mounts) (include "kv.restricted" . | fromYaml) }}
{{- toJson (mergeOverwrite $defaults .) }}
{{- end }}
