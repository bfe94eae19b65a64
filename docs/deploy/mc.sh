#!/bin/bash
# The image's `mc`, for the health check `mc ready local`. It is not MinIO's client.
words=() options=()
for argument; do
    case $argument in
    --insecure) options+=(--insecure) ;;
    --quiet | -q | --no-color | --cluster-read) ;;
    *) words+=("$argument") ;;
    esac
done
export MC_HOST_local=${MC_HOST_local:-${MINIO_SCHEME:-http}://localhost:${MINIO_API_PORT_NUMBER:-9000}}
if [[ ${#words[@]} != 2 || ${words[0]} != ready ]] || ! url=$(printenv "MC_HOST_${words[1]%/}"); then
    echo "mc: Holdfast's image has only \`mc ready local\`. Run other commands in a container with MinIO's client: see docs/minio.md" >&2
    exit 1
fi
# Without the credentials.
url=${url/:\/\/*@/://}
curl --silent --show-error --fail --noproxy '*' --max-time 5 --retry 20 --retry-delay 1 --retry-connrefused "${options[@]}" \
    "${url%/}/minio/health/cluster" >/dev/null || exit 1
echo "The cluster '${words[1]}' is ready"
