#!/usr/bin/env bash
# One rule resumes every stream: repeat its URL with the last position. Another history refuses that position.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
P=$(url 1)
parley() { "$PARLEY_BIN" "$@" --endpoints "$P"; }
lines() { get -H 'Accept: application/x-ndjson' "$P$1"; }
position() { jq -rs 'map(.position // empty) | last'; }
create() {
    get -o /dev/null -X PUT "$P/ns/plain" --json '{"replicas":1}'
    get -o /dev/null -X PUT "$P/ns/sharded" --json '{"replicas":1,"shards":2,"depth":1}'
}
write() { # write NAME: adds one record to every stream of changes
    local base
    for base in "$P" "$P/ns/plain" "$P/ns/sharded"; do get -o /dev/null -X PUT "$base/kv/k/$1" -d v; done
    for base in "$P" "$P/ns/plain"; do get -o /dev/null "$base/tasks" --json '{"kind":"k"}'; done
    get -o /dev/null "$P/events/topic" -d "$1"
}
CHANGES=(
    '/watch?snapshot&wait=300ms' '/ns/plain/watch?snapshot&wait=300ms' '/ns/sharded/watch?snapshot&wait=300ms'
    '/ns/sharded/watch?prefix=k/&snapshot&wait=300ms' '/ns/sharded/watch?wait=300ms' '/watch?wait=300ms'
    '/tasks/watch?wait=0s' '/ns/plain/tasks/watch?wait=0s' '/transitions?algorithm=task&wait=0s' '/events?wait=0s'
)
OTHERS=(
    '/audit?wait=0s' '/state?watch&wait=0s' '/locks/l/watch?max=1' '/ns/sharded/elections/e/watch?max=1'
    '/ns/plain/watch/services/s?max=1'
)
declare -A POSITION=()
refuses() {
    same "$1: $2" "410 410" "$(status "$P$2&from=${POSITION[$2]}") $(
        status -H 'Accept: text/event-stream' "$P$2&from=${POSITION[$2]}")"
}

start 1
wait_ready
create
write first
for path in "${CHANGES[@]}" "${OTHERS[@]}"; do POSITION[$path]=$(lines "$path" | position); done
write second
for path in "${CHANGES[@]}"; do
    same "$path resumes with exactly the new record" 1 \
        "$(lines "$path&from=${POSITION[$path]}" | jq -s 'map(select(.events or .items or .id)) | length')"
done
for path in "${OTHERS[@]}"; do same "$path resumes" 200 "$(status "$P$path&from=${POSITION[$path]}")"; done
listed=$(get "$P/ns/sharded/kv?count" | jq -r .position)
same "a list's position starts a watch of one shard" 200 "$(status "$P/ns/sharded/watch?prefix=k/&wait=0s&from=$listed")"

jq -nc 'range(3000) | {key: "big/\(.)", value: ("x" * 100)}' >"$WORK/keys"
for namespace in default sharded; do
    parley import --ns "$namespace" "$WORK/keys" >/dev/null
    same "$namespace: a snapshot outlasts wait, and only its end has a position" "3000 true true" "$(
        lines "/ns/$namespace/watch?prefix=big&snapshot&wait=0s" | jq -rs 'map(select(.items)) as $parts |
            "\([$parts[].items[]] | length) \($parts | all(.more and .position == null)) \(last | has("position"))"')"
done

for name in plain sharded; do parley ns delete "$name" --confirm "$name" >/dev/null; done
create
for name in a b c; do write "$name"; done
for path in "${!POSITION[@]}"; do [[ $path != /ns/* ]] || refuses "a namespace created again" "$path"; done

curl -sN -m 60 "$P/transitions" >"$WORK/stopped" &
PID[stream]=$!
timeout 60 "$PARLEY_BIN" watch --endpoints "$P" --json >"$WORK/watched" 2>"$WORK/watch.log" &
watcher=$!
within 10 test -s "$WORK/stopped" -a -s "$WORK/watched"
end TERM 1
check "a stream of records says that its node stops" within 5 grep -q shutting_down "$WORK/stopped"
rm -r "$WORK/n1"
start 1
wait_ready
create
for name in a b c; do write "$name"; done
for path in "${!POSITION[@]}"; do refuses "a rebuilt cluster" "$path"; done
code=0
wait "$watcher" || code=$?
same "parley watch fails in a rebuilt cluster, although it has seen no change" 1 "$code"
check "and says why" grep -q 'another history' "$WORK/watch.log"
