#!/usr/bin/env bash
# The Python library, task retries and time zones on a node that joins a restored cluster with TLS and authentication.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=clients/python/install.sh
source "$(dirname "$0")/clients/python/install.sh"
install_wheel
# shellcheck source=restored-lib.sh
source "$root/Tests/EndToEnd/restored-lib.sh"

start_original
id=$(parley task add square 12 | jq -r .id)
parley task fail "$id" --final --token "$(parley task claim | jq .token)" >/dev/null
parley schedule set s '0 12 1 7 *' k --time-zone Asia/Kolkata >/dev/null
restore_and_join

same "a schedule keeps its zone" "Asia/Kolkata 07-01T06:30" "$(api /schedules/s | jq -r '"\(.time_zone) \(.next[5:16])"')"
check "the failed task is counted" grep -qxF 'parley_kind_tasks{kind="square",state="failed"} 1' <(api /metrics/work)
same "and can be retried" ready "$(parley task retry "$id" | jq -r .state)"
wheel/bin/python worker.py w >/dev/null &
PID[worker]=$!
same "the example worker completes it" 144 "$(api "/tasks/$id?wait=9s" | jq -r .result)"
same "a fenced transaction works" $'hello\nTrue' "$(wheel/bin/python first.py)"
same "and so does one that only reads" hello "$(wheel/bin/python -c '
import parley
with parley.Client() as client:
    print(client.transaction(then=[parley.txn.get("greeting")]).results[0].text)')"
