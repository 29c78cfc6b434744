#!/usr/bin/env bash
# The Python library, task retries and time zones on a node that joins a restored cluster with TLS and authentication.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=clients/python/install.sh
source "$(dirname "$0")/clients/python/install.sh"
install_wheel
NODES=1
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
parley() { "$PARLEY_BIN" "$@"; }
parley certs certs --node n1=127.0.0.1 --node n2=127.0.0.1 >/dev/null
export CURL_CA_BUNDLE=$WORK/certs/ca.crt PARLEY_CA=$WORK/certs/ca.crt PARLEY_ENDPOINTS PARLEY_AUTH_TOKEN
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
up() {
    start "$1" --tls-cert "certs/n$1.crt" --tls-key "certs/n$1.key" --tls-ca certs/ca.crt "${@:2}"
    within 60 is_ready "$1"
    PARLEY_ENDPOINTS=$(url "$1")
}
api() { get -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$PARLEY_ENDPOINTS$1"; }

up 1
PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
id=$(parley task add square 12 | jq -r .id)
{
    parley auth enable
    parley task fail "$id" --final --token "$(parley task claim | jq .token)"
    parley schedule set s '0 12 1 7 *' k --time-zone Asia/Kolkata
    parley backup all.parley
    end KILL 1
    rm -r n1
    parley restore all.parley --name n1 --data-dir n1 --cluster "$(cluster)" --cluster-name second
} >/dev/null
up 1 --cluster-name second
up 2 --cluster-name second --join "$(url 1)"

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
