#!/usr/bin/env bash
# Holders in a namespace that was replaced may still run, so what they held is not granted again at once.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
start_all
wait_ready
PARLEY_ENDPOINTS=$(endpoints)
export PARLEY_ENDPOINTS

prepare() { # prepare NAMESPACE
    get -o /dev/null -X PUT "$(url 1)/ns/$1/groups/g?partitions=2"
    get -o /dev/null "$(url 1)/ns/$1/tasks" --json '{"kind":"k","timeout_ms":120000}'
}
granted() { # granted NAMESPACE CLIENT: lists what the client gets
    local base
    base=$(url 2)/ns/$1
    {
        ! "$PARLEY_BIN" lock acquire l --ns "$1" --ttl 2m --wait 0s >/dev/null 2>&1 || echo lock
        [[ $(status -X PUT "$base/kv/owner?if_absent&ttl=2m" -d "$2") != 20* ]] || echo key
        ! get -X POST "$base/groups/g/join?worker=$2" | json_holds '.partitions != []' || echo partitions
        [ "$(status -X POST "$base/tasks/claim?worker=$2&kinds=k")" != 200 ] || echo task
    } | xargs -r
}
has_partitions() { get "$(url 2)/ns/$1/groups/g/assignment?worker=$2" | json_holds '.partitions != []'; }
recreate() {
    "$PARLEY_BIN" ns delete "$1" --confirm "$1" --timeout 20s >/dev/null
    "$PARLEY_BIN" ns create "$1" --timeout 20s >/dev/null
    prepare "$1"
}
restore() { "$PARLEY_BIN" ns restore "$1" --from "$WORK/$1.parley" --confirm "$1" >/dev/null; }
revive() {
    "$PARLEY_BIN" ns delete "$1" --confirm "$1" --timeout 20s >/dev/null
    "$PARLEY_BIN" ns restore "$1" --from "$WORK/$1.parley" >/dev/null
}

for steps in recreate restore revive restore-recreate; do
    "$PARLEY_BIN" ns create "$steps" --timeout 20s >/dev/null
    prepare "$steps"
    "$PARLEY_BIN" backup --ns "$steps" "$WORK/$steps.parley" >/dev/null
    same "$steps: the first client gets everything" "lock key partitions task" "$(granted "$steps" first)"
    for step in ${steps//-/ }; do "$step" "$steps"; done
    no_output "$steps: the second gets nothing" granted "$steps" second
    get -o /dev/null -X DELETE "$(url 1)/ns/$steps/locks/restore-delay"
    check "$steps: until the delay is ended" within 10 has_partitions "$steps" second
    # A backup may lack the latest locks, so nothing but time ends a restore's delay of all locks.
    if [[ $steps = *recreate ]]; then rest="lock key task"; else rest=task; fi
    same "$steps: and then $rest" "$rest" "$(granted "$steps" third)"
done
