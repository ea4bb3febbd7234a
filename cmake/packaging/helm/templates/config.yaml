{{- include "kv.readValues" . }}
{{- $replicas := int .Values.replicas }}
{{- if or (lt $replicas 1) (eq $replicas 2) }}
{{- fail "replicas must be at least 3, or 1 for a trial: two nodes survive no failure" }}
{{- end }}
{{- if not (has .Values.security (list "keys" "none")) }}
{{- fail "security must be keys or none" }}
{{- end }}
{{- if and .Values.restore (not (regexMatch "^[^/]+/.+" .Values.restore)) }}
{{- fail "restore must name a volume claim and a file on it, such as kv-backups/files/NAME.kvb" }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,31}$" .Release.Name) }}
{{- fail "the release name is part of host names, so it needs a letter and then at most 31 letters, digits or dashes" }}
{{- end }}

{{- define "kv.clusterFile" -}}
cluster: {{ quote .Release.Name }}
partitions: {{ int .Values.partitions }}
security: {{ .Values.security }}
nodes:
{{- range $i, $address := splitList "," (include "kv.founders" .) }}
  - {id: {{ add1 $i }}, endpoint: "tcp://{{ $address }}", listen: "tcp://{{ if $.Values.ipv6 }}[::]{{ else }}*{{ end }}:7400"}
{{- end }}
{{- end }}

{{- $installed := dig "data" "cluster.yaml" "" (lookup "v1" "ConfigMap" .Release.Namespace .Release.Name) | fromYaml }}
{{- if and (not $installed) (not .Values.partitions) }}
{{- range $founder := list 1 2 3 }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $.Release.Name $founder) }}
{{- fail "this release has volumes from an earlier installation; set partitions to the number that it began with, whose default was 3 before 0.13, and 1 since" }}
{{- end }}
{{- end }}
{{- end }}
{{- $_ := set .Values "partitions" (.Values.partitions | default $installed.partitions | default 1) }}
{{- $file := include "kv.clusterFile" . }}
{{- if and $installed (not (deepEqual $installed (fromYaml $file))) }}
{{- fail "partitions, security and clusterDomain cannot change, nor can replicas to or from 1; restore a backup into a new release instead" }}
{{- end }}
{{- range .Values._warnings }}
# WARNING: {{ . }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "kv.metadata" (list . .Release.Name "kvd" "node") | nindent 2 }}
immutable: true
data:
  cluster.yaml: | {{- nindent 4 $file }}
