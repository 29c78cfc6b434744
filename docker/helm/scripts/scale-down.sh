# shellcheck shell=bash
# Removes the members whose pods the StatefulSet is about to delete, and moves the others to https if this upgrade
# secures the release. A failure stops the upgrade.

max_replicas=9 # as in values.schema.json

# The ConfigMap describes the pods before this upgrade, including pending ones.
IFS=, read -ra previous <<<"${PARLEY_JOIN:-}"
old_voters=${#previous[@]}
old_pods=${POD_COUNT:-$old_voters}

# As in validation.yaml, whose `lookup` finds nothing under Argo CD.
moves_to_https=false
if ((old_voters > 0)); then
    if is_secured && [ "https:${previous[0]#http:}" = "${PARLEY_ENDPOINTS%%,*}" ]; then
        if [ "${HAS_SECRET:-}" != true ]; then
            echo "this release has no TLS: set allowInsecure=true to keep it open" >&2
            exit 1
        fi
        moves_to_https=true
    elif [ "${previous[0]}" != "${PARLEY_ENDPOINTS%%,*}" ]; then
        echo "TLS and clusterDomain are fixed after installation:" \
            "the member at ${previous[0]} cannot move to ${PARLEY_ENDPOINTS%%,*}" >&2
        exit 1
    fi
    if [ "${GENERATION:-1}" != "$NEW_GENERATION" ] && [ "$RESTORES" = false ]; then
        echo "generation changes only with a restore: keep generation=${GENERATION:-1}" >&2
        exit 1
    fi
fi

for ((pod = 0; pod < old_pods && pod < REPLICAS; pod++)); do
    if (((pod < old_voters) != (pod < VOTERS))); then
        echo "$STATEFUL_SET-$pod cannot change between voter and host: change replicas while hosts is 0" >&2
        exit 1
    fi
done

if $moves_to_https; then
    for ((pod = 0; pod < old_pods; pod++)); do
        SERVICE_URL=https://$STATEFUL_SET-$pod.$PEER_DOMAIN:7070 is_serving 5 && continue
        echo "$STATEFUL_SET-$pod is not ready, or does not have this secret yet" >&2
        exit 1
    done
    for ((pod = 0; pod < old_pods; pod++)); do
        parley members move "$STATEFUL_SET-$pod" "https://$STATEFUL_SET-$pod.$PEER_DOMAIN:7070"
    done
fi

# DNS finds pods that the ConfigMap omits.
is_decrease() {
    local ordinal
    ((old_pods <= REPLICAS)) || return 0
    for ((ordinal = REPLICAS; ordinal < max_replicas; ordinal++)); do
        if getent hosts "$STATEFUL_SET-$ordinal.$PEER_DOMAIN" >/dev/null; then return 0; fi
    done
    return 1
}

# The login fails if this is the upgrade that enables authentication.
if is_serving 5; then log_in 10s || true; fi
if ! member_names >/dev/null; then
    # An upgrade that deletes no pod may be the repair of an unavailable cluster, so it must go ahead.
    if is_decrease; then
        echo "cannot scale down to $REPLICAS: the cluster has no quorum, or rejects the chart's credentials" >&2
        exit 1
    fi
    echo "the member list is unavailable, but this upgrade stops no surplus pod"
    exit 0
fi

remove_surplus() {
    local members name
    members=$(member_names | sort -ruV) || return
    for name in $members; do
        if [[ $name =~ ^$STATEFUL_SET-([1-9][0-9]*)$ ]] && ((BASH_REMATCH[1] >= REPLICAS)); then
            # A drain fails if no node can take the replicas. The removal then decides whether it is safe without one.
            parley members drain "$name" --wait 3m || true
            parley members remove "$name" --wait 1m || return
        fi
    done
}

# The cluster rejects a removal while the namespaces of the previous member are still moving.
until remove_surplus; do
    ((SECONDS < 100)) || exit 1
    sleep 2
done
