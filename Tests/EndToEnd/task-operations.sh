#!/usr/bin/env bash
# Retries, counts, time zones and metrics: on nodes without tzdata, and with authentication.
. "$(dirname "$0")/lib.sh"
P=$(url 1)
parley() { "$PARLEY_BIN" "$@" --endpoints "$P"; }
code() { curl -s -m 15 "$@" | jq -r .code; }
holds() { get "$1" | jq -e "$2" >/dev/null; }
yearly() { jq -nc --arg zone "$1" '{cron: "0 12 1 7 *", time_zone: $zone, task: {kind: "k"}}'; }

start 1
TZDIR=$WORK start 2
start 3
wait_ready
id=$(parley task add mail 1 | jq -r .id)
dependent=$(parley task add 'a"b\c' --after "$id" | jq -r .id)
parley task fail "$id" --final --token "$(parley task claim | jq .token)" >/dev/null
same "UTC needs no tzdata" 201 "$(status -X PUT "$(url 2)/schedules/s" --json "$(yearly UTC)")"
end TERM 3
TZDIR=$WORK start 3
wait_ready

same "a restarted node has the counts" '[1,1]' "$(get "$(url 3)/tasks/counts" | jq -c '[.items[].failed]')"
cursor=$(parley task counts --limit 1 | jq -r .next)
same "counts are paged" mail "$(get "$P/tasks/counts?cursor=$cursor" | jq -r '.items[].kind')"
same "a dependency is retried first" task_not_retryable "$(code -X POST "$P/tasks/$dependent/retry")"
same "a retried task is ready" ready "$(parley task retry "$id" | jq -r .state)"
for attempt in first repeated; do
    same "its dependent waits, in the $attempt request" waiting \
        "$(get -X POST -H 'Idempotency-Key: r' "$P/tasks/$dependent/retry" | jq -r .state)"
done

parley schedule set s '0 12 1 7 *' k --time-zone Asia/Kolkata >/dev/null
same "a node without tzdata computes the same time" "Asia/Kolkata 07-01T06:30" \
    "$(get "$(url 2)/schedules/s" | jq -r '"\(.time_zone) \(.next[5:16])"')"
for zone in Mars/Olympus Europe Europe/../UTC localtime ''; do
    same "the zone '$zone' is rejected" invalid "$(code -X PUT "$P/schedules/s" --json "$(yearly "$zone")")"
done

slow=$(parley task add slow --backoff 1h | jq -r .id)
same "a backoff delays the retry" 3600000 \
    "$(parley task fail "$slow" --token "$(parley task claim --kinds slow | jq .token)" | jq .retry_after_ms)"
same "tasks are cancelled by kind" "cancelled 1 task" "$(parley task cancel --kind slow)"
parley task retry "$slow" >/dev/null
"$PARLEY_BIN" worker --endpoints "$P" --kinds slow --max 1 --final-exit-code 1 -- false
same "a final exit code ends the retries" failed "$(parley task show "$slow" | jq -r .state)"
parley task retry "$slow" >/dev/null
same "and tasks are cancelled by state" "cancelled 1 task" "$(parley task cancel --kind slow --state ready)"

for queue in mail private; do get -o /dev/null "$P/queues/$queue" -d x; done
get "$(url 2)/metrics/work" >"$WORK/metrics"
check "metrics have escaped kinds" grep -qxF 'parley_kind_tasks{kind="a\"b\\c",state="waiting"} 1' "$WORK/metrics"
check "and queues" grep -qxF 'parley_queue_depth{queue="private",state="ready"} 1' "$WORK/metrics"
check "the history has samples" within 30 holds "$P/metrics/history" '.series.memory_bytes[0] > 1e6'
check "the doctor lists each node's term" within 30 holds "$P/doctor" \
    '[.nodes[] | select(.term > 0).name] == ["n1", "n2", "n3"]'

root="Authorization: Bearer $(get -X POST "$P/auth/bootstrap" | jq -r .token)"
get -o /dev/null -H "$root" -X PUT "$P/auth/roles/mail" \
    --json "$(jq -n '{grants: [{resource: ("tasks:mail", "queues:mail"), actions: ["read"]}]}')"
get -o /dev/null -H "$root" -X PUT "$P/auth/users/mail" --json '{"roles":["mail"]}'
user="Authorization: Bearer $(get -H "$root" "$P/auth/tokens" --json '{"user":"mail"}' | jq -r .token)"
get -o /dev/null -H "$root" -X PUT "$P/auth?enabled=true"
same "the work metrics need a token" 401 "$(status "$P/metrics/work")"
same "and name only what it may read" "kind=mail queue=mail" \
    "$(get -H "$user" "$P/metrics/work" | grep -oE '(kind|queue)="[^"]*"' | sort -u | xargs)"
same "as do the counts" mail "$(get -H "$user" "$P/tasks/counts" | jq -r '.items[].kind')"
same "a reader cannot retry" 403 "$(status -H "$user" -X POST "$P/tasks/$id/retry")"
same "nor cancel in bulk" 403 "$(status -H "$user" -X POST "$P/tasks/cancel?kind=mail")"
same "nor retry in bulk" 403 "$(status -H "$user" -X POST "$P/tasks/retry?kind=mail")"
export PARLEY_AUTH_TOKEN=${root##* }
parley task fail "$id" --final --token "$(parley task claim --kinds mail | jq .token)" >/dev/null
same "a bulk retry includes the dependents" "retried 2 tasks" "$(parley task retry --since 1h)"
same "a schedule is paused" true "$(parley schedule pause s | jq .paused)"
same "and triggered" ready "$(parley schedule trigger s | jq -r .state)"
