#!/usr/bin/env bash
# Waiting clients: closed connections are released, a second process fences a group member, a node that is cut off
# sends its clients away, and long-running commands reconnect.
# shellcheck source=Tests/EndToEnd/lib.sh
source "$(dirname "$0")/lib.sh"
raw() { python3 "$(dirname "$0")/waiting.py" "$@"; }
has() { grep -q "$2" "$WORK/$1"; }
# request NAME METHOD URL: a client in the background; its output ends with the status
request() { curl -sN -m 60 -X "$2" -w '\n%{http_code}\n' "$3" >"$WORK/$1" & PID[$1]=$!; }
ended() { tail -1 "$WORK/$1" | grep -qE '^[0-9]{3}$'; }
# outcome NAME: the status and the error code, once the request has ended
outcome() { within 10 ended "$1" && echo "$(tail -1 "$WORK/$1") $(grep -o '"code":"[a-z_]*' "$WORK/$1" | cut -c9-)"; }
run() { local name=$1; shift; "$PARLEY_BIN" "$@" >"$WORK/$name" 2>"$WORK/$name.err" & PID[$name]=$!; }
level3() { [ "$(get "$A/cluster" | jq .level)" -ge 3 ]; }

start_all --enable-faults
wait_ready
A=$(url 1) B=$(url 2)
within 10 level3
revision=$(get -X PUT "$A/kv/config/db" -d one | jq .revision)
task=$(get "$A/tasks" --json '{"kind":"never"}' | jq -r .id)
get -X POST "$A/locks/door/acquire?ttl=5m" >/dev/null
get -X PUT "$A/groups/g?partitions=2" >/dev/null
get -X POST "$A/groups/g/join?worker=polls&ttl=5m" >/dev/null

for waits in "GET /kv/config/db?wait=1m&after=$revision" "GET /kv?prefix=config/&wait=1m&after=$revision" \
    "GET /tasks/$task?wait=1m" "GET /groups/g/assignment?worker=polls&after=9000000000000000000&wait=1m" \
    "GET /inbox/n1?wait=1m&ack=auto" "GET /raft/transitions?wait=1m" "POST /locks/door/acquire?wait=1m" \
    "POST /queues/q/receive?wait=1m" "POST /tasks/claim?worker=w&kinds=a,b&wait=1m" "GET /watch?prefix=x" \
    "GET /locks/door/watch" "GET /events?wait=1m"; do
    same "closed connections of $waits" released "$(raw abandon "$PORT" "${PID[1]}" "$waits")"
done
nobody_waits() { [ "$(get "$A/locks/door" | jq '.waiters | length')" = 0 ]; }
check "closed connections have left the lock's queue" within 5 nobody_waits
request inbox GET "$A/inbox/n1?wait=20s&ack=auto"
request claim POST "$A/tasks/claim?worker=w&kinds=a,b&wait=20s"
sleep 0.3
get "$B/messages/n1" -d hello >/dev/null
get "$B/tasks" --json '{"kind":"b"}' >/dev/null
check "a message goes to the client that is still there" within 5 has inbox hello
check "and so does a task" within 5 has claim '"kind":"b"'

head -c 1400000 /dev/zero | get -X PUT "$A/kv/big" --data-binary @- >/dev/null
same "a half-closed client gets its response" "200 3" "$(raw half-close "$PORT" "GET /kv/config/db")"
same "also a long one" "200 1400000" "$(raw half-close "$PORT" "GET /kv/big?consistency=stale")"
same "a long poll without a change" 304 "$(status "$A/kv?prefix=config/&wait=100ms&after=$revision")"

# Two processes under one name.
get -X PUT "$A/groups/twins?partitions=2" >/dev/null
first_line() { within 5 has "$1" tokens && head -1 "$WORK/$1" | jq -r "$2"; }
request first POST "$A/groups/twins/join?worker=host&hold&ttl=3s"
token=$(first_line first '.tokens[0]')
request second POST "$B/groups/twins/join?worker=host&hold"
same "a second process waits for the first to stop" "[]" "$(first_line second .tokens)"
tokens() { jq -c 'select(.tokens[0]) | .tokens' "$WORK/$1" | grep .; }
within 10 tokens second >/dev/null
check "and then gets greater tokens" test "$(tokens second | jq '.[0]')" -gt "$token"
same "the first is fenced" "201 member_fenced" "$(outcome first)"
same "and has not seen them" 1 "$(grep -c tokens "$WORK/first")"
same "it cannot come back" 409 "$(status -X POST "$A/groups/twins/join?worker=host&hold&lease=$(first_line first .lease)")"
end KILL second
request member POST "$A/groups/twins/join?worker=host&hold&lease=$(first_line second .lease)"
same "a reconnect keeps the tokens" "$(tokens second)" "$(first_line member '.tokens | tojson')"
get -X PUT "$A/groups/cli" >/dev/null
run joined group join cli host --hold --endpoints "$A"
within 5 has joined tokens
request successor POST "$B/groups/cli/join?worker=host&hold"
STATUS=0
wait "${PID[joined]}" || STATUS=$?
unset 'PID[joined]'
same "a fenced command exits without the successor's tokens" "3 1" "$STATUS $(wc -l <"$WORK/joined")"

# An election ends nothing; a partition does.
request watch GET "$A/watch?prefix=config/&bookmarks=1s"
request lagging GET "$A/watch?prefix=config/&max_lag=2s"
request observer GET "$A/locks/door/watch"
request poll GET "$A/kv/config/db?wait=1m&after=$revision"
request stale GET "$A/kv/config/db?wait=1m&after=$revision&consistency=stale"
request receive POST "$A/queues/q/receive?wait=1m"
request lock POST "$A/locks/door/acquire?wait=1m"
request transitions GET "$A/transitions"
run verb watch --prefix config/ --endpoints "$(endpoints)"
within 5 has watch bookmark
get -X POST "$A/leader/transfer" >/dev/null
for name in watch lagging observer poll member; do check "$name outlasts an election" test -e "/proc/${PID[$name]}"; done
request short GET "$A/kv/config/db?wait=1s&after=$revision"
sleep 0.3
get -X POST "$A/faults/partition?ttl=60s" --json '{"groups":[["n1"],["n2","n3"]]}' >/dev/null
cut=$EPOCHSECONDS
written() { [ "$(status -X PUT "$B/kv/config/db" -d "$1")" = 200 ]; }
within 10 written two
same "a poll that expires just after the cut is not 'not modified'" 503 "$(outcome short | cut -c1-3)"
same "a watch with max_lag ends" "200 too_stale" "$(outcome lagging)"
for name in watch observer member; do same "the $name stream ends" "200 no_quorum" "$(outcome "$name")"; done
for name in poll stale receive; do same "$name is rejected" "503 no_quorum" "$(outcome "$name")"; done
same "the wait for a lock ends" "504 outcome_unknown" "$(outcome lock)"
bookmark=$(date -d "$(grep bookmark "$WORK/watch" | tail -1 | jq -r .time)" +%s)
check "no bookmark is newer than the cut" test "$bookmark" -le $((cut + 1))
check "the node's own diagnostics go on" test -e "/proc/${PID[transitions]}"
check "parley watch fails over" within 10 has verb two
check "and says so" has verb.err 'connection lost, reconnecting'

# All nodes are down for longer than --timeout.
run events events follow --timeout 1s --endpoints "$B"
run short_watch watch --prefix config/ --timeout 1s --endpoints "$B"
get "$B/events/deploy" -d before >/dev/null
within 5 has events before
shown() { written before && has short_watch before; }
within 5 shown
for i in $NODES; do end KILL "$i"; done
sleep 2
start_all
within 20 written three
get "$B/events/deploy" -d after >/dev/null
check "parley watch outlasts a restart of the cluster" within 10 has short_watch three
check "and so does parley events follow" within 10 has events '"after"'
for name in short_watch events; do check "$name reports it" has "$name.err" 'reconnected to'; done
same "a command that never connects gives up" 5 \
    "$("$PARLEY_BIN" events follow --timeout 200ms --endpoints "$(url 9)" 2>/dev/null || echo $?)"

# The same over TLS.
for i in $NODES; do end KILL "$i"; done
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1 -subj /CN=node \
    -addext subjectAltName=IP:127.0.0.1 -keyout "$WORK/key.pem" -out "$WORK/cert.pem" 2>/dev/null
"$PARLEY_BIN" serve --name tls --listen "127.0.0.1:$PORT" --data-dir "$WORK/tls" --tls-cert "$WORK/cert.pem" \
    --tls-key "$WORK/key.pem" </dev/null >"$WORK/ntls.log" 2>&1 &
PID[tls]=$!
within 10 curl -fs -o /dev/null --cacert "$WORK/cert.pem" "https://127.0.0.1:$PORT/readyz"
same "closed TLS connections" released \
    "$(raw abandon "$PORT" "${PID[tls]}" "GET /kv/none?wait=1m&after=0" "$WORK/cert.pem")"
