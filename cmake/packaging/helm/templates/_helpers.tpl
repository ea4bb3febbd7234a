{{/*
What follows a pod's name in its host name. Takes (list $ HIGHEST_ID). HOST:PORT has at most 121
bytes, so a longer name leaves its end to the DNS search path.
*/}}
{{- define "kv.domain" -}}
{{- $release := (first .).Release }}
{{- $room := sub 121 (len (printf "%s-%d.:7400" $release.Name (last .))) }}
{{- $domain := $release.Name }}
{{- range list $release.Namespace (print $release.Namespace ".svc." (first .).Values.clusterDomain) }}
{{- if le (len (print $release.Name "." .)) $room }}
{{- $domain = print $release.Name "." . }}
{{- end }}
{{- end }}
{{- $domain }}
{{- end }}

{{/* A node's address, with %d for its id. Takes (list $ HIGHEST_ID). Pod N is node N. */}}
{{- define "kv.address" -}}
{{ (first .).Release.Name }}-%d.{{ include "kv.domain" . }}:7400
{{- end }}

{{/* The addresses of the nodes that bootstrap the cluster. The others join through them. */}}
{{- define "kv.founders" -}}
{{- range $i := until (int (min 3 .Values.replicas)) }}
{{- if $i }},{{ end }}{{ printf (include "kv.address" (list $ 3)) (add1 $i) }}
{{- end }}
{{- end }}

{{/* The labels of pods. Takes (list $ PROGRAM). They are also the selectors, which cannot change. */}}
{{- define "kv.labels" -}}
{app.kubernetes.io/name: {{ last . }}, app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}}
{{- end }}

{{/* The name and labels of any other object. Takes (list $ NAME PROGRAM COMPONENT). */}}
{{- define "kv.metadata" -}}
{{- $top := first . -}}
name: {{ index . 1 | quote }}
labels:
  app.kubernetes.io/name: {{ index . 2 }}
  app.kubernetes.io/instance: {{ quote $top.Release.Name }}
  app.kubernetes.io/component: {{ last . }}
  app.kubernetes.io/part-of: {{ $top.Chart.Name }}
  app.kubernetes.io/version: {{ quote $top.Chart.AppVersion }}
  app.kubernetes.io/managed-by: {{ $top.Release.Service }}
  helm.sh/chart: {{ printf "%s-%s" $top.Chart.Name $top.Chart.Version | replace "+" "_" | quote }}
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

{{/* The pod of a Job that runs kvctl as the admin. Takes (list $ COMMAND WORD...). */}}
{{- define "kv.job" -}}
template:
  metadata: {labels: {{ include "kv.labels" (list (first .) "kvctl") }}}
  spec:
    {{- include "kv.pod" (first .) | nindent 4 }}
    restartPolicy: Never
    containers:
      - name: kvctl
        {{- include "kv.client" (first .) | nindent 8 }}
        command: [kvctl, {{ index . 1 }}]
        args: {{ rest . | rest | toStrings | toJson }}
        volumeMounts: [{name: keys, mountPath: /keys}]
    volumes: {{- include "kv.keys" (list (first .) "user-admin") | nindent 6 }}
{{- end }}

{{/* The volume with identities. Takes (list $ "user-NAME") or (list $ "nodes"). */}}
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
    {{- $name := ternary (printf "node-%d" (add1 $i)) (last $) $nodes }}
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
    items: [{key: {{ last . }}.pem, path: {{ last . }}.pem}]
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
