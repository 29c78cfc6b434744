# shellcheck shell=bash
# The chart puts this file before each of the other scripts. SERVICE_URL leads to the ready nodes.
set -euo pipefail
# Process 1 ignores signals that it does not handle.
trap 'exit 143' TERM

# log_in TIMEOUT: exports a token of root, if the release uses authentication.
log_in() {
    [ -n "${PASSWORD_FILE:-}" ] || return 0
    local token
    token=$(parley login root --ttl 1h --endpoints "$SERVICE_URL" --timeout "$1" <"$PASSWORD_FILE") || return
    export PARLEY_AUTH_TOKEN=$token
}

# get PATH RETRIES [CURL_OPTION...]
get() {
    local tls=()
    [ -z "${PARLEY_CA:-}" ] || tls=(--cacert "$PARLEY_CA" --cert "$PARLEY_CLIENT_CERT" --key "$PARLEY_CLIENT_KEY")
    # The token goes through a pipe to stay out of the process list.
    echo "${PARLEY_AUTH_TOKEN:+Authorization: Bearer $PARLEY_AUTH_TOKEN}" |
        curl -fsS --noproxy '*' --max-time 3 --retry "$2" --retry-delay 1 --retry-all-errors \
            "${tls[@]}" "${@:3}" --header @- "$SERVICE_URL$1"
}

# is_serving RETRIES
is_serving() { get /readyz "$1" >/dev/null 2>&1; }

# Prints one name per line. Fails unless a quorum confirms the list.
member_names() { get '/members?consistency=linearizable' 2 | grep -o '"name":"[^"]*"' | cut -d '"' -f 4; }

# For the pods of the nodes. PARLEY_CLUSTER lists the voters.
has_data() { [ -e "$PARLEY_DATA_DIR/identity" ] && [ ! -e "$PARLEY_DATA_DIR/restoring" ]; }
is_voter() { [[ ,$PARLEY_CLUSTER == *",$PARLEY_NAME="* ]]; }
scheme_file=/var/lib/parley/scheme
record_scheme() { echo "${SERVICE_URL%%:*}" >"$scheme_file"; }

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
