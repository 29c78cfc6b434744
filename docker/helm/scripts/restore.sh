# shellcheck shell=bash
# Restores an empty volume, unless the cluster has already started: a pod that has lost its volume must rejoin instead.
# Each pod restores at most once per generation. The RESTORED_* variables are the record of that.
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

pod_key=RESTORED_POD_${PARLEY_NAME##*-}
# Exists from the start of a restore until it is recorded.
unrecorded_file=/var/lib/parley/restore-unrecorded

# record JSON_FIELDS
record() {
    local host=$KUBERNETES_SERVICE_HOST
    [[ $host != *:* ]] || host=[$host]
    echo "Authorization: Bearer $(</run/parley/restore-token/token)" |
        curl -fsS --noproxy '*' --max-time 10 --retry 3 --cacert /run/parley/restore-token/ca.crt --header @- \
            -X PATCH --header 'Content-Type: application/merge-patch+json' --data "{\"data\":{$1}}" \
            -o /dev/null "https://$host:$KUBERNETES_SERVICE_PORT$RECORD_PATH" && return
    echo "cannot record the restore at $RECORD_PATH: the pod must reach the Kubernetes API" >&2
    exit 1
}

record_restore() {
    record "$(<"$unrecorded_file")"
    rm "$unrecorded_file"
}

is_recorded() { [ "${RESTORED_GENERATION:-}" = "$GENERATION" ]; }

# Whether the backup may be older than data that this pod has had, or the pod was added after the restore.
is_spent() { is_recorded && [[ ${!pod_key:-} == "$GENERATION" || ${RESTORED_VOTERS:-} != "$PARLEY_CLUSTER" ]]; }

rejoin() {
    if is_recorded && ! is_spent; then record "$pod_field"; fi
    skip "$1"
}

use_restored_name
pod_field="\"${pod_key#RESTORED_}\":\"$GENERATION\""
if has_data; then
    if [ -e "$unrecorded_file" ]; then record_restore; fi
    skip "the volume has data"
fi
is_voter || skip "only voters are restored"
# The node refuses the directory of an interrupted restore.
if [ ! -e "$PARLEY_DATA_DIR/restoring" ] && { is_serving 0 || has_started; }; then
    rm -f "$unrecorded_file"
    is_serving 20 || rejoin "the cluster has already started, and has no quorum now"
    # If the other pods were faster, they cannot rebuild a namespace that has no quorum without this one.
    if is_spent || ! is_awaited; then rejoin "the cluster is running"; fi
elif is_spent; then
    # Going on would start an empty cluster if all volumes are empty.
    echo "generation $GENERATION has already been restored: waiting for a voter that has its data." \
        "To restore again, delete all claims and set generation=$((GENERATION + 1))" >&2
    exit 1
fi
record_scheme
printf '%s,"GENERATION":"%s","VOTERS":"%s"' \
    "$pod_field" "$GENERATION" "$PARLEY_CLUSTER" >"$unrecorded_file"
sync "$unrecorded_file"
parley restore "$@" || {
    code=$?
    echo "if the error asks for another --cluster-name, increase the chart's value generation" >&2
    exit "$code"
}
record_restore
