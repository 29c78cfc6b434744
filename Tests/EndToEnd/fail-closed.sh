#!/usr/bin/env bash
# A node that does not know the auth state serves no data, open requests are checked again when it changes, bodies are parsed
# after authentication and in steps, and pages of other sites change nothing. IMPORT_LINES sets the size of the large import.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
a=$(url 1) b=$(url 2) c=$(url 3)
IMPORT_LINES=${IMPORT_LINES:-200000}
code() { curl -s -m 15 "$@" | jq -r '.code // "none"'; }
declare -A CLIENT=()
open_request() { curl -sN -m 60 "${@:2}" >"$WORK/$1" & CLIENT[$1]=$!; } # open_request NAME ARG...
has() { grep -qs "$2" "$WORK/$1"; }
lacks() { omits "$2" cat "$WORK/$1"; }
ended() { ! kill -0 "${CLIENT[$1]}" 2>/dev/null; }
ends_with() { within 5 ended "$1" && has "$1" "$2"; }
listens() { [ "$(status "$1/livez")" = 200 ]; }
others() { signal "$1" 1; signal "$1" 2; }

for i in 1 2 3; do start "$i"; done
wait_ready
has_level() { [ "$(get "$a/cluster" | jq .level)" -ge 2 ]; }
within 15 has_level
get -o /dev/null -X PUT "$a/kv/secret/db" -d hunter2

# Pages of other sites.
get -o /dev/null -X POST "$a/leases?ttl=60s&id=web"
get -o /dev/null -X PUT "$a/participants/b?ttl=60s"
get -o /dev/null "$a/messages/b" -d ping
same "another site holds no lease" origin_denied "$(code -H 'Origin: https://other.example' "$a/leases/web/hold?on_disconnect=revoke")"
same "and empties no inbox, even without Origin" origin_denied "$(code -H 'Sec-Fetch-Site: cross-site' "$a/inbox/b?ack=auto")"
same "the lease and the message are still there" "200 1" "$(status "$a/leases/web") $(get "$a/inbox/b?ack=auto&wait=5s" | grep -c ping)"

# A restart without a quorum, before there are users.
get -o /dev/null -X PUT "$c/kv/later" -d 1
end TERM 3
others STOP
start 3
within 10 listens "$c"
same "without users a restarted node serves stale reads without a quorum" hunter2 "$(get "$c/kv/secret/db?consistency=stale")"
others CONT
wait_ready
end KILL 3

# Authentication is enabled while requests are open, and while node 3 is down.
root=$(get -X POST "$a/auth/bootstrap" | jq -r .token)
R=(-H "Authorization: Bearer $root")
get -o /dev/null "${R[@]}" -X PUT "$a/auth/roles/app" --json '{"grants":[{"resource":"kv:app/*","actions":["watch"]},{"resource":"kv:big/*","actions":["read"]},{"resource":"tasks","actions":["watch"]}]}'
get -o /dev/null "${R[@]}" -X PUT "$a/auth/users/zoe" --json '{"roles":["app"]}'
token=$(get "${R[@]}" "$a/auth/tokens" --json '{"user":"zoe"}')
Z=(-H "Authorization: Bearer $(jq -r .token <<<"$token")")
revision=$(get -X PUT "$a/kv/secret/db" -d hunter2 | jq .revision)
get -o /dev/null -X POST "$a/locks/taken/acquire?ttl=60s"
open_request poll "$a/kv/secret/db?wait=1m&after=$revision"
open_request events "$a/events?wait=1m"
open_request inbox "$a/inbox/b/stream"
open_request inbox-poll "$a/inbox/b?wait=1m"
open_request transitions "$a/transitions?wait=1m"
open_request lock-wait -X POST "$a/locks/taken/acquire?ttl=60s&wait=1m"
open_request receive -X POST "$a/queues/q/receive?wait=1m"
open_request lock-watch "$a/locks/taken/watch"
open_request watch "$a/watch?prefix=secret/&snapshot"
open_request hold -X POST "$a/locks/anonymous/acquire?hold&ttl=60s"
open_request wide-watch "${Z[@]}" "$a/watch?prefix=&snapshot"
open_request own-watch "${Z[@]}" "$a/watch?prefix=app/&snapshot"
open_request own-tasks "${Z[@]}" "$a/tasks/watch"
open_request own-hold "${R[@]}" -X POST "$a/locks/own/acquire?hold&ttl=60s"
begun() { has watch hunter2 && has hold token && has own-hold token && has own-watch snapshot_end && has wide-watch snapshot_end; }
within 10 begun
get -o /dev/null "${R[@]}" -X PUT "$a/auth?enabled=true"
get -o /dev/null "${R[@]}" -X PUT "$a/kv/secret/db" -d hunter3
for name in poll events inbox inbox-poll transitions lock-wait receive lock-watch watch hold; do
    check "an anonymous $name ends" ends_with "$name" unauthenticated
