{{- if .Values.enabled }}
{{- $name := include "holdfast.name" . }}
{{- $service := .Values.service }}
{{- $hosts := prepend (.Values.ingress.hosts | default list) .Values.ingress.host | compact | uniq }}
apiVersion: v1
kind: Service
metadata: { name: {{ $name }}, labels: {{ toJson $service.labels }}, annotations: {{ toJson $service.annotations }} }
spec:
  {{- omit $service "port" "nodePort" "labels" "annotations" | toYaml | nindent 2 }}
  selector: {{ include "holdfast.nodeLabels" . }}
  ports: [{ name: client, port: {{ $service.port }}, targetPort: 7070{{ with $service.nodePort }}, nodePort: {{ . }}{{ end }} }]
---
apiVersion: v1
kind: Service
metadata: { name: {{ $name }}-nodes }
spec:
  clusterIP: None
  # A pod is ready only after it has reached the others.
  publishNotReadyAddresses: true
  selector: {{ include "holdfast.nodeLabels" . }}
  ports: [{ name: etcd, port: 7068 }, { name: etcd-peer, port: 7069 }, { name: client, port: 7070 }, { name: peer, port: 7071 }]
{{- with and $hosts .Values.ingress }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: {{ $name }}, annotations: {{ toJson .annotations }} }
spec:
  {{- with .class }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- if .tlsSecret }}
  tls: [{ hosts: {{ toJson $hosts }}, secretName: {{ quote .tlsSecret }} }]
  {{- end }}
  rules:
    {{- range $hosts }}
    - host: {{ quote . }}
      http:
        paths: [{ path: /, pathType: Prefix, backend: { service: { name: {{ $name }}, port: { name: client } } } }]
    {{- end }}
{{- end }}
{{- end }}
