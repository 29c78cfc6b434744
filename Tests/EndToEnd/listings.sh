#!/usr/bin/env bash
# A listing command prints all pages, or says that more exist.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
P=$(url 1)
parley() { "$PARLEY_BIN" "$@" --endpoints "$P"; }
count() { parley "$@" | jq '.items | length'; }
warns() { parley "$@" 2>&1 >/dev/null | grep -q warning; }
is_quiet() { [ -z "$(parley "$@" 2>&1 >/dev/null)" ]; }

start 1
wait_ready
jq -nc '{tasks: [range(1000) | {kind: "mail"}]}' >"$WORK/batch"
for _ in $(seq 11); do parley task batch "$WORK/batch" >/dev/null; done
id=$(parley task add invoice | jq -r .id)
same "a task behind empty pages is listed" "$id" "$(parley task list --kind invoice | jq -r '.items[].id')"
same "also with a limit" "$id" "$(parley task list --kind invoice --limit 1 | jq -r '.items[].id')"
same "all pages are one object" 11001 "$(count task list --json)"
check "which a table counts" grep -q '^11001 tasks' <(parley task list --table)
same "a limit may exceed a page" 1500 "$(count task list --limit 1500 2>/dev/null)"
check "a limit is reported" warns task list --limit 5
check "also by a table" grep -q 'next page' <(parley task list --limit 5 --table)

get -o /dev/null -X POST "$P/locks/l[1-120]/acquire?ttl=1m" >/dev/null
get -o /dev/null "$P/queues/q[1-120]" -d m >/dev/null
many 120 "$P/kv/a" -X PUT -d v
many 11 "$P/queues/q1" -d m
same "locks, queues and a key's history are complete" "120 120 120" "$(count lock show) $(count queue show) $(count history a)"
get -o /dev/null -X POST "$P/locks/shared/acquire?mode=read&ttl=1m&owner=r[1-120]" >/dev/null
same "and so are a lock's readers" 120 "$(parley lock show shared | jq '.readers | length')"
parley put b v >/dev/null
check "a limit on keys is reported" warns list --limit 1
check "unless it hides nothing" is_quiet list --limit 2
check "so is the limit of a peek" warns queue peek q1
check "unless it hides nothing" is_quiet queue peek q1 --limit 12
check "and that of the audit log" warns audit
check "transitions continue across pages" test "$(parley transitions --algorithm task --json | jq -r .id | sort -u | wc -l)" = 1000
