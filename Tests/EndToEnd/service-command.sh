#!/usr/bin/env bash
# `parley service`: its subcommands, and the life of a command that it keeps registered.
# shellcheck source=dns-lib.sh
source "$(dirname "$0")/dns-lib.sh"
NODES=1
PARLEY_ENDPOINTS=$(endpoints)
start_dns 1
wait_ready
statuses() { parley service show "$@" | jq -c '[.instances[].status]'; }
exit_code() { "$@" >/dev/null 2>&1 && echo 0 || echo $?; }
register=("$PARLEY_BIN" service register web --address 10.0.0.7 --port 80)
supervise() { # supervise TTL SCRIPT
    "${register[@]}" --ttl "$1" -- bash -c "$2" </dev/null >"$WORK/output" 2>>"$WORK/errors" &
    PID[7]=$!
    within 30 test -s "$WORK/output"
}

within 30 quietly service register db --id a/1 --address 10.0.0.9 --tag x --tag y --meta k=a=b --weight 3 --ttl 1h
same "the options describe the instance" '["a/1",["x","y"],{"k":"a=b"},3,3600000]' \
    "$(parley service show db --tag y --tag x | jq -c '.instances[] | [.id, .tags, .meta, .weights.passing, .checks[].ttl_ms]')"
check "the list is a table" grep -qE '^db +1 +0 +0 +x,y' <(parley service list --table)
check "so are the instances" grep -qE '^a/1 +10.0.0.9 +0 +passing' <(parley service show db --table)
check "DNS has the address over UDP and TCP" python3 "$(dirname "$0")/dns_clients.py" "$(dns_port 1)" lookup

timeout 60 "$PARLEY_BIN" service watch db --max 2 >"$WORK/watch" &
within 30 test -s "$WORK/watch"
quietly service heartbeat db a/1 --status warn --note slow
wait $!
same "a watch prints each state" '["passing","warning","slow"]' \
    "$(jq -sc '[.[].instances[].status, .[1].instances[].checks[].output]' "$WORK/watch")"
check "the table shows the output that explains the status" grep -qE 'warning .* slow$' <(parley service show db --table)
quietly service maintenance db a/1
check "and maintenance without a reason" grep -qE 'critical .* yes +-$' <(parley service show db --table)
quietly service maintenance db a/1 --end
quietly service maintenance db a/1 --reason upgrade
same "an instance in maintenance is not healthy" '["critical"] []' "$(statuses db) $(statuses db --healthy)"
quietly service maintenance db a/1 --end
same "until the maintenance ends" '["warning"]' "$(statuses db --healthy)"
quietly service deregister db a/1
same "a missing instance is exit code 3" 3 "$(exit_code parley service heartbeat db a/1)"

same "a command knows its instance" web,10.0.0.7:80 "$("${register[@]}" -- printenv PARLEY_SERVICE PARLEY_INSTANCE | paste -sd,)"
same "its exit code is passed on, and the instance removed" "7 []" "$(exit_code "${register[@]}" -- sh -c 'exit 7') $(statuses web)"
same "also if it does not exist" "127 []" "$(exit_code "${register[@]}" -- "$WORK/missing") $(statuses web)"
"${register[@]}" -- "${register[@]}" --ttl 1h >/dev/null
same "but not after another process has registered it" '["passing"]' "$(statuses web)"
quietly service deregister web 10.0.0.7:80
check "an invalid name is explained" fails_with "DNS label" parley service register a..b --address 10.0.0.7 -- touch "$WORK/ran"
check "and the command does not run" test ! -e "$WORK/ran"
check "invalid metadata is explained" fails_with "name=value" "${register[@]}" --meta k
check "so is an option without effect" fails_with "needs --http" "${register[@]}" --interval 1s

supervise 1h "trap 'curl -s $(url 1)/services/web; exit 9' TERM; echo; sleep 600 & wait"
end TERM 7
same "SIGTERM reaches the command after the deregistration" "9 []" "$STATUS $(jq -c .instances "$WORK/output")"

rm "$WORK/output"
supervise 1s 'echo $$; exec sleep 600'
is_running() { grep -qs '^State:.[RSD]' "/proc/$(<"$WORK/output")/status" && echo yes || echo no; }
end KILL 1
check "an outage is reported" within 30 grep -q "connection lost" "$WORK/errors"
start_dns 1
wait_ready
quietly service deregister web 10.0.0.7:80
becomes "a removed instance is registered again" '["passing"]' statuses web
same "the command outlives both" yes "$(is_running)"
end KILL 7
becomes "after SIGKILL the instance fails" '["critical"]' statuses web
becomes "and the command ends" no is_running
