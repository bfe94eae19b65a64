{{- if and .Values.enabled .Values.monitoring.tokenSecret }}
{{- $name := include "holdfast.name" . }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: { name: {{ $name }}, labels: {{ toJson .Values.monitoring.labels }} }
spec:
  selector: { matchLabels: {{ include "holdfast.nodeLabels" . }} }
  podMetricsEndpoints:
    - port: client
      scheme: {{ include "holdfast.scheme" . }}
      authorization: { credentials: { name: {{ quote .Values.monitoring.tokenSecret }}, key: token } }
      # The default is the pod's address, which changes at each restart.
      relabelings: [{ action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance }]
      {{- with .Values.tlsSecret }}
      tlsConfig: { serverName: {{ include "holdfast.host" $ }}, ca: { secret: { name: {{ quote . }}, key: ca.crt } } }
      {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: { name: {{ $name }}, labels: {{ toJson .Values.monitoring.labels }} }
spec: {{- .Files.Get "alerts.yml" | nindent 2 }}
---
apiVersion: v1
kind: ConfigMap
metadata: { name: {{ $name }}-dashboard, labels: { grafana_dashboard: "1" } }
data:
  holdfast.json: {{ .Files.Get "dashboard.json" | quote }}
{{- end }}
