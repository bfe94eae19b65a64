# Usage: bash pre-stop.sh NODE_URL TIMEOUT_S
# Waits until the node passes the check of `holdfast cluster ok-to-stop`. The probe needs no key, so it also works during a rotation.
url=$1
timeout_s=$2

# The certificate does not name the loopback address.
probe() { curl --silent --show-error --fail-with-body --insecure --noproxy '*' --max-time "$1" "$url$2" 2>&1; }

until obstacle=$(probe 20 '/minio/health/cluster?maintenance=true'); do
    # A node that does not listen (7) or has no quorum (22) protects nothing by staying.
    probe 5 '/readyz?quorum=true' >/dev/null
    case $? in 7 | 22) break ;; esac
    if ((SECONDS >= timeout_s)); then
        echo "not ok to stop after $timeout_s s; stopping anyway: $obstacle" >&2
        exit 1
    fi
    sleep 1
done

# Load balancers take a moment to drop a pod. It comes last, so that pods that are deleted together all pass the check.
sleep 5
