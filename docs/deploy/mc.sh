#!/bin/bash
# The image's `mc`, for health checks and start scripts. It is not MinIO's client: it has the commands in USAGE, with the same exit
# codes, and refuses everything else by name. It needs only bash, coreutils and curl.
#
# Secrets reach curl through a pipe, and messages never repeat a word that may be one. Functions return text in REPLY.

set -u
shopt -s extglob
# Strings are bytes.
export LC_ALL=C

readonly USAGE="Holdfast's image has only \`mc ready\`, \`alias set\`, \`mb\`, \`ls\` and \`anonymous set\`. \
Run other commands in a container with MinIO's client: see docs/minio.md"
readonly ALIAS_PATTERN='^[A-Za-z][A-Za-z0-9_-]*$'
readonly URL_PATTERN='^https?://([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]+)?/?$'
# For a server that answers 503, as one does while it starts. MinIO's client makes as many.
readonly ATTEMPTS_MAX=10

# The options that are given, by their long names, and the other words.
declare -A options=()
words=()

main() {
    parse_arguments "$@"
    case "${words[*]:0:3} " in
    "ready "*) run 1 ready --cluster-read ;;
    "alias set "*) run 2 set_alias --api --path ;;
    "config host add ") run 3 set_alias --api --path ;;
    "mb "*) run 1 make_buckets --ignore-existing --with-lock --with-versioning --region ;;
    "ls "*) run 1 list_targets --recursive ;;
    "anonymous set "* | "policy set "*) run 2 set_anonymous ;;
    "config host "*) refuse "${words[*]:0:3}" ;;
    @(admin|alias|anonymous|config|policy)" "*) refuse "${words[*]:0:2}" ;;
    " ") fail "$USAGE" ;;
    *) refuse "${words[0]}" ;;
    esac
}

