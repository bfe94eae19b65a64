{{- define "holdfast.mirrorConfig" -}}
{{- with .Values.mirror.buckets }}
buckets = {{ toJson . }}
{{- end }}
[from]
url = {{ toJson .Values.mirror.from }}
{{- if not (hasPrefix "s3+" .Values.mirror.from) }}
# Another site's nodes may advertise names that resolve only there, or to this release's pods.
endpoints_only = true
{{- end }}
{{- with .Values.mirror.region }}
region = {{ toJson . }}
{{- end }}
{{- if .Values.mirror.caSecret }}
ca = "../from/ca.crt"
{{- end }}
[to]
url = "{{ include "holdfast.endpoint" . }}"
endpoints_only = true
{{- if .Values.tlsSecret }}
ca = "../to/ca.crt"
{{- end }}
{{- end }}

{{- if and .Values.enabled .Values.mirror.from }}
{{- $name := print (include "holdfast.name" .) "-mirror" }}
{{- $labels := dict "app.kubernetes.io/name" "holdfast-mirror" "app.kubernetes.io/instance" (include "holdfast.instance" .) | toJson }}
{{- $config := include "holdfast.mirrorConfig" . }}
{{- $authorities := dict }}
{{- with .Values.mirror.caSecret }}{{ $_ := set $authorities "from" . }}{{ end }}
{{- with .Values.tlsSecret }}{{ $_ := set $authorities "to" . }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata: { name: {{ $name }} }
data:
  mirror.toml: {{ quote $config }}
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: {{ $name }} }
spec:
  replicas: 1
  # A rolling update would run two mirrors into the same buckets.
  strategy: { type: Recreate }
  selector: { matchLabels: {{ $labels }} }
  template:
    metadata: { labels: {{ merge (fromYaml $labels) (.Values.podLabels | default dict) | toJson }}, annotations: {{ merge (dict "checksum/config" (sha256sum $config)) .Values.podAnnotations | toJson }} }
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      {{- with $.Values.nodeAffinity }}
      affinity: { nodeAffinity: {{ toJson . }} }
      {{- end }}
      containers:
        - name: mirror
          {{- include "holdfast.container" . | nindent 10 }}
          # Only user 7070 may enter the image's working directory.
          workingDir: /
          args: {{ concat (list "mirror" "--config=/etc/holdfast/config/mirror.toml" "--follow" "--metrics-listen=0.0.0.0:7072") .Values.mirror.args | toJson }}
          env:
            - { name: HOLDFAST_FROM_TOKEN, valueFrom: { secretKeyRef: { name: {{ quote .Values.mirror.tokenSecret }}, key: token } } }
            - { name: HOLDFAST_TO_TOKEN, valueFrom: { secretKeyRef: { name: {{ include "holdfast.secret" . }}, key: root-password } } }
          ports: [{ name: metrics, containerPort: 7072 }]
          volumeMounts:
            - { name: config, mountPath: /etc/holdfast/config, readOnly: true }
            - { name: spool, mountPath: /tmp }
            {{- range $side, $_ := $authorities }}
            - { name: {{ $side }}, mountPath: /etc/holdfast/{{ $side }}, readOnly: true }
            {{- end }}
      volumes:
        - { name: config, configMap: { name: {{ $name }} } }
        - { name: spool, emptyDir: {} }
        {{- range $side, $secret := $authorities }}
        - { name: {{ $side }}, secret: { secretName: {{ quote $secret }}, items: [{ key: ca.crt, path: ca.crt }] } }
        {{- end }}
{{- if .Values.monitoring.tokenSecret }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: { name: {{ $name }}, labels: {{ toJson .Values.monitoring.labels }} }
spec:
  selector: { matchLabels: {{ $labels }} }
  podMetricsEndpoints:
    - port: metrics
      # HoldfastMirrorDown selects this job, and needs an instance that outlasts the pod.
      relabelings:
        - { action: replace, replacement: holdfast-mirror, targetLabel: job }
        - { action: replace, replacement: {{ $name }}, targetLabel: instance }
{{- end }}
{{- end }}
