# docs/kubernetes.md explains each value.
enabled: true
fullnameOverride: ""
image: ""
imagePullPolicy: ""
imagePullSecrets: []
replicas: 1
spread: machines
okToStopSeconds: 180
storage: { size: 100Gi, class: "" }
resources:
  requests: { cpu: 250m }
  limits: { memory: 2Gi }
buckets: []
settings: {}

existingSecret: ""
etcdSecret: ""
tlsSecret: ""
encryptionSecret: ""
secretsFileSecret: ""

service: { type: ClusterIP, port: 7070, annotations: {}, labels: {} }
ingress: { host: "", hosts: [], class: "", tlsSecret: "", annotations: {} }
monitoring: { tokenSecret: "", labels: {} }
backup: { claim: "", tokenSecret: "", schedule: "0 3 * * *", keep: 7 }
mirror: { from: "", tokenSecret: "", caSecret: "", region: "", buckets: [], args: [] }

securityContext:
  runAsNonRoot: true
  runAsUser: 7070
  runAsGroup: 7070
  fsGroup: 7070
  # The default changes the ownership of every file at every mount.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
containerSecurityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }

extraEnv: []
extraVolumes: []
extraVolumeMounts: []
initContainers: []

priorityClassName: ""
serviceAccountName: ""
nodeAffinity: {}
nodeSelector: {}
tolerations: []
podAnnotations: {}
podLabels: {}
clusterDomain: cluster.local
