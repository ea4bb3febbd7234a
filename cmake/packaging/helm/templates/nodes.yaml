{{- include "kv.readValues" . }}
{{- $labels := include "kv.labels" (list . "kvd") }}
{{- $restores := or .Values.restore .Values.backup.downloader }}
{{- $backup := splitn "/" 2 (.Values.restore | default "/backup.kvb") }}
apiVersion: v1
kind: Service
metadata: {{- include "kv.metadata" (list . .Release.Name "kvd" "node") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a node becomes ready only after its peers have reached it
  selector: {{ $labels }}
  ports: [{name: kv, port: 7400}, {name: monitor, port: 7480}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "kv.metadata" (list . .Release.Name "kvd" "node") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ $labels }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "kv.metadata" (list . .Release.Name "kvd" "node") | nindent 2 }}
spec:
  serviceName: {{ quote .Release.Name }}
  replicas: {{ int .Values.replicas }}
  ordinals: {start: 1}
  podManagementPolicy: Parallel # no node becomes ready alone
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "kv.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 30 }}
      {{- if .Values.onePerHost }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ $labels }}}
      {{- with .Values.backup.downloader }}
      initContainers: [{{ include "kv.transfer" . }}]
      {{- end }}
      containers:
        - name: kvd
          image: {{ quote .Values.image }}
          {{- include "kv.restricted" . | nindent 10 }}
          command:
            - kvd
            - --config=/etc/kv/cluster.yaml
            - --node=$(NODE)
            - --dir=/var/lib/kv/data # the volume's root has lost+found
            - --monitor={{ if $.Values.ipv6 }}[::]{{ else }}0.0.0.0{{ end }}:7480
            {{- if eq .Values.security "keys" }}
            - --identity=$(KV_IDENTITY)
            {{- end }}
            - --or-join
            - --zone=$(ZONE)
            {{- with int .Values.stopWaitSeconds }}
            - --stop-wait={{ . }}s
            {{- end }}
            {{- if $restores }}
            - {{ print "--restore=/backups/" $backup._1 | quote }}
            {{- if .Values.backup.keySecret }}
            - --backup-key=/backup-key/backup.key
            {{- end }}
            {{- end }}
            {{- if .Values.procedures }}
            - --procedures=/procedures
            {{- end }}
          args: {{ toStrings .Values.options | toJson }}
          env:
            - name: NODE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- include "kv.env" (list . "node-$(NODE)") | nindent 12 }}
            {{- with .Values.levelMax }}
            - {name: KV_LEVEL_MAX, value: {{ quote . }}}
            {{- end }}
          ports: [{name: kv, containerPort: 7400}, {name: monitor, containerPort: 7480}]
          readinessProbe:
            httpGet: {path: /readyz, port: 7480}
            # This is the pause between two pods of an update. With the policy Parallel, Kubernetes
            # 1.31 does not wait for the StatefulSet's own minReadySeconds.
            initialDelaySeconds: {{ ternary .Values.minReadySeconds 0 (gt .Values.replicas 1) }}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          livenessProbe:
            {httpGet: {path: /livez, port: 7480}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          resources:
            requests: {cpu: {{ quote .Values.cpu }}, memory: {{ quote .Values.memory }}}
            limits: {memory: {{ quote .Values.memory }}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kv}
            - {name: config, mountPath: /etc/kv}
            - {name: keys, mountPath: /keys}
            {{- if $restores }}
            - {name: backups, mountPath: /backups, readOnly: true}
            {{- if .Values.backup.keySecret }}
            - {name: backup-key, mountPath: /backup-key}
            {{- end }}
            {{- end }}
            {{- if .Values.procedures }}
            - {name: procedures, mountPath: /procedures, readOnly: true}
            {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ quote .Release.Name }}}}
        {{- include "kv.keys" (list . "nodes") | nindent 8 }}
        {{- if $restores }}
        {{- include "kv.backupVolumes" (list . $backup._0) | nindent 8 }}
        {{- end }}
        {{- with .Values.procedures }}
        - {{ merge (dict "name" "procedures") . | toJson }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ quote .Values.storage }}}}
{{- if .Values.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "kv.metadata" (list . .Release.Name "kvd" "node") | nindent 2 }}
spec:
  selector: {matchLabels: {{ $labels }}}
  jobLabel: app.kubernetes.io/instance
  podMetricsEndpoints: [{port: monitor}]
{{- end }}
