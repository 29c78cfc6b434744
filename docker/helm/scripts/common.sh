# shellcheck shell=bash
# The chart puts this file before each of the other scripts. SERVICE_URL leads to the ready nodes.
set -euo pipefail
# Process 1 ignores signals that it does not handle.
trap 'exit 143' TERM

is_secured() { [ -n "${PARLEY_SECRET_FILE:-}" ] && [[ $SERVICE_URL == https:* ]]; }

# log_in TIMEOUT: exports a token of root, if the release uses authentication.
log_in() {
    local token options=(--ttl 1h --endpoints "$SERVICE_URL" --timeout "$1")
    if is_secured; then
        token=$(env -u PARLEY_AUTH_TOKEN parley token create "${options[@]}") || return
    else
        [ -n "${PASSWORD_FILE:-}" ] || return 0
        token=$(parley login root "${options[@]}" <"$PASSWORD_FILE") || return
    fi
    export PARLEY_AUTH_TOKEN=$token
}

# get PATH RETRIES [CURL_OPTION...]
get() {
    local tls=() attempt authorities=
    [ -z "${PARLEY_CA:-}" ] || tls=(--cacert "$PARLEY_CA" --cert "$PARLEY_CLIENT_CERT" --key "$PARLEY_CLIENT_KEY")
    if is_secured; then
        authorities=$(parley ca --secret-file "$PARLEY_SECRET_FILE") || return
        tls=(--cacert /dev/fd/3)
    fi
    # Not curl's --retry: a pod has no directory for the CA, and a pipe can be read only once.
    for ((attempt = 0; attempt <= $2; attempt++)); do
        ((attempt == 0)) || sleep 1
        # The token goes through a pipe to stay out of the process list.
        echo "${PARLEY_AUTH_TOKEN:+Authorization: Bearer $PARLEY_AUTH_TOKEN}" |
            curl -fsS --noproxy '*' --max-time 3 "${tls[@]}" "${@:3}" --header @- "$SERVICE_URL$1" \
                3< <(echo "$authorities") && return
    done
    return 1
}

# is_serving RETRIES
is_serving() { get /readyz "$1" >/dev/null 2>&1; }

# Prints one name per line. Fails unless a quorum confirms the list.
member_names() { get '/members?consistency=linearizable' 2 | grep -o '"name":"[^"]*"' | cut -d '"' -f 4; }

# For the pods of the nodes. PARLEY_CLUSTER lists the voters.
has_data() { [ -e "$PARLEY_DATA_DIR/identity" ] && [ ! -e "$PARLEY_DATA_DIR/restoring" ]; }
is_voter() { [[ ,$PARLEY_CLUSTER == *",$PARLEY_NAME="* ]]; }
scheme_file=/var/lib/parley/scheme
# A node with the secret also serves https, so that its release can move there.
schemes() { if [ -n "${PARLEY_SECRET_FILE:-}" ] && ! is_secured; then echo "http https"; else echo "${SERVICE_URL%%:*}"; fi; }
record_scheme() { schemes >"$scheme_file"; }

# After a restore, its record outranks a forgotten `generation`.
use_restored_name() {
    local recorded=${RESTORED_GENERATION:-}
    # Arithmetic would execute other text.
    [[ $recorded =~ ^[1-9][0-9]*$ ]] && ((recorded > GENERATION)) || return 0
    echo "warning: using generation=$recorded of the recorded restore, instead of $GENERATION" >&2
    ((GENERATION == 1)) || PARLEY_CLUSTER_NAME=${PARLEY_CLUSTER_NAME%.*}
    PARLEY_CLUSTER_NAME+=.$recorded
    GENERATION=$recorded
}
