# shellcheck shell=bash
# Starts a node. It must start even if the cluster is unavailable, because the quorum may depend on it.

# This credential is for `kubectl exec`. Other nodes do not accept it.
unset PARLEY_TOKEN_FILE
# A certificate from the secret has these names, and a node without authentication accepts no others.
[ -z "${HOST_NAMES:-}" ] || export PARLEY_ALLOW_HOST=$HOST_NAMES${PARLEY_ALLOW_HOST:+,$PARLEY_ALLOW_HOST}

# history_id RETRIES [CURL_OPTION...]
history_id() { get /cluster "$@" | grep -o '"history":"[^"]*"'; }

# Only a running node reports the history identity of its data, so this runs the node until it responds.
local_history_id() {
    parley serve >&2 &
    local node=$! deadline=$((SECONDS + 300))
    while ((SECONDS < deadline)) && kill -0 "$node"; do
        if PARLEY_AUTH_TOKEN=${PARLEY_AUTH_TOKEN:+$(cat "$PARLEY_DATA_DIR/recovery-token")} \
            history_id 0 --connect-to ::127.0.0.1: 2>/dev/null; then break; fi
        sleep 0.5
    done
    kill "$node"
    wait "$node"
}

use_restored_name

# The chart's own checks do not run with `helm template`, or after `helm uninstall`.
# shellcheck disable=SC2154 # common.sh sets it
if ! has_data; then
    record_scheme
elif [ -s "$scheme_file" ] && ! grep -qw "${SERVICE_URL%%:*}" "$scheme_file"; then
    echo "TLS is fixed after installation: this volume needs $(<"$scheme_file"), so revert tls.secretName," \
        "secret.name and allowInsecure. An open release of an earlier chart needs allowInsecure=true" >&2
    exit 1
fi

# A new host has nothing to do until they serve, and needs them to log in.
if ! is_voter && ((${PARLEY_NAME##*-} < ${POD_COUNT:-0})); then
    export PARLEY_AS=host
    has_data || is_serving 20 || true
fi

if is_serving 2; then
    # For the volumes of earlier charts, and for a move to the secret. A full disk must not keep the node from starting.
    [ "$(cat "$scheme_file" 2>/dev/null)" = "$(schemes)" ] || record_scheme || true
    log_in 5s || echo "cannot log in as root: starting without a token, which only a new member needs" >&2
    # Volumes outlive a scale-down, but a removed member can join again only with an empty directory.
    if has_data && members=$(member_names) && ! grep -qxF "$PARLEY_NAME" <<<"$members"; then
        # The Service may lead to a pod that bootstrapped alone, while this volume has the real data.
        if history=$(history_id 2) && [ "$history" = "$(local_history_id)" ]; then
            echo "$PARLEY_NAME is no longer a member: moving its data to $PARLEY_DATA_DIR.removed and joining again" >&2
            rm -rf "$PARLEY_DATA_DIR.removed"
            mv "$PARLEY_DATA_DIR" "$PARLEY_DATA_DIR.removed"
        else
            echo "$PARLEY_NAME is not a member at $SERVICE_URL, but the history identities differ or are unknown: keeping its data" >&2
        fi
    fi
elif ! has_data && is_voter && [[ $PARLEY_CLUSTER != *,* ]]; then
    echo "warning: the only voter has an empty volume, so it starts a new, empty cluster." \
        "If other claims have this release's data, raise replicas, then delete this pod and its claim" >&2
fi
exec parley serve
