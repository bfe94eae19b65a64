#!/bin/bash
# The image's entry point, and its `minio`. Runs holdfast, and warns if the directories of `server` are not on volumes.

# Whether a path is on a named volume or a bind mount. An anonymous volume has a name of 64 digits.
is_mounted() {
    local path
    path=$(realpath -m -- "$1")
    until [[ -e ${path:=/} ]]; do path=${path%/*}; done
    ! [[ $(findmnt --noheadings --raw --output TARGET,FSROOT --target "$path") =~ ^/\ |/[0-9a-f]{64}/_data$ ]]
}

check_folder() {
    if [[ $1 =~ ^([^{]*)\{([0-9]{1,3})\.\.\.([0-9]{1,3})\}(.*) ]]; then
        local parts=("${BASH_REMATCH[@]}") number
        for number in $(seq -f "%0${#parts[2]}g" "${parts[2]}" "${parts[3]}"); do check_folder "${parts[1]}$number${parts[4]}"; done
    elif [[ $1 != *://* ]] && ! is_mounted "$1"; then
        echo "warning: $(realpath -m -- "$1") is not on a named volume or bind mount: its data is lost with this container" >&2
    fi
}

[[ $1 == minio ]] && shift
# Bitnami's image runs any command, and needs none.
[[ $1 == sh || $1 == bash || $1 == /* ]] && exec "$@"
if [[ $# == 0 ]]; then
    is_mounted /bitnami/minio/data && : "${MINIO_DATA_DIR:=/bitnami/minio/data}"
    export MINIO_VOLUMES=${MINIO_VOLUMES:-${MINIO_DATA_DIR:-/data}} MINIO_CONSOLE_PORT_NUMBER=${MINIO_CONSOLE_PORT_NUMBER:-9001}
    unset MINIO_DATA_DIR
    set -- server
    [[ $MINIO_SCHEME == https ]] && set -- server --certs-dir /certs
fi

if [[ $1 == server ]]; then
    folders=() previous=
    for argument in "${@:2}"; do
        [[ $argument == -* || $previous =~ ^(--[a-z-]*(address|dir)|-[SC])$ ]] || folders+=("$argument")
        previous=$argument
    done
    listed=$([[ -f $MINIO_CONFIG_ENV_FILE ]] && sed -n 's/^[^#]*MINIO_VOLUMES *=//p' "$MINIO_CONFIG_ENV_FILE" | tail -1 | tr -d "\"'\r")
    ((${#folders[@]})) || read -ra folders <<<"${listed:-$MINIO_VOLUMES}"
    for folder in "${folders[@]}"; do check_folder "$folder"; done
elif [[ $* == serve ]] && ! is_mounted "${HOLDFAST_DATA_DIR:-.}" && [[ -z $HOLDFAST_DATA_DIRS$HOLDFAST_CONFIG ]]; then
    if is_mounted /data || is_mounted /bitnami/minio/data; then
        echo "warning: \`serve\` keeps its data in $HOLDFAST_DATA_DIR, not in your volume. To replace MinIO, use the image holdfast:minio" >&2
    fi
fi
exec /usr/local/bin/holdfast "$@"
