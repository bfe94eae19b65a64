{{- /* Refuses values that contradict each other or the installed release. Unlike the schema, it can name the remedy. */}}
{{- $name := include "holdfast.name" . }}
{{- $namespace := .Release.Namespace }}
{{- with and .Values.enabled .Values }}
{{- $pods := int .replicas }}
{{- $podsBefore := lookup "apps/v1" "StatefulSet" $namespace $name | dig "spec" "replicas" 0 | int }}
{{- $memoryMib := include "holdfast.mebibytes" .resources.limits.memory | int }}
{{- $user := dig "runAsUser" .securityContext.runAsUser .containerSecurityContext | toString }}
{{- $coding := get (.settings | default dict) "coding" | toString | default "off" }}
{{- $shards := get (dict "4+2" 6 "3+2" 5 "2+1" 3 "off" 1) $coding | int }}
{{- range .extraEnv }}
{{- $isSecretSetting := and (eq .name "HOLDFAST_OTLP_HEADERS") (not (get $.Values.settings "otlp-headers")) }}
{{- if and (regexMatch "^(POD$|HOLDFAST_)" .name) (not $isSecretSetting) }}{{ fail (print "extraEnv cannot set " .name ": use settings") }}{{ end }}
{{- end }}
{{- range .extraVolumes }}
{{- if has .name (list "data" "etcd" "tls" "encryption" "secrets") }}{{ fail (print "extraVolumes cannot use the chart's volume name " .name) }}{{ end }}
{{- end }}
{{- range $message, $isFault := dict
  "shorten the release's name or fullnameOverride: with -holdfast it may have 44 characters, and no dot"
    (not (regexMatch "^[^.]{1,44}$" $name))
  "replicas must be 1, or 3 or more: a quorum of two pods needs both"
    (eq $pods 2)
  "settings.coding must be 4+2, 3+2, 2+1 or, in quotes, off"
    (eq $shards 0)
  (printf "settings.coding=%s needs %d or more replicas: one pod for each shard" $coding $shards)
    (lt $pods $shards)
  "settings.coding=2+1 needs settings.accept-one-disk=true: the loss of a second volume destroys data"
    (and (eq $coding "2+1") (ne (get (.settings | default dict) "accept-one-disk" | toString) "true"))
  "a cluster cannot become one pod: set replicas to its size, or restore a backup into a new release"
    (and (eq $pods 1) (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-1" $name)))
  "lower replicas by one at a time, after draining the last pod"
    (gt (sub $podsBefore $pods) 1)
  "the volumes exist, but their Secret is gone: restore it, and name it in existingSecret"
    (and (not .existingSecret) (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-0" $name)) (not (lookup "v1" "Secret" $namespace $name)))
  "resources.limits.memory must be at least 512Mi, and 768Mi in a cluster, whose pods also run etcd"
    (lt $memoryMib (eq $pods 1 | ternary 512 768))
  "spread=zones with over 3 replicas needs Kubernetes 1.35, which tells pods their zone"
    (and (eq .spread "zones") (gt $pods 3) (not (include "holdfast.knowsZone" $)))
  "etcdSecret needs 3 or more replicas: one pod has no etcd"
    (and .etcdSecret (eq $pods 1))
  "okToStopSeconds needs 3 or more replicas: one pod has no other to wait for"
    (and (eq $pods 1) (not (has (int .okToStopSeconds) (list 0 180))))
  "global.imageRegistry and a global storage class would have no effect: set image and storage.class"
    (and $.Chart.IsRoot (pick (.global | default dict) "imageRegistry" "storageClass" "defaultStorageClass"))
  "give either encryptionSecret or settings.encryption-key-command"
    (and .encryptionSecret (get (.settings | default dict) "encryption-key-command"))
  "runAsUser=0 needs runAsNonRoot=false"
    (and (eq $user "0") (dig "runAsNonRoot" .securityContext.runAsNonRoot .containerSecurityContext))
  "podLabels cannot set app.kubernetes.io/name or app.kubernetes.io/instance, which select the pods"
    (pick (.podLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance")
  "service.nodePort and service.externalTrafficPolicy need service.type NodePort or LoadBalancer"
    (and (eq .service.type "ClusterIP") (or .service.nodePort .service.externalTrafficPolicy))
  "the loadBalancer values need service.type=LoadBalancer"
    (and (ne .service.type "LoadBalancer") (or .service.loadBalancerClass .service.loadBalancerIP .service.loadBalancerSourceRanges))
  "the other ingress values need ingress.host or ingress.hosts"
    (and (not .ingress.host) (not .ingress.hosts) (or .ingress.class .ingress.tlsSecret .ingress.annotations))
  "monitoring.labels needs monitoring.tokenSecret"
    (and .monitoring.labels (not .monitoring.tokenSecret))
  "backup.tokenSecret needs backup.claim"
    (and .backup.tokenSecret (not .backup.claim))
  "backup.schedule and backup.keep need backup.tokenSecret"
    (and (not .backup.tokenSecret) (or (ne .backup.schedule "0 3 * * *") (ne (int .backup.keep) 7)))
  "mirror.from needs mirror.tokenSecret"
    (and .mirror.from (not .mirror.tokenSecret))
}}
{{- if $isFault }}{{ fail $message }}{{ end }}
{{- end }}
{{- end }}
