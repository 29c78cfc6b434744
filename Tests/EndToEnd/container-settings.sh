#!/usr/bin/env bash
# What a container needs of the program, without an engine: output into pipes, and ports that are published elsewhere.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"

for i in $NODES; do start "$i" --advertise "$(url $((i + 10)))"; done
wait_ready
knows_advertised_urls() { [ "$(get "$(url 1)/members" | jq '[.items[] | select(.url != .peer_url)] | length')" = 3 ]; }
check "the nodes advertise closed ports" within 30 knows_advertised_urls
check "status reaches them at their peer URLs" omits 'no response' "$PARLEY_BIN" status --endpoints "$(url 1)"
end KILL 3
check "and still reports a dead node" exits_with 1 "$PARLEY_BIN" status --endpoints "$(url 1)"
rows() { { "$PARLEY_BIN" status --endpoints "$1" || true; } | awk '$1 ~ /^(n[0-9]|\?)$/ && /http/ { print $1 }' | xargs; }
same "once" "n1 n2 n3" "$(rows "$(endpoints)")"
start 3 --advertise "$(url 1)"
shares_address() { [ "$(get "$(url 1)/members" | jq -r '.items[2].url')" = "$(url 1)" ]; }
within 30 shares_address
same "a member that advertises another's address has its own row" "n1 n2 n3" "$(rows "$(url 1)")"
end KILL 3
same "also when it is dead" "n1 n2 n3" "$(rows "$(url 1)")"
check "which fails the command" exits_with 1 "$PARLEY_BIN" status --endpoints "$(url 1)"
end_all

serve=("$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/single")
mkfifo "$WORK/pipe"
exec 3<>"$WORK/pipe"
for target in /dev/stdout -; do
    "${serve[@]}" --audit-log "$target" >&3 2>>"$WORK/n1.log" &
    PID[1]=$!
    wait_ready
    signal HUP 1
    get -o /dev/null -X PUT "$(url 1)/kv/audited" -d v
    same "--audit-log $target writes to a pipe" audited "$(timeout 20 head -n 1 <&3 | jq -r .name)"
    [ "$target" = - ] || end TERM 1
done
check "a full pipe blocks no request" many 100 "$(url 1)/kv/$(printf '%04000d' 0)" -X PUT -d v
end TERM 1
same "nor the shutdown" 0 "$STATUS"
unflushed=$(sed -n 's/.*records lost: \([0-9]*\).*/\1/p' "$WORK/n1.log")
same "each record is whole, or counted in the log" $((100 - unflushed)) \
    "$(dd iflag=nonblock bs=1M count=1 status=none <&3 | jq -s length)"
check "any other pipe is refused by name" grep -q 'must be a regular file' <(timeout 20 "${serve[@]}" --audit-log "$WORK/pipe" 2>&1)

for flag in '' --all-interfaces; do
    "$PARLEY_BIN" dev --nodes 1 --port "$PORT" --data-dir "$WORK/dev" $flag >>"$WORK/n1.log" 2>&1 &
    PID[1]=$!
    wait_ready
    statuses+=("$(status "http://127.0.0.2:$PORT/readyz")")
    end TERM 1
done
same "parley dev accepts other addresses only on request" "000 200" "${statuses[*]}"
