#!/usr/bin/env bash
# Replicas compare their states: a checkpoint is edited, with valid checksums, on a leader, and on a follower while
# there is no majority to say which node is right.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"

alter() { # alter NODE: restarts the node with another value under the key "config"
    get -o /dev/null -X POST "$(url "$1")/snapshots"
    end TERM "$1"
    local files=("$WORK/n$1"/checkpoints/*)
    python3 "$(dirname "$0")/forge.py" "${files[-1]}" the-right-value the-wrong-value
    start "$1"
}
verify() { # verify NODE: prints the exit code; the output is in $WORK/verify
    local code=0
    "$PARLEY_BIN" verify --endpoints "$(url "$1")" >"$WORK/verify" 2>&1 || code=$?
    echo "$code"
}
verifies() { [ "$(verify "$1")" = 0 ]; }
printed() { grep -Eq "$1" "$WORK/verify"; }
metric() { get "$(url "$1")/metrics" | awk -v name="$2" '$1 == name { print $2 }'; }
has_metric() { [ "$(metric "$1" "$2" 2>/dev/null)" = "$3" ]; }
finds() { get "$(url "$1")/doctor" | jq -e --arg code "$2" --arg nodes "$3" \
    'any(.findings[]; .code == $code and (.nodes | join(" ")) == $nodes)' >/dev/null; }
rejected() { curl -s -m 5 -w '\n%{http_code}' "$@" | tr '\n' ' ' | grep -q 'out_of_service.*move its data directory aside.* 503$'; }
has_ended() { ! kill -0 "$1" 2>/dev/null; }
is_led_by_another() { local l; l=$(leader); [ -n "$l" ] && [ "$l" != "$1" ]; }
last_index() { get "$(url 1)/raft/log?limit=1000" | jq '[.. | .index? | numbers] | max'; }
position() { echo "$(last_index) $(get "$(url 1)/members" | jq .revision)"; }
compares_without_writing() {
    local before count
    before=$(position)
    count=$(metric 1 parley_state_comparisons_total)
    verifies 1 && [ "$(metric 1 parley_state_comparisons_total)" -gt "$count" ] && [ "$(position)" = "$before" ]
}
repair() { end TERM "$1"; mv "$WORK/n$1" "$WORK/aside$1"; start "$1"; wait_ready; }

# Two replicas that differ have no majority, so a diverged node can become the leader while n3 is down.
start_all
wait_ready
get -o /dev/null -X PUT "$(url 1)/kv/config" -d the-right-value
end TERM 3
alter 1
wait_ready
get -o /dev/null -X POST "$(url 2)/leader/transfer?to=n1"
same "the edited checkpoint has made the leader diverge" the-wrong-value "$(get "$(url 1)/kv/config")"
curl -sN -m 30 "$(url 1)/watch?key=config" >"$WORK/watch" & watch=$!
curl -sN -m 30 "$(url 1)/locks/a/watch" >/dev/null & stream=$!
curl -s -m 30 "$(url 1)/kv/absent?wait=30s&after=1" >"$WORK/poll" & poll=$!
start 3
check "the leader is taken out of service" within 15 has_metric 1 parley_out_of_service 1
check "and another node leads" within 5 is_led_by_another 1
for pid in "$watch" "$stream" "$poll"; do check "a waiting client is released" within 3 has_ended "$pid"; done
check "the watch is sent to another node" grep -q out_of_service "$WORK/watch"
check "the long poll gets the reason" grep -q out_of_service "$WORK/poll"
check "it rejects reads" rejected "$(url 1)/kv/config"
check "stale reads" rejected "$(url 1)/kv/config?consistency=stale"
check "writes" rejected -X PUT "$(url 1)/kv/other" -d x
check "watches" rejected "$(url 1)/watch?key=config"
check "and backups" rejected "$(url 1)/snapshots/latest"
same "it is not ready, but alive" "503 200" "$(status "$(url 1)/readyz") $(status "$(url 1)/livez")"
check "/health gives the reason" grep -q "n1 is out of service: its state diverged" <<<"$(curl -s "$(url 1)/health")"
shown=$("$PARLEY_BIN" status --endpoints "$(endpoints)")
check "status shows that it is out of service" grep -Eq '^n1 +[^ ]+ +out of service ' <<<"$shown"
check "and gives the reason" grep -q "^n1 is out of service: its state diverged" <<<"$shown"
same "the metric says that it diverged" 1 "$(metric 1 parley_state_diverged)"
check "the doctor finds it on the node" finds 1 node_diverged n1
check "and on the others" finds 2 node_diverged n1
same "clients fail over to the right value" the-right-value "$("$PARLEY_BIN" get config --endpoints "$(endpoints)")"
same "the others accept writes" 201 "$(status -X PUT "$(url 2)/kv/later" -d x)"
same "verify fails" 1 "$(verify 2)"
check "and names the node" printed '^n1 +[0-9]+ +[0-9a-f]{16} +out_of_service$'
same "leadership is not transferred to it" 409 "$(status -X POST "$(url "$(leader)")/leader/transfer?to=n1")"
end KILL 1
check "recover refuses its directory" grep -q "has diverged" <<<"$("$PARLEY_BIN" recover "$WORK/n1" 2>&1 || true)"
start 1
within 10 has_metric 1 parley_state_diverged 1
check "it stays out of service after a restart" rejected "$(url 1)/kv/config?consistency=stale"
check "and keeps its data" grep -rq the-wrong-value "$WORK/n1/checkpoints"
repair 1
same "with an empty data directory it gets the right value" the-right-value "$(get "$(url 1)/kv/config?consistency=stale")"
check "and verify succeeds" within 5 verifies 1
same "with one index and one digest for three members" "3 1" \
    "$(grep -c ' agrees$' "$WORK/verify") $(awk '/ agrees$/ { print $2, $3 }' "$WORK/verify" | sort -u | wc -l)"

# The repaired node publishes its new member key at about this time. A comparison that wrote would fail every attempt.
check "a comparison is counted, and changes neither the log nor the revision" within 5 compares_without_writing

end TERM 3
same "verify fails while a member is down" 5 "$(verify 1)"
check "and says so" printed 'n3: unreachable'
alter 2
check "two nodes that differ raise a finding, on an idle cluster" within 15 has_metric 1 parley_state_diverged 1
check "which names both" finds 1 replicas_diverged "n1 n2"
same "and neither is taken out" "200 200" "$(status "$(url 1)/kv/config") $(status "$(url 2)/kv/config")"
start 3
check "the third node decides" within 15 has_metric 2 parley_out_of_service 1
check "and the others are cleared" within 3 has_metric 1 parley_state_diverged 0

root="Authorization: Bearer $(get -X POST "$(url 1)/auth/bootstrap" | jq -r .token)"
get -o /dev/null -H "$root" -X PUT "$(url 1)/auth?enabled=true"
same "verification needs an administrator" "401 200" "$(status "$(url 1)/verify") $(status -H "$root" "$(url 1)/verify")"
