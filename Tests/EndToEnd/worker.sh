#!/usr/bin/env bash
# `parley worker -- COMMAND` on three real nodes: 100 tasks, each counted once, while the leader is killed and a
# worker is killed with -9; commands that fail, are stopped and give back; lists of tasks, and a schedule.
. "$(dirname "$0")/lib.sh"
export PARLEY_ENDPOINTS; PARLEY_ENDPOINTS=$(endpoints)
start_all
wait_ready
cd "$WORK"

code() { local got=0; "$@" >/dev/null 2>&1 </dev/null || got=$?; echo "$got"; }
soon() { local _; for _ in $(seq 300); do "$@" && return; sleep 0.05; done; return 1; }
add() { "$PARLEY_BIN" task add "$@" | jq -r .id; }
state() { "$PARLEY_BIN" task show "$1" | jq -r .state; }

# 100 tasks, two workers, one of which dies, and so does the leader.
jq -nc '{tasks: [range(100) | {kind: "count", payload: ., timeout_ms: 5000, max_attempts: 9}]}' |
    "$PARLEY_BIN" task batch - >many.json
same "a list of tasks" 100 "$(jq '.tasks | length' many.json)"
work='read -r n; sleep 0.1; echo "$((n * n))"'
"$PARLEY_BIN" worker --name a --kinds count --parallel 3 --ttl 4s -- sh -c "$work" 2>a.log & A=$!
"$PARLEY_BIN" worker --name b --kinds count --parallel 3 --ttl 4s -- sh -c "$work" 2>b.log & B=$!
done_count() { "$PARLEY_BIN" task list --state completed --kind count --limit 1000 | jq '.items | length'; }
some_done() { [ "$(done_count)" -gt 10 ]; }
all_done() { [ "$(done_count)" = 100 ]; }
soon some_done
kill -9 "$A"; wait "$A" 2>/dev/null || true
l=$(leader)
end KILL "$l"
check "100 tasks are done though the leader and a worker were killed" within 30 all_done
start "$l"
jq -r --arg at "$(url $((l % 3 + 1)))" '.tasks[] | "\($at)/tasks/\(.id)"' many.json | xargs curl -s | jq -r .result | xargs >got
same "each has its own result" "$(for ((n = 0; n < 100; n++)); do echo "$((n * n))"; done | xargs)" "$(cat got)"
kill -TERM "$B"; CODE=0; wait "$B" || CODE=$?
same "a worker ends on a signal" 143 "$CODE"
same "and is not known any more" 0 "$("$PARLEY_BIN" worker list | jq '[.items[] | select(.worker == "b")] | length')"

# What the command is told, and what becomes of its end.
id=$(add env '{"deep":[1.50]}' --max-attempts 2)
same "once, with the command's exit code" 0 "$(code "$PARLEY_BIN" worker --kinds env --once -- sh -c 'echo "$PARLEY_TASK_ID $PARLEY_TASK_KIND $PARLEY_TASK_ATTEMPT"; cat')"
same "it knows its task, and its payload as it was sent" "$id env 1 {\"deep\":[1.50]}" "$("$PARLEY_BIN" task wait "$id" | tr '\n' ' ')"
id=$(add bad --max-attempts 1)
same "a command that fails" 7 "$(code "$PARLEY_BIN" worker --kinds bad --once -- sh -c 'echo "no disk" >&2; exit 7')"
same "is a dead letter with the reason" "failed exited with 7 no disk" "$("$PARLEY_BIN" task show "$id" | jq -r '"\(.state) \(.reason)"' | xargs)"
same "waiting for it fails too" 1 "$(code "$PARLEY_BIN" task wait "$id")"
same "no task in time" 3 "$(code "$PARLEY_BIN" worker --kinds none --once --idle 0 -- true)"
id=$(add missing)
same "a command that is not there" 127 "$(code "$PARLEY_BIN" worker --kinds missing -- no-such-command)"
same "gives its task back" "ready 0" "$("$PARLEY_BIN" task show "$id" | jq -r '"\(.state) \(.attempts)"')"
id=$(add large --max-attempts 1)
code "$PARLEY_BIN" worker --kinds large --once -- sh -c 'head -c 3000000 /dev/zero | tr "\0" x; echo end' >/dev/null
same "an output that exceeds a result fails its task" failed "$(state "$id")"
id=$(add number '[25000000000000000001,1e999]')
"$PARLEY_BIN" worker --kinds number --once -- cat
same "large numbers arrive unchanged" '[25000000000000000001,1e999]' "$("$PARLEY_BIN" task wait "$id")"
id=$(add finish --max-attempts 1)
same "a worker is stopped during a task" 143 "$(code "$PARLEY_BIN" worker --kinds finish --grace 30s -- sh -c 'kill $PPID; sleep 0.5')"
same "which finishes within the grace period" completed "$(state "$id")"