done
check "a watch of more than its token may see ends" ends_with wide-watch permission_denied
check "none has seen the next write" eval "lacks poll hunter3 && lacks watch hunter3 && lacks wide-watch hunter3"
get -o /dev/null "${R[@]}" -X PUT "$a/kv/app/x" -d visible
check "a watch with a sufficient token continues" within 5 has own-watch visible
get -o /dev/null "${R[@]}" "$a/tasks" --json '{"kind":"later-task"}'
check "and such a stream of tasks" within 5 has own-tasks '"cause":"added"'
same "and so does such a hold" true "$(get "${R[@]}" "$a/locks/own" | jq .held)"

# Asks node 3 anonymously while it starts and cannot reach the others.
race() {
    local name
    others STOP
    start 3
    within 10 listens "$c"
    open_request read "$c/kv/secret/db"
    open_request stale "$c/kv/secret/db?consistency=stale"
    open_request hasty "$c/kv/secret/db?consistency=stale&timeout=1ms"
    open_request watch "$c/watch?prefix=secret/&snapshot&consistency=stale"
    open_request backup "$c/snapshots/latest"
    open_request events "$c/events?wait=1m"
    open_request log "$c/raft/log"
    sleep 0.2
    others CONT
    for name in read stale hasty watch backup events log; do
        check "$1 rejects an anonymous $name" ends_with "$name" '"code":"\(unauthenticated\|no_leader\|no_quorum\)"'
    done
    wait_ready
    same "and serves users" hunter3 "$(get "${R[@]}" "$c/kv/secret/db")"
}
race "a node that was down meanwhile"
end KILL 3
rm -rf "$WORK/n3"
race "an emptied node"

# Load balancers and challenges.
balanced() { [ "$(for i in 1 2 3; do status -I "$(url "$i")/leader"; echo; done | sort | xargs)" = "200 503 503" ]; }
check "HEAD /leader needs no token" within 10 balanced
same "GET /leader does" 401 "$(status "$b/leader")"
same "each challenge has its own header" 'Bearer realm="parley"|Basic realm="parley"' \
    "$(curl -si -m 10 "$a/kv/a" | tr -d '\r' | sed -n 's/^WWW-Authenticate: //p' | paste -sd '|')"

# Bodies.
same "a stranger's transaction is not parsed" unauthenticated "$(code "$a/txn" -d '{')"
same "a user's is" bad_json "$(code "${R[@]}" "$a/txn" -d '{')"
awk -v count="$IMPORT_LINES" 'BEGIN { for (n = 0; n < count; n++) printf "{\"key\":\"k%07d\",\"value\":\"v\"}\n", n }' >"$WORK/lines"
unfinished() { head -c 200000 "$WORK/lines" | status -H 'Content-Length: 1000000' -H 'Expect:' --data-binary @- "$@" "$a/kv"; }
same "a stranger's large body is rejected before it is complete" "401 401" "$(unfinished) $(unfinished -H 'Authorization: Bearer parley-ab-cd')"
open_request import "${R[@]}" --data-binary "@$WORK/lines" "$a/kv?timeout=60s"
until ended import; do get -m 20 -o /dev/null -w '%{time_total}\n' "$a/livez"; sleep 0.05; done >"$WORK/times"
same "a large import is applied" "$IMPORT_LINES" "$(tail -1 "$WORK/import" | jq .applied)"
longest=$(sort -n "$WORK/times" | tail -1)
check "and does not stall the node (${longest:=0} s)" awk -v s="$longest" 'BEGIN { exit !(s < 0.5) }'

# A listing that is being sent loses its permission.
head -c 1000000 /dev/zero | tr '\0' x >"$WORK/value"
get -o /dev/null "${R[@]}" -X PUT "$a/kv/big/[1-24]" --data-binary "@$WORK/value" >/dev/null
open_request listing "${Z[@]}" --limit-rate 4M -H 'Accept: application/x-ndjson' "$a/kv?prefix=big/"
within 10 has listing big/1
get -o /dev/null "${R[@]}" -X PUT "$a/auth/roles/app" --json '{"grants":[{"resource":"kv:app/*","actions":["watch"]}]}'
STATUS=0; wait "${CLIENT[listing]}" || STATUS=$?
check "a listing is cut short when its keys may no longer be read" eval "[ $STATUS != 0 ] && lacks listing big/9"

# A restart without a quorum, after a token was revoked.
get -o /dev/null "${R[@]}" "$c/kv/app/x"
end TERM 3
get -o /dev/null "${R[@]}" -X DELETE "$a/auth/tokens/$(jq -r .id <<<"$token")"
check "a watch from before authentication ends with its token" ends_with own-watch unauthenticated
others STOP
start 3
within 10 listens "$c"
same "with users a restarted node serves no data without a quorum" 503 "$(status "${Z[@]}" "$c/kv/app/x?consistency=stale&timeout=300ms")"
same "but its status" "200 200" "$(status "${R[@]}" "$c/cluster") $(status "${R[@]}" "$c/raft")"
check "and a backup for its recovery token" "$PARLEY_BIN" backup --stale --endpoints "$c" --token-file "$WORK/n3/recovery-token" "$WORK/last.parley"
