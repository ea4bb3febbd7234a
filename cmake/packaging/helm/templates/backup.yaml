{{- include "kv.readValues" . }}
{{- $backup := .Values.backup }}
{{- $claim := ternary (print .Release.Name "-backups") "" (empty $backup.uploader) }}
{{- if $backup.schedule }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "kv.metadata" (list . (print .Release.Name "-backup") "kvctl" "backup") | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  {{- with $backup.timeZone }}
  timeZone: {{ quote . }}
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata: {labels: {{ include "kv.labels" (list . "kvctl") }}}
    spec:
      backoffLimit: 3
      template:
        metadata: {labels: {{ include "kv.labels" (list . "kvctl") }}}
        spec:
          {{- include "kv.pod" . | nindent 10 }}
          restartPolicy: Never
          {{- with $backup.uploader }}
          # The uploader starts only after the backup has succeeded, so it never sends a partial one.
          containers: [{{ include "kv.transfer" . }}]
          initContainers:
          {{- else }}
          containers:
          {{- end }}
            - name: kvctl
              {{- include "kv.client" . | nindent 14 }}
              {{- if $claim }}
              command: [kvctl, backup, --keep={{ int $backup.keep }}, /backups/files]
              {{- else }}
              command: [kvctl, backup, /backups/backup.kvb]
              {{- end }}
              volumeMounts:
                - {name: keys, mountPath: /keys}
                - {name: backups, mountPath: /backups}
              {{- if $backup.keySecret }}
                - {name: backup-key, mountPath: /backup-key}
              args: [--backup-key=/backup-key/backup.key]
              {{- end }}
          volumes:
            {{- include "kv.keys" (list . "user-admin") | nindent 12 }}
            {{- include "kv.backupVolumes" (list . $claim) | nindent 12 }}
{{- if $claim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{- include "kv.metadata" (list . $claim "kvctl" "backup") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [{{ $backup.accessMode }}]
  {{- with $backup.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: {requests: {storage: {{ quote $backup.storage }}}}
{{- end }}
{{- end }}
