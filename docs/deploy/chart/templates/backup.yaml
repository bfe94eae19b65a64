{{- if .Values.enabled }}
{{- $backup := .Values.backup }}
{{- range $command := compact (list (and $backup.tokenSecret "backup") (and $backup.claim "restore")) }}
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: {{ include "holdfast.name" $ }}-{{ $command }} }
spec:
  {{- if eq $command "backup" }}
  schedule: {{ quote $backup.schedule }}
  {{- else }}
  # Only a template for `kubectl create job`: 31 February never comes.
  schedule: "0 0 31 2 *"
  suspend: true
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata: { labels: {{ toJson $.Values.podLabels }} }
        spec:
          {{- include "holdfast.pod" $ | nindent 10 }}
          {{- with $.Values.nodeAffinity }}
          affinity: { nodeAffinity: {{ toJson . }} }
          {{- end }}
          restartPolicy: Never
          containers:
            - name: {{ $command }}
              {{- include "holdfast.container" $ | nindent 14 }}
              # Only user 7070 may enter the image's working directory.
              workingDir: /
              # In a subdirectory, since a backup refuses a directory with lost+found.
              args: [{{ $command }}, /backup/holdfast{{ if eq $command "backup" }}, --keep={{ int $backup.keep }}{{ end }}]
              env:
                - { name: HOLDFAST_ENDPOINT, value: "{{ include "holdfast.endpoint" $ }}" }
                - { name: HOLDFAST_ENDPOINTS_ONLY, value: "true" }
                - name: HOLDFAST_TOKEN
                  {{- if eq $command "backup" }}
                  valueFrom: { secretKeyRef: { name: {{ quote $backup.tokenSecret }}, key: token } }
                  {{- else }}
                  valueFrom: { secretKeyRef: { name: {{ include "holdfast.secret" $ }}, key: root-password } }
                  {{- end }}
                {{- if $.Values.tlsSecret }}
                - { name: HOLDFAST_CA, value: /etc/holdfast/tls/ca.crt }
                {{- end }}
              volumeMounts:
                - { name: backup, mountPath: /backup }
                {{- if $.Values.tlsSecret }}
                - { name: tls, mountPath: /etc/holdfast/tls, readOnly: true }
                {{- end }}
          volumes:
            - { name: backup, persistentVolumeClaim: { claimName: {{ quote $backup.claim }} } }
            {{- with $.Values.tlsSecret }}
            - { name: tls, secret: { secretName: {{ quote . }}, items: [{ key: ca.crt, path: ca.crt }] } }
            {{- end }}
{{- end }}
{{- end }}
