# Values that a shared cluster's policies ask of a chart.
fullnameOverride: store
image: x
imagePullPolicy: Never
resources: { limits: { memory: 4G } }
securityContext: { runAsUser: 1000680000, fsGroup: 1000680000 }
containerSecurityContext: { privileged: false }
priorityClassName: high
serviceAccountName: keys
podLabels: { team: files }
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms: [{ matchExpressions: [{ key: topology.kubernetes.io/zone, operator: In, values: [west] }] }]
service: { type: LoadBalancer, port: 9000, nodePort: 30900, externalTrafficPolicy: Local }
ingress: { hosts: [files.example, "*.files.example"], tlsSecret: tls }
settings:
  encryption-key-command: test $$ -gt 0 && cat "$KEYS/disk.key"
  stop-grace-s: 60
  trusted-proxies: [192.0.2.0/24, 127.0.0.1]
  cluster: files
  allow-weak-secrets: true
extraEnv: [{ name: KEYS, value: /keys }]
extraVolumes: [{ name: keys, secret: { secretName: holdfast-disk } }]
extraVolumeMounts: [{ name: keys, mountPath: /keys, readOnly: true }]
