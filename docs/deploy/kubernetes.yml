# Three nodes, each on a machine of its own. Before: push the image of the Dockerfile to where the machines get it, and write its name below; have an etcd
# of three members, and write its address below. Only these pods may reach that etcd. Then create the secrets, here in bash for the namespace
# `default` and up to ten pods:
#
#   holdfast init holdfast --host={holdfast,holdfast-{0..9}.holdfast-nodes}.default.svc.cluster.local
#   rm -r holdfast/private_ca holdfast/*.cluster.local    # the CA's key and the machine directories, which pods do not need
#   kubectl create secret generic holdfast --from-file=holdfast/{secrets.toml,cert.pem,key.pem,ca.pem,admin.key}

apiVersion: v1
kind: Service
metadata:
  name: holdfast
spec:
  selector: { app: holdfast }
  ports:
    - { name: client, port: 7070 }
---
# Each node has a name here: the others reach it there, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: holdfast }
  ports:
    - { name: client, port: 7070 }
    - { name: peer, port: 7071 }
---
# One node at a time may be taken away for maintenance.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: holdfast }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
spec:
  serviceName: holdfast-nodes
  replicas: 3
  # The first layout waits for all three, and no pod is ready without a quorum.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: holdfast }
  template:
    metadata:
      labels: { app: holdfast }
    spec:
      # More than preStop and stop-grace-s together.
      terminationGracePeriodSeconds: 255
      securityContext:
        runAsNonRoot: true
        runAsUser: 7070
        runAsGroup: 7070
        fsGroup: 7070
        # The default changes the ownership of every file at every mount.
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: holdfast }
      containers:
        - name: node
          image: holdfast
          env:
            # Qualified names resolve in every namespace. Replace cluster.local if your cluster has another domain.
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: HOLDFAST_ETCD, value: "http://etcd.$(NAMESPACE).svc.cluster.local:2379" }
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # The machine: no two copies of an object are on one.
            - name: HOLDFAST_ZONE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: HOLDFAST_PEER_ADVERTISE, value: "$(POD).holdfast-nodes.$(NAMESPACE).svc.cluster.local:7071" }
            # What clients are told. Browsers outside need a name here that they can reach.
            - { name: HOLDFAST_CLIENT_ADVERTISE, value: "https://$(POD).holdfast-nodes.$(NAMESPACE).svc.cluster.local:7070" }
            - { name: HOLDFAST_SECRETS_FILE, value: "/etc/holdfast/secrets.toml" }
            - { name: HOLDFAST_TLS_CERT, value: "/etc/holdfast/cert.pem" }
            - { name: HOLDFAST_TLS_KEY, value: "/etc/holdfast/key.pem" }
            # For `kubectl exec holdfast-0 -- holdfast cluster status`.
            - { name: HOLDFAST_ENDPOINT, value: "https://127.0.0.1:7070" }
            - { name: HOLDFAST_CA, value: "/etc/holdfast/ca.pem" }
            - { name: HOLDFAST_TOKEN_FILE, value: "/etc/holdfast/admin.key" }
          ports:
            - { name: client, containerPort: 7070 }
            - { name: peer, containerPort: 7071 }
          # Waits up to three minutes until the others can do without this node, and then for load balancers to drop it.
          lifecycle:
            preStop:
              exec: { command: [sh, -c, 'holdfast cluster ok-to-stop "${HOLDFAST_PEER_ADVERTISE%:*}" --timeout 3m && sleep 5'] }
          readinessProbe:
            httpGet: { path: "/readyz?quorum=true", port: client, scheme: HTTPS }
            # A restarted node has another address, and the cluster's DNS tells the others the old one for up to half a minute:
            # the next one must not be taken away before. The price: clients wait for so long when all were down.
            initialDelaySeconds: 40
            periodSeconds: 2
          # No livenessProbe: a node whose disk fails ends by itself, and one that repairs corrupt records takes its time before it answers.
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            - { name: secrets, mountPath: /etc/holdfast, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: holdfast, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