# A claim that is lost stops the command; a worker that is stopped gives back.
id=$(add long --claim-time 1500ms)
"$PARLEY_BIN" worker --kinds long --once -- sh -c 'trap "echo stopped >stopped; exit 0" TERM; touch began; sleep 30 & wait' 2>told & W=$!
soon test -e began
sleep 2
same "a command outlives its claim's first time" claimed "$(state "$id")"
"$PARLEY_BIN" task cancel "$id" >/dev/null
CODE=0; wait "$W" || CODE=$?
same "a lost claim is told by the exit code" 76 "$CODE"
check "and stopped the command" test -e stopped
id=$(add back)
"$PARLEY_BIN" worker --kinds back --grace 300ms -- sh -c 'trap "" TERM; touch begun; sleep 30 & wait; wait' 2>told & W=$!
soon test -e begun
kill -INT "$W"; CODE=0; wait "$W" || CODE=$?
same "a signal stops a worker whose command does not listen" 130 "$CODE"
same "its task is given back" "ready 0" "$("$PARLEY_BIN" task show "$id" | jq -r '"\(.state) \(.attempts)"')"

# Tasks that come after each other.
"$PARLEY_BIN" task batch '{"tasks":[{"kind":"step","payload":3,"after":["two"]},{"kind":"step","payload":1,"name":"one"},{"kind":"step","payload":2,"name":"two","after":["one"]}]}' >/dev/null
"$PARLEY_BIN" worker --kinds step --max 3 --parallel 3 -- sh -c 'cat >>order; echo >>order'
same "a list runs in the order of its after" "1 2 3" "$(xargs <order)"
same "a circle is refused" '["a","b"]' "$(curl -s "$(url 1)/tasks" --json '{"tasks":[{"kind":"k","name":"a","after":["b"]},{"kind":"k","name":"b","after":["a"]}]}' | jq -c .circle)"

# Schedules. When they fire is tried with a clock that is set, in the unit tests.
same "a schedule" "* * * * *" "$("$PARLEY_BIN" schedule set tick '* * * * *' tick '{"a":1}' --skip-overlap | jq -r .cron)"
next=$(date -d "$("$PARLEY_BIN" schedule show tick | jq -r .next)" +%s)
check "is due within a minute" test "$next" -gt "$(($(date +%s) - 1))" -a "$next" -le "$(($(date +%s) + 60))"
same "one that never fires" never_fires "$(curl -s -X PUT "$(url 2)/schedules/s" --json '{"cron":"0 0 30 2 *","task":{"kind":"k"}}' | jq -r .code)"

trace=00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
id=$(get "$(url 1)/tasks" -H "traceparent: $trace" --json '{"kind":"traced"}' | jq -r .id)
"$PARLEY_BIN" worker --kinds traced --once -- printenv TRACEPARENT
same "a command gets its task's trace" "$trace" "$("$PARLEY_BIN" task wait "$id")"
id=$(TRACEPARENT=$trace "$PARLEY_BIN" task add traced | jq -r .id)
"$PARLEY_BIN" worker --kinds traced --once -- printenv TRACEPARENT
same "task add passes TRACEPARENT on" "$trace" "$("$PARLEY_BIN" task wait "$id")"
TRACEPARENT=$trace "$PARLEY_BIN" queue send traced hello >/dev/null
check "and so does queue send" says "$trace" get -i -X POST "$(url 1)/queues/traced/receive"
