#!/usr/bin/env bash
# Very many keys go with one request: a prefix, a prefix whose keys have times to live, a lease. Watches, waiting reads and the
# past must know all of it, though it comes into history later, and the leader must keep its office. How long the others
# waited is told. KEYS says how many there are (10,000), a multiple of 125.
. "$(dirname "$0")/lib.sh"
KEYS=${KEYS:-10000}
start_all
wait_ready
a=$(url 1) b=$(url 2)
has_level() { [ "$(get "$a/cluster" | jq .level)" -ge 2 ]; }
within 10 has_level

fill() { # fill MEMBERS: writes the keys, with these members in each put, and prints the revision
    python3 - "$PORT" "$KEYS" "$1" <<'PYTHON'
import http.client, json, sys
node, more = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1])), json.loads(sys.argv[3])
for first in range(0, int(sys.argv[2]), 125):
    puts = [{"put": {"key": f"t/{n:07}", "value": "x" * 60, **more}} for n in range(first, first + 125)]
    node.request("POST", "/txn?timeout=30s", json.dumps({"then": puts}), {"Content-Type": "application/json"})
    revision = json.load(node.getresponse())["revision"]
print(revision)
PYTHON
}
try() { # try NAME MEMBERS PATH: all keys go by a DELETE of that path
    local before term
    before=$(fill "$2")
    term=$(get "$a/leader" | jq .term)
    get -N -m 60 "$b/watch?prefix=t/000000&from=$((before + 1))&max=1" >"$WORK/watch" & PID[watch]=$!
    status "$b/kv/t/0000007?after=$before&wait=10s" >"$WORK/waited" & PID[waiter]=$!
    curl -sN --rate 50/s -w '%{stderr}%{time_total}\n' -X PUT -d 1 "$b/kv/other/[1-9999]" >/dev/null 2>"$WORK/times" & PID[other]=$!
    sleep 0.3
    # One curl, so that the past is asked for at once.
    same "$1: gone now, there before" "0 $KEYS" "$(get -o /dev/null -X DELETE "$a$3" \
        --next -fsS "$a/kv?prefix=t/&count" "$a/kv?prefix=t/&count&rev=$before" | jq .count | paste -sd ' ')"
    wait "${PID[watch]}" "${PID[waiter]}"
    unset 'PID[watch]' 'PID[waiter]'
    same "a watch is told" 10 "$(jq -s '[.[].events[]?] | length' "$WORK/watch")"
    same "and who waits for one key" 404 "$(cat "$WORK/waited")"
    check "no lease is left" within 60 eval '[ "$(get "$b/leases?limit=1" | jq ".items | length")" = 0 ]'
    end TERM other
    say "others waited for $(sort -g "$WORK/times" | tail -1) s at most"
    # With few keys an election would tell of nothing but a busy machine.
    [ "$KEYS" -lt 100000 ] || same "the leader stays" "$term" "$(get "$a/leader" | jq .term)"
}

try "a prefix" '{}' '/kv?prefix=t/'
try "a prefix of keys with times to live" '{"ttl":"1h"}' '/kv?prefix=t/'
get -o /dev/null -X POST "$a/leases?id=all&ttl=1h"
try "a lease" '{"lease":"all"}' /leases/all
