# Three secured nodes and etcd on one machine, to try a cluster. For the image, see docs/install.md.
#
#   export SECRETS_DIR=$HOME/holdfast
#   holdfast init "$SECRETS_DIR"              # then run the `export` line that it prints
#   sudo chown 7070 "$SECRETS_DIR"/{secrets.toml,cert.pem,key.pem}    # the image's user; rootless: podman unshare chown
#   docker compose -f docs/deploy/compose.yml up -d
#   holdfast cluster wait --nodes 3
#
# The certificate names only localhost. etcd has no authentication, so its port is not published. For real use put the nodes on
# three machines, and three members of etcd too.

x-node: &node
  image: holdfast
  restart: unless-stopped
  # More than stop-grace-s, and the time to close the store.
  stop_grace_period: 45s
  depends_on: [etcd]
  secrets: [secrets.toml, cert.pem, key.pem]

services:
  etcd:
    image: quay.io/coreos/etcd:v3.5.21
    restart: unless-stopped
    command:
      - /usr/local/bin/etcd
      - --data-dir=/etcd-data
      - --listen-client-urls=http://0.0.0.0:2379
      - --advertise-client-urls=http://etcd:2379
      - --auto-compaction-retention=1h
    volumes: ["etcd:/etcd-data"]

  node-1:
    <<: *node
    environment: &environment
      HOLDFAST_ETCD: http://etcd:2379
      HOLDFAST_SECRETS_FILE: /run/secrets/secrets.toml
      HOLDFAST_TLS_CERT: /run/secrets/cert.pem
      HOLDFAST_TLS_KEY: /run/secrets/key.pem
      HOLDFAST_ZONE: zone-1
      HOLDFAST_CLIENT_ADVERTISE: https://localhost:7070
      HOLDFAST_PEER_ADVERTISE: node-1:7071
    ports: ["127.0.0.1:7070:7070"]
    volumes: ["node-1:/var/lib/holdfast"]

  node-2:
    <<: *node
    environment:
      <<: *environment
      HOLDFAST_ZONE: zone-2
      HOLDFAST_CLIENT_ADVERTISE: https://localhost:7170
      HOLDFAST_PEER_ADVERTISE: node-2:7071
    ports: ["127.0.0.1:7170:7070"]
    volumes: ["node-2:/var/lib/holdfast"]

  node-3:
    <<: *node
    environment:
      <<: *environment
      HOLDFAST_ZONE: zone-3
      HOLDFAST_CLIENT_ADVERTISE: https://localhost:7270
      HOLDFAST_PEER_ADVERTISE: node-3:7071
    ports: ["127.0.0.1:7270:7070"]
    volumes: ["node-3:/var/lib/holdfast"]

# Each is mounted as a single file, so a running node sees only a change in place (`cp`), not a renamed file (`mv`).
secrets:
  secrets.toml: { file: "${SECRETS_DIR:?the directory of holdfast init}/secrets.toml" }
  cert.pem: { file: "${SECRETS_DIR:?the directory of holdfast init}/cert.pem" }
  key.pem: { file: "${SECRETS_DIR:?the directory of holdfast init}/key.pem" }

volumes:
  etcd:
  node-1:
  node-2:
  node-3:
