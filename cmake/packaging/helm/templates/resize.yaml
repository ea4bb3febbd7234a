{{- include "kv.readValues" . }}
{{- $replicas := int .Values.replicas }}
{{- if ge $replicas 3 }}
# Nodes give up their replicas before their pods are deleted.
apiVersion: batch/v1
kind: Job
metadata: {{- include "kv.metadata" (list . (print .Release.Name "-shrink") "kvctl" "resize") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  {{- include "kv.job" (list . "node" "shrink" $replicas) | nindent 2 }}
{{- end }}
{{- if gt $replicas 3 }}
---
# This cannot be a hook: `helm --wait` runs hooks after the pods are ready, and new pods wait for it.
apiVersion: batch/v1
kind: Job
metadata: {{- include "kv.metadata" (list . (print .Release.Name "-resize-" .Release.Revision) "kvctl" "resize") | nindent 2 }}
spec:
  backoffLimit: 20 # it fails until the first three nodes serve
  {{- include "kv.job" (list . "node" "resize" $replicas (include "kv.address" (list . $replicas))) | nindent 2 }}
{{- end }}
