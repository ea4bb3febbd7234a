{{- include "kv.readValues" . }}
{{- $gateway := .Values.gateway }}
{{- $labels := include "kv.labels" (list . "kvgate") }}
{{- $name := print .Release.Name "-gateway" }}
{{- /* The gateway role needs feature level 52, which an upgrade may hold back. */}}
{{- $hasRole := and (eq .Values.security "keys") (ge (int (.Values.levelMax | default 52)) 52) }}
{{- $identity := ternary "user-gateway" "user-admin" $hasRole }}
{{- if int $gateway.replicas }}
{{- if $hasRole }}
# This cannot be a hook: `helm --wait` runs hooks after the pods are ready, and the gateways wait for it.
apiVersion: batch/v1
kind: Job
metadata: {{- include "kv.metadata" (list . (print .Release.Name "-role-" .Release.Revision) "kvctl" "gateway") | nindent 2 }}
spec:
  backoffLimit: 20 # it fails until the nodes serve
  {{- include "kv.job" (list . "user" "add" "gateway" "--role=gateway" "--timeout=5m") | nindent 2 }}
---
{{- end }}
apiVersion: v1
kind: Service
metadata: {{- include "kv.metadata" (list . $name "kvgate" "gateway") | nindent 2 }}
spec:
  selector: {{ $labels }}
  ports: [{name: redis, port: 6379}, {name: http, port: 7380}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "kv.metadata" (list . $name "kvgate" "gateway") | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # no gateway is ready while the cluster is down
  selector: {matchLabels: {{ $labels }}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "kv.metadata" (list . $name "kvgate" "gateway") | nindent 2 }}
spec:
  replicas: {{ int $gateway.replicas }}
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "kv.pod" . | nindent 6 }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ $labels }}}
          matchLabelKeys: [pod-template-hash] # pods that an update is about to delete do not count
        {{- end }}
      containers:
        - name: kvgate
          image: {{ quote .Values.image }}
          {{- include "kv.restricted" . | nindent 10 }}
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            {{- include "kv.env" (list . $identity) | nindent 12 }}
          command:
            - kvgate
            - --redis={{ if $.Values.ipv6 }}[::]{{ else }}0.0.0.0{{ end }}:6379
            - --http={{ if $.Values.ipv6 }}[::]{{ else }}0.0.0.0{{ end }}:7380
            {{- /* Without an address of its own, each gateway would name itself as the Sentinel master. */}}
            {{- if not (contains "--sentinel-ad" (toString $gateway.options)) }}
            - --sentinel-address={{ if $.Values.ipv6 }}[$(POD_IP)]{{ else }}$(POD_IP){{ end }}:6379
            {{- end }}
            {{- if $gateway.plaintext }}
            - --plaintext
            {{- else }}
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
            {{- end }}
          args: {{ toStrings $gateway.options | toJson }}
          ports: [{name: redis, containerPort: 6379}, {name: http, containerPort: 7380}]
          readinessProbe:
            httpGet: {path: /readyz, port: 7380, scheme: {{ ternary "HTTP" "HTTPS" $gateway.plaintext }}}
            periodSeconds: 5
            timeoutSeconds: 3
          # The Service sends new connections to a deleted pod for a moment longer.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources: {{ toJson $gateway.resources }}
          volumeMounts:
            - {name: keys, mountPath: /keys}
            {{- if not $gateway.plaintext }}
            - {name: tls, mountPath: /tls}
            {{- end }}
      volumes:
        {{- include "kv.keys" (list . $identity) | nindent 8 }}
        {{- if not $gateway.plaintext }}
        - {name: tls, secret: {secretName: {{ $gateway.tlsSecret | default $name | quote }}, defaultMode: 0440}}
        {{- end }}
{{- if .Values.podMonitor }}
---
# The gateways are a job of their own, because the alert rules take each target of the nodes' job for a node.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "kv.metadata" (list . $name "kvgate" "gateway") | nindent 2 }}
spec:
  selector: {matchLabels: {{ $labels }}}
  podMetricsEndpoints:
    - port: http
      {{- if not $gateway.plaintext }}
      scheme: https
      tlsConfig: {insecureSkipVerify: true} # the certificate does not name a pod; no secret is sent
      {{- end }}
{{- end }}
{{- end }}
