{{- include "kv.readValues" . }}
{{- if and .Release.IsInstall (eq .Values.replicas 1) (not .Values.restore) (not .Values.backup.downloader) }}
# A single node creates a cluster only after `kvd init`. That runs once, and not at each start of
# the pod, so that a lost volume does not become a new, empty cluster. It cannot be a hook, because
# `helm --wait` runs hooks after the pod is ready.
apiVersion: batch/v1
kind: Job
metadata: {{- include "kv.metadata" (list . (print .Release.Name "-init") "kvd-init" "init") | nindent 2 }}
spec:
  ttlSecondsAfterFinished: 300 # its finished pod would keep the claim from being deleted
  template:
    metadata: {labels: {{ include "kv.labels" (list . "kvd-init") }}}
    spec:
      {{- include "kv.pod" . | nindent 6 }}
      restartPolicy: Never
      affinity: # two pods can share the volume only on one host
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {{ include "kv.labels" (list . "kvd") }}}
      containers:
        - name: init
          image: {{ quote .Values.image }}
          {{- include "kv.restricted" . | nindent 10 }}
          command: [kvd, init, /var/lib/kv/data]
          volumeMounts: [{name: data, mountPath: /var/lib/kv}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: {{ printf "data-%s-1" .Release.Name | quote }}}}]
{{- end }}
