#!/usr/bin/env bash
# Two of a namespace's three replicas lose their disks, and the doctor says so. A relay audits its rate limit denials.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES="1 2 3 4 5"
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url "${AT:-1}")"; }
start_all
wait_ready
parley ns create o >/dev/null
parley put --ns o k v >/dev/null
mapfile -t hosts < <(for i in $NODES; do [ ! -d "$WORK/n$i/groups" ] || echo "$i"; done)
relay=$(printf '%s\n' 1 2 3 4 5 "${hosts[@]}" | sort | uniq -u | head -1)

PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
AT=$relay parley limit set '*' --requests 2 >/dev/null
for _ in $(seq 10); do status "$(url "$relay")/ns/o/kv/k"; done >/dev/null
within 10 parley limit remove '*' >/dev/null
is_audited() { get "$(url "$relay")/audit?here" | jq -e 'any(.items[]; .status == 429 and .name == "/kv/k")' >/dev/null; }
check "a relay audits the requests that it limits" within 5 is_audited

is_reported() {
    [ "$(get "$(url "$relay")/doctor" | jq '[.findings[] | select(.detail | test("namespace o on n. has no vote"))] | length')" = 2 ]
}
for i in "${hosts[@]:1}"; do end KILL "$i"; done
for i in "${hosts[@]:1}"; do
    rm -r "$WORK/n$i/groups"
    start "$i"
done
check "the doctor names both replicas that have lost their data" within 40 is_reported
