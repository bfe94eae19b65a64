{{/* The suffix keeps a subchart's names apart from its parent's. */}}
{{- define "holdfast.name" }}{{ .Values.fullnameOverride | default (print .Release.Name (contains "holdfast" .Release.Name | ternary "" "-holdfast")) }}{{ end }}
{{- /* Two subcharts of one release must not select each other's pods. */}}
{{- define "holdfast.instance" }}{{ .Values.fullnameOverride | default .Release.Name }}{{ end }}
{{- define "holdfast.host" }}{{ include "holdfast.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}
{{- define "holdfast.podDomain" }}{{ include "holdfast.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}
{{- define "holdfast.scheme" }}http{{ if .Values.tlsSecret }}s{{ end }}{{ end }}
{{- define "holdfast.endpoint" }}{{ include "holdfast.scheme" . }}://{{ include "holdfast.host" . }}:{{ .Values.service.port }}{{ end }}
{{- define "holdfast.secret" }}{{ .Values.existingSecret | default (include "holdfast.name" .) | quote }}{{ end }}
{{- define "holdfast.nodeLabels" }}{ app.kubernetes.io/name: holdfast, app.kubernetes.io/instance: {{ include "holdfast.instance" . | quote }} }{{ end }}

{{/* From 1.35, Kubernetes copies a machine's zone to the labels of its pods. */}}
{{- define "holdfast.knowsZone" }}{{ if semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version }}true{{ end }}{{ end }}

{{- define "holdfast.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- $pullSecrets := list }}
{{- range concat (.Values.imagePullSecrets | default list) ((.Values.global).imagePullSecrets | default list) }}
{{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
imagePullSecrets: {{ uniq $pullSecrets | toJson }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext: {{ toJson .Values.securityContext }}
{{- end }}

{{- define "holdfast.container" -}}
image: {{ required "set image: none is published, so push your own" .Values.image | quote }}
{{- with .Values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
resources: {{ toJson .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{ toJson .Values.containerSecurityContext }}
{{- end }}

{{/* A Kubernetes quantity, such as 4G, 1.5Gi or 4e9, in whole MiB. */}}
{{- define "holdfast.mebibytes" }}
{{- $unit := regexFind "[kKMGTP]i?$" (toString .) }}
{{- $bytes := trimSuffix $unit (toString .) | float64 }}
{{- range until (get (dict "K" 1 "M" 2 "G" 3 "T" 4 "P" 5) (trimSuffix "i" $unit | upper) | int) }}
{{- $bytes = mulf $bytes (hasSuffix "i" $unit | ternary 1024 1000) }}
{{- end }}
{{- divf $bytes 1048576 | int }}
{{- end }}
