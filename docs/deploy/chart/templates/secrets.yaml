{{- if .Values.enabled }}
{{- /* Immutable, so that applying the output of `helm template`, which cannot look them up, fails instead of replacing them. */}}
{{- $name := include "holdfast.name" . }}
{{- if not .Values.existingSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  annotations: { helm.sh/resource-policy: keep }
immutable: true
data:
  {{- with lookup "v1" "Secret" .Release.Namespace $name }} {{ toJson .data }}
  {{- else }}
  root-user: {{ b64enc "admin" }}
  root-password: {{ randAlphaNum 32 | b64enc }}
  cluster-secret: {{ randAlphaNum 64 | b64enc }}
  {{- end }}
{{- end }}
{{- if and (gt (int .Values.replicas) 1) (not .Values.etcdSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-etcd
  annotations: { helm.sh/resource-policy: keep }
immutable: true
data:
  {{- with lookup "v1" "Secret" .Release.Namespace (print $name "-etcd") }} {{ toJson .data }}
  {{- else }}
  {{- $ca := genCA "Holdfast etcd CA" 3650 }}
  {{- $pair := genSignedCert $name nil (list (print "*." (include "holdfast.podDomain" .))) 3650 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $pair.Cert }}
  tls.key: {{ b64enc $pair.Key }}
  {{- end }}
{{- end }}
{{- end }}
