#!/usr/bin/env bash
# What `parley lock`, `worker` and `lease hold` start ends with them, also when they are killed with -9; and two
# processes never work under one name.
. "$(dirname "$0")/lib.sh"
export PARLEY_ENDPOINTS; PARLEY_ENDPOINTS=$(endpoints)
start_all
wait_ready
cd "$WORK"

soon() { local _; for _ in $(seq 200); do "$@" && return; sleep 0.05; done; return 1; }
code() { local got=0; "$@" >/dev/null 2>told </dev/null || got=$?; echo "$got"; }
gone() { ! grep -qs '^State:	[^Z]' "/proc/$1/status"; }
all_gone() { local file; for file in "$@"; do gone "$(cat "$file")" || return 1; done; }
written() { local file; for file in "$@"; do [ -s "$file" ] || return 1; done; }

# A command, a child that has left its group, and one that has cleared its environment besides.
cat >family <<'EOF'
echo $$ >"$1.first"
setsid sh -c 'echo $$ >"$0.second"; sleep 60; :' "$1" &
setsid env -i sh -c 'echo $$ >"$0.third"; trap "" TERM; while :; do sleep 0.1; done' "$1" &
while :; do sleep 0.1; done
EOF
family() { echo "$1.first" "$1.second" "$1.third"; }
"$PARLEY_BIN" lock a -- sh family lock & HOLDER=$!
check "a command and what it started run" soon written $(family lock)
kill -9 "$HOLDER"; wait "$HOLDER" 2>/dev/null || true
check "they end when the program that holds the lock is killed" soon all_gone $(family lock)
"$PARLEY_BIN" task add family >/dev/null
"$PARLEY_BIN" worker --kinds family -- sh family worker & HOLDER=$!
soon written $(family worker)
kill -9 "$HOLDER"; wait "$HOLDER" 2>/dev/null || true
check "so do those of a worker" soon all_gone $(family worker)
"$PARLEY_BIN" lock b -- sh family stopped & HOLDER=$!
soon written $(family stopped)
kill -TERM "$HOLDER"; wait "$HOLDER" 2>/dev/null || true
check "and those of a lock whose holder is asked to end, before it is free" all_gone $(family stopped)
"$PARLEY_BIN" lock b -- sh -c 'sleep 5 >/dev/null 2>&1 & echo $! >daemon'
check "and what a command leaves in the background when it is done" all_gone daemon
"$PARLEY_BIN" lock b -- sh -c 'env -u PARLEY_RUN setsid sleep 5 >/dev/null 2>&1 & echo $! >daemon; sleep 0.5'
check "unless it has detached itself" kill -0 "$(cat daemon)"

# A service that is registered for as long as it runs.
same "a service is registered while it runs" "10.0.0.7:80" \
    "$("$PARLEY_BIN" lease hold --ttl 5s --put web/a=10.0.0.7:80 -- "$PARLEY_BIN" get web/a)"
same "and not any more" 3 "$(code "$PARLEY_BIN" get web/a)"
same "its exit code is passed on" 7 "$(code "$PARLEY_BIN" lease hold --ttl 5s --put web/a=1 -- sh -c 'exit 7')"
"$PARLEY_BIN" lease hold --ttl 4s --put web/a=1 -- sh family service & HOLDER=$!
soon written $(family service)
same "another process can't have its key" 75 "$(code "$PARLEY_BIN" lease hold --ttl 4s --put web/a=2 -- true)"
check "and is told why" grep -q 'another process has the name web/a' told
kill -9 "$HOLDER"; wait "$HOLDER" 2>/dev/null || true
same "after a crash the next one has it" 2 "$("$PARLEY_BIN" lease hold --ttl 4s --put web/a=2 -- "$PARLEY_BIN" get web/a 2>/dev/null)"
check "and the first service has ended" all_gone $(family service)

# One worker under a name.
"$PARLEY_BIN" worker --name w --kinds none --ttl 4s -- true & HOLDER=$!
known() { [ "$("$PARLEY_BIN" worker list --json | jq '[.items[] | select(.worker == "w")] | length')" = "$1" ]; }
soon known 1
same "a second worker under a name that is taken" 75 "$(code "$PARLEY_BIN" worker --name w --kinds none --idle 0 -- true)"
check "is told why" grep -q 'another process has the name w' told
check "and the first one works on" kill -0 "$HOLDER"
kill -9 "$HOLDER"; wait "$HOLDER" 2>/dev/null || true
same "after a crash the next one has the name" 0 "$(code "$PARLEY_BIN" worker --name w --kinds none --idle 0 -- true)"