parse_arguments() {
    while (($#)); do
        case $1 in
        --) words+=("${@:2}") && return ;;
        -p) options[--ignore-existing]=true ;;
        -l) options[--with-lock]=true ;;
        -r) options[--recursive]=true ;;
        # There is no progress bar, colour or pager to turn off.
        -q | --quiet | --no-color | --disable-pager | --dp) ;;
        --@(insecure|cluster-read|ignore-existing|with-lock|with-versioning|recursive)?(=true)) options[${1%=true}]=true ;;
        --@(config-dir|region|api|path)=*) options[${1%%=*}]=${1#*=} ;;
        -C | --config-dir | --region | --api | --path)
            (($# > 1)) || fail "\`$1\` needs a value."
            options[${1/#-C/--config-dir}]=$2
            shift
            ;;
        -?*)
            ((${#words[@]})) || refuse "${1%%=*}"
            : "${unknown_option:=${1%%=*}}"
            ;;
        *) words+=("$1") ;;
        esac
        shift
    done
}

# Calls the function $2 with the words after the first $1. The other arguments are the options that it takes.
run() {
    local name operands=("${words[@]:$1}")
    if [[ -v unknown_option ]]; then
        if [[ $2 == set_alias ]] && ((${#operands[@]} < 4)); then
            fail "An option is not supported. If a key starts with a dash, write \`mc alias set -- ALIAS URL ACCESSKEY SECRETKEY\`."
        fi
        refuse "$unknown_option"
    fi
    for name in "${!options[@]}"; do
        [[ " --insecure --config-dir ${*:3} " == *" $name "* ]] || refuse "${words[*]:0:$1} $name"
    done
    for name in MC_JSON MC_RESOLVE MC_CONFIG_ENV_FILE; do
        [[ ${!name-} == ?(0|false) ]] || refuse "$name"
    done
    alias_folder=${options[--config-dir]:-${MC_CONFIG_DIR:-${HOME-}/.mc}}/holdfast-aliases
    # The first option keeps curl from reading a .curlrc.
    curl=(curl --disable --silent --show-error --globoff --path-as-is --noproxy '*')
    [[ ${options[--insecure]:-${MC_INSECURE-}} == @(1|true) ]] && curl+=(--insecure)
    "$2" "${operands[@]}"
}

refuse() { fail "\`$1\` is not supported. $USAGE"; }

fail() {
    printf 'mc: <ERROR> %s\n' "$1" >&2
    exit 1
}

# Calls the function $1 with each other argument, also after one has failed.
for_each_target() {
    local target exit_code=0
    for target in "${@:2}"; do
        (resolve "$target" && "$1") || exit_code=1
    done
    return $exit_code
}

# Aliases

# Sets target, bucket and key from ALIAS[/BUCKET[/KEY]], and loads the alias.
resolve() {
    target=$1
    [[ $target =~ ^([^/]*)/*([^/]*)/?(.*)$ ]]
    bucket=${BASH_REMATCH[2]}
    key=${BASH_REMATCH[3]}
    load_alias "${BASH_REMATCH[1]}"
    [[ $bucket == ?([A-Za-z0-9]*([A-Za-z0-9._-])) ]] || fail "The bucket name in \`$target\` contains invalid characters."
}

# Sets url, access_key, secret_key and session_token.
load_alias() {
    [[ $1 =~ $ALIAS_PATTERN ]] || fail "A target must start with an alias. Local paths and URLs are not supported."
    access_key='' secret_key='' session_token=''
    if url=$(printenv "MC_HOST_$1") && [[ $url ]]; then
        split_credentials
    elif [[ -f $alias_folder/$1 && -O $alias_folder ]]; then
        { read -r url && read -r access_key && read -r secret_key; } <"$alias_folder/$1" || fail "Unable to read the alias \`$1\`."
        decode "$access_key" && access_key=$REPLY
        decode "$secret_key" && secret_key=$REPLY
    elif [[ $1 == local ]]; then
        url=${MINIO_SCHEME:-http}://localhost:${MINIO_API_PORT_NUMBER:-9000}
    else
        fail "There is no alias \`$1\`: run \`mc alias set\`, or set MC_HOST_$1. Local paths and config.json are not supported."
    fi
    [[ $url =~ $URL_PATTERN ]] || fail "The URL of the alias \`$1\` must have the form scheme://host[:port]."
}

# Takes ACCESSKEY:SECRETKEY[:TOKEN]@ out of url. Nothing is percent-encoded there, as for MinIO's client.
split_credentials() {
    [[ $url =~ ^(https?://)([^:]*):(.*)@([^@]*)$ ]] || return 0
    url=${BASH_REMATCH[1]}${BASH_REMATCH[4]}
    access_key=${BASH_REMATCH[2]}
    secret_key=${BASH_REMATCH[3]}
    # Only its length tells a token from the end of a secret with a colon.
    if [[ $secret_key =~ ^([^:]*):([A-Za-z0-9._~+/=-]{100,})$ ]]; then
        secret_key=${BASH_REMATCH[1]}
        session_token=${BASH_REMATCH[2]}
    fi
}

set_alias() {
    (($# >= 2 && $# <= 4)) || fail "Usage: mc alias set ALIAS URL ACCESSKEY SECRETKEY"
    local name=${1%/} api=${options[--api]-}
    url=$2 access_key=${3-} secret_key=${4-} session_token=''
    [[ $name =~ $ALIAS_PATTERN ]] || fail "Invalid alias. It must begin with a letter, and have only letters, digits, _ and -."
    [[ $url =~ $URL_PATTERN ]] || fail "Invalid URL. It must have the form scheme://host[:port]."
    [[ ${api,,} == ?(s3v4) ]] || refuse "--api $api"
    [[ ${options[--path]-} == ?(auto|on) ]] || refuse "--path ${options[--path]}"
    (($# > 2)) || read -rp "Enter Access Key: " access_key
    (($# > 3)) || read -rsp "Enter Secret Key: " secret_key
    [[ -z $access_key || ${#access_key} -ge 3 ]] || fail "Invalid access key. It must have at least 3 characters."
    [[ -z $secret_key || ${#secret_key} -ge 8 ]] || fail "Invalid secret key. It must have at least 8 characters."

    # With --api, MinIO's client asks nothing either, so scripts use it before the server is up. AccessDenied means valid keys.
    if [[ -z $api ]] && ! request GET "probe-bsign-$RANDOM$RANDOM" location= && [[ $code != @(NoSuchBucket|AccessDenied) ]]; then
        fail "Unable to initialize new alias from the provided credentials. $reason"
    fi
    save_alias "$name" || fail "Unable to save the alias in \`$alias_folder\`. Set MC_CONFIG_DIR to a directory of this user."
    echo "Added \`$name\` successfully."
}

# Each alias is a file that is replaced whole, because a health check may run at the same time as a start script.
save_alias() {
    local lines=("$url") file
    encode "$access_key" && lines+=("$REPLY")
    encode "$secret_key" && lines+=("$REPLY")
    umask 077
    mkdir -p -- "$alias_folder" && [[ -O $alias_folder ]] && file=$(mktemp -- "$alias_folder/.XXXXXXXX") &&
        printf '%s\n' "${lines[@]}" >"$file" && mv -fT -- "$file" "$alias_folder/$1"
}

# Requests

# request METHOD PATH QUERY [BODY [CURL_OPTION...]] sets answer, and on failure code and reason.
# curl 7.88 signs the query as it is given, so QUERY must be sorted and encoded, with = after every name.
request() {
    local body=${4-} arguments=(--request "$1" "${@:5}") hash path attempt status
    hash=$(printf %s "$body" | sha256sum)
    [[ $1 == PUT ]] && arguments+=(--data-raw "$body" --header "Content-Type: application/octet-stream")
    encode "$2" && path=${REPLY//%2F//}${3:+?$3}
    for ((attempt = 1; ; attempt++)); do
        if ! answer=$(curl_config "$path" "${hash%% *}" |
            "${curl[@]}" --config - --connect-timeout 10 --max-time 120 --write-out '%{http_code}' "${arguments[@]}" 2>&1); then
            code=''
            reason=${answer#*curl: }
            reason=${reason%%$'\n'*}
            return 1
        fi
        status=${answer: -3}
        answer=${answer:0:-3}
        [[ $status == 503 && $attempt -lt $ATTEMPTS_MAX ]] || break
        sleep 1
    done
    [[ $status == 2?? ]] && return
    element Code && code=$REPLY
    element Message && reason=${REPLY:-The server answered with status $status.}
    return 1
}

# Prints curl's settings for the path $1 and the body's hash $2. The keys are in the URL because --user splits at a colon.
curl_config() {
    local login=''
    if [[ $access_key && $secret_key ]]; then
        encode "$access_key" && login=$REPLY
        encode "$secret_key" && login+=:$REPLY@
        # Holdfast accepts signatures for any region.
        printf '%s = "%s"\n' aws-sigv4 aws:amz:us-east-1:s3 header "x-amz-content-sha256: $2"
        [[ $session_token ]] && printf 'header = "x-amz-security-token: %s"\n' "$session_token"
    fi
    local host=${url#*://}
    printf 'url = "%s"\n' "${url%%:*}://$login${host%/}/$1"
}

# The text of the answer's first element named $1, or nothing.
element() {
    REPLY=''
    [[ $answer =~ \<$1\>([^<]*) ]] || return 0
    REPLY=${BASH_REMATCH[1]//&@(quot|#34);/\"}
    REPLY=${REPLY//&@(apos|#39);/\'}
    REPLY=${REPLY//&lt;/<}
    REPLY=${REPLY//&gt;/>}
    REPLY=${REPLY//&amp;/\&}
}

encode() {
    local at byte
    REPLY=''
    for ((at = 0; at < ${#1}; at++)); do
        byte=${1:at:1}
        [[ $byte == [A-Za-z0-9._~-] ]] || printf -v byte %%%02X "'$byte"
        REPLY+=$byte
    done
}

decode() {
    REPLY=${1//+/ }
    printf -v REPLY %b "${REPLY//%/\\x}"
}

# mc ready

ready() {
    (($# == 1)) || fail "Usage: mc ready ALIAS"
    load_alias "${1%/}"
    "${curl[@]}" --fail --max-time 5 --retry 20 --retry-delay 1 --retry-connrefused \
        "${url%/}/minio/health/cluster${options[--cluster-read]:+/read}" >/dev/null || exit 1
    echo "The cluster '$1' is ready"
}

# mc mb

make_buckets() {
    (($#)) || fail "Usage: mc mb ALIAS/BUCKET..."
    [[ ${options[--region]-} == *([A-Za-z0-9._-]) ]] || fail "Invalid region. It must have only letters, digits, ., _ and -."
    for_each_target make_bucket "$@"
}

make_bucket() {
    local failure="Unable to make bucket \`$target\`."
    [[ $bucket ]] || fail "$failure Bucket name cannot be empty."
    if [[ $key ]]; then put_folder; else put_bucket; fi || fail "$failure $reason"
    if [[ ${options[--with-versioning]-} ]]; then
        request PUT "$bucket" versioning= "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>" ||
            fail "Unable to enable versioning for \`$target\`. $reason"
    fi
    echo "Bucket created successfully \`$target\`."
}

put_bucket() {
    local region=${options[--region]:-us-east-1} body='' lock=()
    if [[ $region != us-east-1 ]]; then
        body="<CreateBucketConfiguration><LocationConstraint>$region</LocationConstraint></CreateBucketConfiguration>"
    fi
    [[ ${options[--with-lock]-} ]] && lock=(--header "x-amz-bucket-object-lock-enabled: true")
    request PUT "$bucket" '' "$body" "${lock[@]}" || [[ ${options[--ignore-existing]-} && $code == BucketAlreadyOwnedByYou ]]
}

# A target with a key names a folder, whose bucket is made only if it is missing.
put_folder() {
    request PUT "$bucket/${key%/}/" '' && return
    [[ $code == NoSuchBucket ]] && put_bucket && request PUT "$bucket/${key%/}/" ''
}

# mc ls

list_targets() {
    (($#)) || fail "Usage: mc ls ALIAS[/BUCKET[/PREFIX]]..."
    for_each_target list_target "$@"
}

list_target() {
    if [[ -z $bucket ]]; then
        list_buckets
        return
    fi
    # A folder's name without its slash means the folder.
    if [[ $key == *[!/] ]]; then
        encode "$key/"
        request GET "$bucket" "encoding-type=url&list-type=2&max-keys=1&prefix=$REPLY" && [[ $answer == *"<Contents>"* ]] && key+=/
    fi
    list_objects ''
}

list_buckets() {
    local tag text created
    request GET '' '' || fail "Unable to list folder. $reason"
    while IFS='>' read -rd '<' tag text; do
        case $tag in
        Name) bucket=$text ;;
        CreationDate) created=$text ;;
        /Bucket) if [[ ${options[--recursive]-} ]]; then list_objects "$bucket/"; else print_entry "$created" 0 "$bucket/"; fi ;;
        esac
    done < <(printf %s "$answer")
}

# Lists the keys that start with key. Their names are shown after $1, and without the folder that key is in.
list_objects() {
    local delimiter='delimiter=%2F&' folder=${key%"${key##*/}"} continuation='' query
    [[ ${options[--recursive]-} ]] && delimiter=''
    encode "$key" && query="${delimiter}encoding-type=url&list-type=2&prefix=$REPLY"
    while :; do
        request GET "$bucket" "$continuation$query" || fail "Unable to list folder. $reason"
        print_page "$1" "$folder"
        element IsTruncated
        [[ $REPLY == true ]] || return 0
        element NextContinuationToken
        [[ $REPLY ]] || fail "Unable to list folder. The server sent a partial list without a continuation token."
        encode "$REPLY" && continuation="continuation-token=$REPLY&"
    done
}

print_page() {
    local tag text name modified size class=STANDARD folders=() now
    while IFS='>' read -rd '<' tag text; do
        case $tag in
        Key | Prefix) decode "$text" && name=$1${REPLY#"$2"} ;;
        LastModified) modified=$text ;;
        Size) size=$text ;;
        StorageClass) class=$text ;;
        /Contents) print_entry "$modified" "$size" "$class ${name:-/}" ;;
        /CommonPrefixes) folders+=("$name") ;;
        esac
    done < <(printf %s "$answer")
    TZ=UTC printf -v now '%(%FT%T)T'
    for name in "${folders[@]}"; do print_entry "$now" 0 "$name"; done
}

# Prints a time in ISO 8601, a size in bytes and a name.
print_entry() {
    local units=(B KiB MiB GiB TiB PiB) power=0 size=$2 tenths
    [[ $size == +([0-9]) ]] || fail "Unable to list folder. The server sent an invalid size."
    while ((size >> 10 * power >= 1024)); do ((++power)); done
    if ((power)); then
        tenths=$(((size * 10 + (1 << 10 * power - 1)) >> 10 * power))
        if ((tenths < 100)); then size=$((tenths / 10)).$((tenths % 10)); else size=$(((tenths + 5) / 10)); fi
    fi
    printf '[%s %s UTC]%7s %s\n' "${1:0:10}" "${1:11:8}" "$size${units[power]}" "$3"
}

# mc anonymous set

# The image installs both files in one folder. BASH_SOURCE has no slash after `bash mc.sh`.
script_folder=.
[[ ${BASH_SOURCE[0]} == */* ]] && script_folder=${BASH_SOURCE[0]%/*}
source "$script_folder/mc-anonymous.sh" || fail "Unable to load mc-anonymous.sh, which must be in the same directory as mc."

main "$@"
