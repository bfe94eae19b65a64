{{- if .Values.enabled }}
{{- $name := include "holdfast.name" . }}
{{- $labels := include "holdfast.nodeLabels" . }}
{{- $domain := include "holdfast.podDomain" . }}
{{- $scheme := include "holdfast.scheme" . }}
{{- $url := printf "%s://$(POD).%s:7070" $scheme $domain }}
{{- $isCluster := gt (int .Values.replicas) 1 }}
{{- $okToStopSeconds := $isCluster | ternary .Values.okToStopSeconds 0 | int }}
{{- $settings := .Values.settings | default dict }}
{{- $certificates := dict }}
{{- if $isCluster }}{{ $_ := set $certificates "etcd" (.Values.etcdSecret | default (print $name "-etcd")) }}{{ end }}
{{- with .Values.tlsSecret }}{{ $_ := set $certificates "tls" . }}{{ end }}
{{- $mounts := deepCopy $certificates }}
{{- $credentials := dict "ROOT_USER" "root-user" "ROOT_PASSWORD" "root-password" "CLUSTER_SECRET" "cluster-secret" "TOKEN" "root-password" }}
{{- with .Values.encryptionSecret }}{{ $_ := set $mounts "encryption" . }}{{ end }}
{{- with .Values.secretsFileSecret }}{{ $_ := set $mounts "secrets" . }}{{ $_ := unset $credentials "CLUSTER_SECRET" }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: {{ $name }} }
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No pod is ready without a quorum.
  podManagementPolicy: Parallel
  selector: { matchLabels: {{ $labels }} }
  template:
    metadata: { labels: {{ merge (fromYaml $labels) (.Values.podLabels | default dict) | toJson }}, annotations: {{ toJson .Values.podAnnotations }} }
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      # More than preStop and stop-grace-s together. The last probes of pre-stop.sh may end 26 s after its timeout.
      terminationGracePeriodSeconds: {{ add 35 (and $okToStopSeconds (add $okToStopSeconds 30)) (dig "stop-grace-s" 10 $settings) }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        {{- if ne .Values.spread "none" }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: {{ $labels }} } }
        {{- end }}
      {{- if eq .Values.spread "zones" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          labelSelector: { matchLabels: {{ $labels }} }
      {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: node
          {{- include "holdfast.container" . | nindent 10 }}
          args: [serve]
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
            - { name: HOLDFAST_DATA_DIR, value: /var/lib/holdfast/data }
            - { name: HOLDFAST_CLIENT_LISTEN, value: "0.0.0.0:7070" }
            - { name: HOLDFAST_PEER_LISTEN, value: "0.0.0.0:7071" }
            - { name: HOLDFAST_PEER_ADVERTISE, value: "$(POD).{{ $domain }}:7071" }
            {{- range $variable, $key := $credentials }}
            - { name: HOLDFAST_{{ $variable }}, valueFrom: { secretKeyRef: { name: {{ include "holdfast.secret" $ }}, key: {{ $key }} } } }
            {{- end }}
            {{- range $key, $value := merge (dict) $settings (dict "client-advertise" $url) }}
            {{- if kindIs "slice" $value }}{{ $value = join "," $value }}{{ end }}
            {{- /* Kubernetes would expand $(NAME) and $$ before the shell sees them. */}}
            {{- if eq $key "encryption-key-command" }}{{ $value = replace "$" "$$" $value }}{{ end }}
            - { name: HOLDFAST_{{ upper $key | replace "-" "_" }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }} }
            {{- end }}
            {{- with .Values.buckets }}
            - { name: HOLDFAST_BUCKETS, value: {{ join "," . | quote }} }
            {{- end }}
            {{- if and (eq .Values.spread "zones") (include "holdfast.knowsZone" .) }}
            - { name: HOLDFAST_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            {{- end }}
            {{- if $isCluster }}
            - { name: HOLDFAST_RUN_ETCD, value: "true" }
            - { name: HOLDFAST_STATE_DIR, value: /var/lib/holdfast/state }
            - { name: HOLDFAST_ETCD, value: "{{ range until 3 }}{{ if . }},{{ end }}https://{{ $name }}-{{ . }}.{{ $domain }}:7068{{ end }}" }
            - { name: HOLDFAST_ETCD_CA, value: /etc/holdfast/etcd/ca.crt }
            - { name: HOLDFAST_BOOTSTRAP_NODES, valueFrom: { configMapKeyRef: { name: {{ $name }}, key: pods } } }
            {{- end }}
            {{- range $use, $_ := $certificates }}
            - { name: HOLDFAST_{{ upper $use }}_CERT, value: /etc/holdfast/{{ $use }}/tls.crt }
            - { name: HOLDFAST_{{ upper $use }}_KEY, value: /etc/holdfast/{{ $use }}/tls.key }
            {{- end }}
            {{- if .Values.encryptionSecret }}
            - { name: HOLDFAST_ENCRYPTION_KEY_FILE, value: /etc/holdfast/encryption/disk.key }
            {{- end }}
            {{- if .Values.secretsFileSecret }}
            - { name: HOLDFAST_SECRETS_FILE, value: /etc/holdfast/secrets/secrets.toml }
            {{- end }}
            # With HOLDFAST_TOKEN, for the CLI under `kubectl exec`.
            - { name: HOLDFAST_ENDPOINTS_ONLY, value: "true" }
            {{- if .Values.tlsSecret }}
            - { name: HOLDFAST_ENDPOINT, value: {{ quote $url }} }
            - { name: HOLDFAST_CA, value: /etc/holdfast/tls/ca.crt }
            {{- end }}
          ports: [{ name: client, containerPort: 7070 }]
          {{- if $okToStopSeconds }}
          lifecycle:
            preStop:
              exec:
                command: [bash, -c, {{ .Files.Get "pre-stop.sh" | replace "\r" "" | quote }}, pre-stop, "{{ $scheme }}://127.0.0.1:7070", "{{ $okToStopSeconds }}"]
          {{- else }}
          # Load balancers take a moment to drop a pod.
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
          {{- end }}
          # No livenessProbe: a node exits if its disk fails, and may repair for long before it answers.
          readinessProbe:
            httpGet: { path: "/readyz?quorum=true", port: client, scheme: {{ upper $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 5
            {{- if $isCluster }}
            # DNS gives peers a restarted pod's old address for up to 30 s. The next pod must not stop before then.
            initialDelaySeconds: 40
            {{- end }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            # Without subPath, so that a changed Secret reaches the running node.
            {{- range $use, $_ := $mounts }}
            - { name: {{ $use }}, mountPath: /etc/holdfast/{{ $use }}, readOnly: true }
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- range $use, $secret := $mounts }}
        - { name: {{ $use }}, secret: { secretName: {{ quote $secret }}, defaultMode: 0440 } }
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .Values.storage.size }} } }
        {{- with .Values.storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
{{- if $isCluster }}
---
# The first layout waits for all pods, or those added to a standalone pod could found a second cluster without it.
# The number is outside the pod template, so that scaling restarts nothing.
apiVersion: v1
kind: ConfigMap
metadata: { name: {{ $name }} }
data: { pods: {{ quote .Values.replicas }} }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: {{ $name }} }
spec: { maxUnavailable: 1, selector: { matchLabels: {{ $labels }} } }
{{- end }}
{{- end }}
