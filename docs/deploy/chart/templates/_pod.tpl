{{/* The suffix keeps a subchart's names apart from its parent's. */}}
{{- define "holdfast.name" }}{{ .Release.Name }}{{ if not (contains "holdfast" .Release.Name) }}-holdfast{{ end }}{{ end }}
{{- define "holdfast.host" }}{{ include "holdfast.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}
{{- define "holdfast.podDomain" }}{{ include "holdfast.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}
{{- define "holdfast.scheme" }}http{{ if .Values.tlsSecret }}s{{ end }}{{ end }}
{{- define "holdfast.secret" }}{{ .Values.existingSecret | default (include "holdfast.name" .) | quote }}{{ end }}
{{- define "holdfast.nodeLabels" }}{ app.kubernetes.io/name: holdfast, app.kubernetes.io/instance: {{ quote .Release.Name }} }{{ end }}

{{/* From 1.35, Kubernetes copies a machine's zone to the labels of its pods. */}}
{{- define "holdfast.knowsZone" }}{{ if semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version }}true{{ end }}{{ end }}

{{- define "holdfast.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 7070
  runAsGroup: 7070
  fsGroup: 7070
  # The default changes the ownership of every file at every mount.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "holdfast.container" -}}
image: {{ required "set image: none is published, so push your own" .Values.image | quote }}
resources: {{ toJson .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
{{- end }}
