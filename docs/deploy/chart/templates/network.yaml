{{- $name := include "holdfast.name" . }}
apiVersion: v1
kind: Service
metadata: { name: {{ $name }} }
spec:
  selector: {{ include "holdfast.nodeLabels" . }}
  ports: [{ name: client, port: 7070 }]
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
{{- with and .Values.ingress.host .Values.ingress }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: {{ $name }}, annotations: {{ toJson .annotations }} }
spec:
  {{- with .class }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- if .tlsSecret }}
  tls: [{ hosts: [{{ quote .host }}], secretName: {{ quote .tlsSecret }} }]
  {{- end }}
  rules:
    - host: {{ quote .host }}
      http:
        paths: [{ path: /, pathType: Prefix, backend: { service: { name: {{ $name }}, port: { name: client } } } }]
{{- end }}
