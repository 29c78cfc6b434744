#!/usr/bin/env bash
# Clients that do not read their responses can't take a node past its memory limit, and a watch loses nothing meanwhile.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
metric() { get "$(url 1)/metrics" | awk -v name="$1" '$1 == name { printf "%d", $2 }'; }
unread() { metric 'parley_memory_category_bytes{category="responses"}'; }
peak() { awk '/VmHWM/ { most = $2 } /RssFile/ { print int((most - $2) / 1024) }' "/proc/${PID[1]}/status"; }
put() { head -c "$2" /dev/zero | tr '\0' x | get --retry 10 --retry-all-errors -o /dev/null -X PUT "$(url 1)/kv/$1" --data-binary @-; }
begin() { end_all; rm -rf "$WORK/n1"; start 1 --memory-limit 128MiB; wait_ready; put small 1; }
connections=()
stall() { # stall COUNT TARGET [HEADER [BODY]]: sends requests whose responses are never read
    local n connection body=${4:-} method=GET
    [ -z "$body" ] || method=POST
    for ((n = 0; n < $1; n++)); do
        exec {connection}<>"/dev/tcp/127.0.0.1/$PORT"
        printf '%s %s HTTP/1.1\r\nHost: 127.0.0.1\r\n%s\r\nContent-Length: %d\r\n\r\n%s' \
            "$method" "$2" "${3:-Accept: */*}" "${#body}" "$body" >&"$connection"
        connections+=("$connection")
    done
}
release() { local connection; for connection in "${connections[@]}"; do exec {connection}>&-; done; connections=(); }
is_queued() { get "$(url 1)/top" | jq -e 'any(.items[]; .waiting > 0)' >/dev/null; }
is_freed() { [ "$(unread)" -lt 100000 ]; }

begin
put 'big/[1-12]' 1000000
stall 40 '/kv?prefix=big/'
check "most of 40 unread lists wait for memory" within 8 is_queued
same "a large read from another address is served" 1000000 "$(get --interface 127.0.0.2 "$(url 1)/kv/big/1" | wc -c)"
same "a small one is served" x "$(get "$(url 1)/kv/small")"
same "and so is a write" 201 "$(status -X PUT "$(url 1)/kv/other" -d 1)"
release
check "the memory is freed when the clients leave" within 10 is_freed
same "and large reads are served again" 1000000 "$(get "$(url 1)/kv/big/1" | wc -c)"
stall 200 '/kv?prefix=big/' 'Accept: application/x-ndjson'
is_filled() { [ "$(unread)" -gt 10000000 ]; }
check "unread NDJSON lists take memory" within 8 is_filled
same "but leave enough for a large read" 1000000 "$(get --retry 3 "$(url 1)/kv/big/1" | wc -c)"
release
same "and a list that had to wait is complete" 12 \
    "$(get -m 30 -H 'Accept: application/x-ndjson' "$(url 1)/kv?prefix=big/" | grep -c '"key"')"
transaction='{"then":[{"put":{"key":"s","value":"1"}},{"get":{"key":"big/1"}},{"get":{"key":"big/2"}},{"get":{"key":"big/3"}}]}'
stall 60 /txn 'Content-Type: application/json' "$transaction"
check "unread responses to transactions take memory" within 8 is_filled
# The subshell closes its copies of the stalled connections, which would otherwise stay open.
(release; get -m 30 "$(url 1)/txn" --json "$transaction" -o "$WORK/deferred") &
deferred=$!
sleep 1
release
wait "$deferred"
check "and a response that had to wait is complete" test "$(jq -c . "$WORK/deferred" | wc -c)" -gt 3000000
stall 300 '/raft/log?from=5'
sleep 1
release
check "the Raft log is served after a burst of requests for it" get --retry 3 -o /dev/null "$(url 1)/raft/log?from=5"
check "the node stayed within its 128 MiB ($(peak))" [ "$(peak)" -le 128 ]

begin
from=$(($(get "$(url 1)/kv/small" -o /dev/null -w '%header{parley-revision}') + 1))
timeout 60 "$PARLEY_BIN" watch --prefix w/ --from "$from" --max 10 --json --endpoints "$(url 1)" >"$WORK/watch" 2>"$WORK/watch.err" &
watch=$!
stall 300 '/watch?prefix=w/'
put 'w/[1-10]' 500000
sleep 1
check "beside 300 unread watches the node stayed within its 128 MiB ($(peak))" [ "$(peak)" -le 128 ]
check "parley watch goes on" wait "$watch"
same "and reports every change once" "$(seq -f w/%g 10 | xargs)" "$(jq -r '.events[]?.key' "$WORK/watch" | xargs)"
release
same "a watch may begin with a line that is larger than the output buffer" w/1 \
    "$(get "$(url 1)/watch?prefix=w/&from=$from&max=1" | jq -r '.events[]?.key')"

begin
"$PARLEY_BIN" ns create s --shards 3 --endpoints "$(url 1)" >/dev/null
stall 200 '/ns/s/watch?prefix=w/'
sleep 1
head -c 1000000 /dev/zero | tr '\0' x | get -o /dev/null -X PUT "$(url 1)/ns/s/kv/w/[1-4]" --data-binary @-
sleep 1
check "beside 200 unread watches of shards the node stayed within its 128 MiB ($(peak))" [ "$(peak)" -le 128 ]
release
check "and their memory is freed" within 10 is_freed
