#!/usr/bin/env bash
# A node with many replicas has at most 40 threads, also during backups, digests, health checks and deletions, and a replica
# whose sync is stalled does not hold up the others.
# shellcheck source=Tests/EndToEnd/services-lib.sh
. "$(dirname "$0")/services-lib.sh"
NODES=1
COUNT=${REPLICAS:-24}
# each RANGE PATH [ARG...]: sends a request to each of these namespaces
each() { curl --no-progress-meter -m 60 -Z --parallel-max 20 "$AT/ns/g[$1]$2" "${@:3}"; }
count() { jq -s "map(select($1)) | length"; }
all() { [ "$(each "1-$COUNT" "$1" | count "$2")" = "$COUNT" ]; }
has_backups() { [ "$(compgen -G "$WORK/backups/ns-*/*.$1" | sed 's|/[^/]*$||' | sort -u | wc -l)" = "$COUNT" ]; }
has_no_replicas() { ! compgen -G "$WORK/n1/groups/*" >/dev/null; }
has_state() { [ "$(each "$1" /services/web/a | count ".status == \"$2\"")" = $((COUNT / 2)) ]; }
# Prints how many writes succeed, one to each namespace but the first, and reports their median latency.
write_others() {
    curl -s -m 30 --fail-early -f -o /dev/null -w '%{http_code} %{time_total}\n' -X PUT "$AT/ns/g[2-$COUNT]/kv/$1" -d v \
        >"$WORK/writes" || true
    say "median write, $1: $(cut -d' ' -f2 "$WORK/writes" | sort -n | sed -n "$((COUNT / 2))p") s" >&2
    grep -c '^201' "$WORK/writes"
}

if ! command -v cc >/dev/null; then
    skip "stalling a sync needs a C compiler"
    exit
fi
cc -shared -fPIC -o "$WORK/stalled-sync.so" "$(dirname "$0")/stalled-sync.c"
start_target
STALL=$WORK/stall LD_PRELOAD=$WORK/stalled-sync.so start 1 --threads 1 --backup-to "$WORK/backups" --backup-every 1m --check-networks 127.0.0.1
wait_ready
while grep Threads "/proc/${PID[1]}/status"; do sleep 0.05; done >"$WORK/threads" 2>/dev/null &
PID[98]=$!
within 30 has_registry

each 1-1 "" -f -X PUT --json '{}' >/dev/null
each 1-1 /kv/k -f -X PUT -d v >/dev/null
first=$(basename "$WORK"/n1/groups/*)
each "2-$COUNT" "" -f -X PUT --json '{}' >/dev/null
check "all namespaces become ready" within 120 all "" '.state == "ready"'
same "and accept writes" $((COUNT - 1)) "$(write_others normal)"

echo "/groups/$first/" >"$WORK/stall"
get -m 60 -o "$WORK/acknowledged" -X PUT "$AT/ns/g1/kv/k?timeout=50s" -d w &
writer=$!
check "one replica's sync stalls" within 30 test -e "$WORK/stall.reached"
same "the other replicas accept writes" $((COUNT - 1)) "$(write_others stalled)"
check "while its own write waits" test ! -e "$WORK/acknowledged"
echo /groups/ >"$WORK/stall"
same "the syncs of more namespaces stall than there are threads" 20 \
    "$(each 2-21 '/kv/k?timeout=200ms' -X PUT -d w | count '.code == "outcome_unknown"')"
same "the root group accepts a write" 201 "$(status -X PUT "$AT/kv/k" -d v)"
rm "$WORK/stall"
check "the stalled write completes afterwards" wait "$writer"

# Each namespace numbers its checks alike, but must get its own results.
echo 429 >"$WORK/2"
for parity in 1 2; do
    each "$parity-$COUNT:2" /services/web/a -f -X PUT \
        --json "{\"address\":\"127.0.0.1\",\"check\":{\"http\":\"http://$TARGET/$parity\",\"interval_ms\":2000}}" >/dev/null
done
check "the health checks of half of the namespaces pass" within 60 has_state "1-$COUNT:2" passing
check "and the others warn" within 60 has_state "2-$COUNT:2" warning
check "all replicas compute a digest" all /verify '.result == "consistent"'
check "and write a full backup" within 120 has_backups parley
each "1-$COUNT" /kv/later -f -X PUT -d v >/dev/null
check "and an incremental one" within 60 has_backups changes

deletions=()
for i in $(seq "$COUNT"); do deletions+=("$AT/ns/g$i?confirm=g$i"); done
get -m 60 -X DELETE "${deletions[@]}" >/dev/null
check "deleting all namespaces removes their directories" within 120 has_no_replicas
peak=$(cut -f2 "$WORK/threads" | sort -n | tail -1)
check "the node never had more than 40 threads ($peak)" test "$peak" -le 40
end TERM 1
same "and stops cleanly" 0 "$STATUS"
