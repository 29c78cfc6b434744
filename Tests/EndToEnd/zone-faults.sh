#!/usr/bin/env bash
# Twelve nodes in three zones lose a node, a zone and the root group's majority, and drain a node, while `parley check`
# runs through all of them. A relayed hold, a merged watch and a steady writer observe the same failures.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
up() { # node N is in zone N mod 3
    if [ "$1" -le 3 ]; then start "$1" --zone "z$(($1 % 3))"; else start "$1" --zone "z$(($1 % 3))" --join "$(url 1),$(url 2)" --as host; fi
}
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
restart() { local i; for i; do up "$i"; done; for i; do within 60 is_ready "$i"; done; }
parley() { PARLEY_ENDPOINTS=$(url 3) "$PARLEY_BIN" "$@"; }
is_settled() { get "$(url 3)/placement" | jq -e '.moves == []' >/dev/null; }
is_empty() { get "$(url 3)/placement" | jq -e --arg name "n$1" '.moves == [] and any(.nodes[]; .name == $name and .replicas == 0)' >/dev/null; }
replica_in() { # replica_in ZONE: a host in this zone with a replica of the checked shard, or else any host there
    { parley ns show s | jq -r --arg name "$shard" '.groups[] | select(.name == $name) | .nodes[][1:]'; seq 4 11; } \
        | awk -v zone="$1" '$1 > 3 && $1 % 3 == zone && !found++'
}

for i in 1 2 3; do up "$i"; done
wait_ready
for i in $(seq 4 12); do restart "$i"; done
parley placement set --repair-after 5s >/dev/null
sleep 3
parley ns create s --shards 4 --depth 1 >/dev/null
# Only nodes with replicas count towards the third that stops repairs, and after the drain `s` needs only nine.
for i in 1 2 3 4; do parley ns create "other$i" >/dev/null; done
# The observers use n12, which is drained, so that it relays everything. Its zone never fails.
parley members drain n12 >/dev/null
S=$(url 12)/ns/s
shard=$(for i in 0 1 2 3; do [ "$(status "$S.$i/kv/check/x")" != 404 ] || echo "s.$i"; done)

curl -sN -X POST "$S/locks/check/acquire?owner=me&ttl=10s&hold" >"$WORK/hold" &
PID[97]=$!
(
    position=p1.1.1.1
    until [ -e "$WORK/watched" ]; do
        curl -sN -m 5 "$S/watch?prefix=w&from=$position" | grep -a '}$' >>"$WORK/watch" || sleep 0.1
        position=$(jq -rs 'map(.position // empty) | last // "p1.1.1.1"' "$WORK/watch")
    done
) &
watcher=$!
(
    n=0
    until [ -e "$WORK/done" ]; do
        n=$((n + 1))
        until curl -fs -m 5 -o /dev/null -X PUT "$S/kv/w$n?timeout=1s" -H "Idempotency-Key: write-$n" -d x; do sleep 0.05; done
        echo "$EPOCHREALTIME" >>"$WORK/written"
        sleep 0.05
    done
) &
writer=$!
PARLEY_NS=s "$PARLEY_BIN" check --json --prefix check/ --rate 300 --clients 12 --duration 10m --out "$WORK/history.jsonl" \
    --endpoints "$(NODES=$(seq 12) endpoints)" >"$WORK/verdict" &
checker=$!

sleep 3
victim=$(replica_in 1)
end KILL "$victim"
check "a dead node's replicas are rebuilt" within 60 is_empty "$victim"
restart "$victim"
within 60 is_settled

for i in 2 5 8 11; do end KILL "$i"; done
sleep 8
same "nothing is rebuilt while a third of the nodes are down" true "$(get "$(url 3)/placement" | jq '.moves == []')"
restart 2 5 8 11

check "a node is drained" parley members drain "n$(replica_in 2)"
for i in 1 2; do parley members drain "n$i" >/dev/null; done
for i in 1 2; do end KILL "$i"; done
sleep 8
same "the namespace works without the root group" 201 "$(status -X PUT "$S/kv/rootless" -d x)"
restart 1 2

touch "$WORK/done"
wait "$writer"
kill -INT "$checker"
wait "$checker" || true
sleep 6
touch "$WORK/watched"
wait "$watcher"
gap=$(awk 'NR > 1 && $1 - last > gap {gap = $1 - last} {last = $1} END {if (NR < 2) exit 1; printf "%.2f", gap}' "$WORK/written")
say "$(jq -c '{operations, answered, refused, unknown}' "$WORK/verdict"); $(wc -l <"$WORK/written") writes, longest gap $gap s"
same "the history is linearizable" linearizable "$(jq -r .verdict "$WORK/verdict")"
check "no gap of 2 s" jq -en "$gap < 2"
same "the watch has each write once" "$(seq "$(wc -l <"$WORK/written")" | sed 's/^/w/' | sort | cksum)" \
    "$(jq -r '.events[]?.key' "$WORK/watch" | sort | cksum)"
same "the lock is still held" 200 "$(status "$S/locks/check/check?token=$(head -1 "$WORK/hold" | jq .token)")"
check "the replicas agree" parley verify --ns "$shard"
