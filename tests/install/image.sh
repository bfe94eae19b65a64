#!/usr/bin/env bash
# Runs an image archive by its own configuration, in a temporary Podman store and without an outside network.
#
#   tests/install/image.sh ARCHIVE
set -euo pipefail
archive=${1:?usage: tests/install/image.sh ARCHIVE}
work=$(mktemp -d)
podman() { command podman --root "$work/storage" --runroot "$work/run" --tmpdir "$work/tmp" --storage-driver vfs "$@"; }
trap 'set +e; podman logs node; podman rmi --all --force; podman volume prune --force; rm -rf --one-file-system "$work"' EXIT

# Only a wildcard listener answers at this address.
url=http://127.0.0.2:7070
inside() { podman exec --interactive node "$@"; }
status() { inside curl --silent --output /dev/null --write-out '%{http_code}' "$@"; }
# Podman's default ulimits can exceed the hard limits of a CI runner.
run() { podman run --pull never --network none --http-proxy=false --ulimit={nofile,nproc}=4096 --cap-drop all --read-only "$@" "$image"; }
start() {
    run --detach --name node --volume data:/var/lib/holdfast
    inside curl --silent --show-error --fail --retry 60 --retry-delay 1 --retry-connrefused $url/readyz
}
exec </dev/null
set -x

podman load --input "$archive"
image=$(podman images --format '{{.Repository}}:{{.Tag}}' | grep -v ':minio$')
# Kubernetes can verify `runAsNonRoot` only for a numeric user.
test "$(podman inspect --format '{{.Config.User}}' "$image")" = 7070:7070
start
test "$(inside stat --format %u /proc/1)" = 7070
test "$(inside stat --format %a root-password)" = 600
inside sh -ec 'etcd --version; node --version; ls /etc/ssl/certs/ca-certificates.crt /usr/share/doc/holdfast/THIRD-PARTY-NOTICES'

password=$(inside cat root-password)
head -c 3M /dev/urandom >"$work/sent"
inside holdfast put demo/object --token-file root-password <"$work/sent"
inside holdfast get demo/object --token-file root-password | cmp - "$work/sent"
test "$(status --request PUT --data x --oauth2-bearer "$password" $url/o/demo/other)" = 200
test "$(status --request PUT --data x $url/o/demo/object)" = 401
test "$(status --request PUT --data x $url/demo/object)" = 403
[[ $(podman logs node 2>&1) != *"$password"* ]]

# A new container on the same volume has the object and the password.
podman stop --time 45 node
test "$(podman wait node)" = 0
podman rm node
start
inside env HOLDFAST_TOKEN="$password" holdfast get demo/object | cmp - "$work/sent"

# A cluster's node refuses to start without secrets.
[[ $(run --rm --timeout 30 --env HOLDFAST_ETCD=http://127.0.0.1:2379 2>&1) == *"cannot generate their credentials"* ]]
set +x
