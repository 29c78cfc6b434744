# shellcheck shell=bash
# Restores an empty volume, unless the cluster has already started: a pod that has lost its volume must rejoin instead.
# The arguments are those of `parley restore`.

# The node has not written this token yet.
unset PARLEY_TOKEN_FILE

skip() { echo "not restoring: $1" >&2; exit 0; }

# Whether a voter's data has ever had a leader. Unlike readiness, that survives restarts and the loss of the quorum.
has_started() {
    local url metrics
    for url in ${PARLEY_JOIN//,/ }; do
        metrics=$(SERVICE_URL=$url get /metrics 1 2>/dev/null) || continue
        if grep -qx 'parley_history_started 1' <<<"$metrics"; then return 0; fi
    done
    return 1
}

# Whether this member has replicas although it has never run. A running node reports its memory.
is_awaited() {
    local placement node
    # Without an answer, the container fails and is restarted.
    log_in 5s && placement=$(get /placement 2) || exit
    node=$(grep -o "{\"name\":\"$PARLEY_NAME\",\"replicas\":[1-9][^}]*" <<<"$placement") &&
        [[ $node != *memory_limit_bytes* ]]
}

if has_data; then skip "the volume has data; clear restore.url or restore.claimName"; fi
is_voter || skip "only voters are restored"
# The node refuses the directory of an interrupted restore.
if [ ! -e "$PARLEY_DATA_DIR/restoring" ] && { is_serving 0 || has_started; }; then
    is_serving 20 || skip "the cluster has already started, and has no quorum now"
    # If the other pods were faster, they cannot rebuild a namespace that has no quorum without this one.
    is_awaited || skip "the cluster is running"
else
    echo "warning: no running voter knows of an earlier restore, so this volume gets the backup's state." \
        "If stopped pods have newer data, clear the restore values, then delete this pod and its claim" >&2
fi
record_scheme
withhold_readiness
parley restore "$@" || {
    code=$?
    echo "if the error asks for another --cluster-name, increase the chart's value generation" >&2
    exit "$code"
}
