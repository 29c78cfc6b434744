#!/usr/bin/env bash
# A leader whose heartbeats pass must hand over if its port is blocked, or if its large packets are lost: in `default` and
# in a namespace, once, and with a line in its log.
# shellcheck source=Tests/EndToEnd/regressions/namespace.sh
source "$(dirname "$0")/namespace.sh"
value=$(head -c 4000 /dev/zero | tr '\0' x)

# Each node runs in a group of its own, by which the firewall knows its outgoing packets.
start_in_group() {
    setpriv --regid "$((4000 + $1))" --clear-groups "$PARLEY_BIN" serve --name "n$1" --data-dir "$WORK/n$1" \
        --listen "127.0.0.1:$((PORT + $1 - 1))" --cluster "$(cluster)" </dev/null >>"$WORK/n$1.log" 2>&1 &
    # shellcheck disable=SC2034 # lib.sh ends these processes
    PID[$1]=$!
}
leader_field() { get -m 2 "$(url "$client")$1/leader" | jq -r ".$2"; } # leader_field PATH FIELD
write() { get -m 1 -o /dev/null -X PUT "$(url "$client")$1/kv/key" -d "$value" 2>/dev/null; }
both_write() { local code=0; write "" || code=1; write /ns/a || code=1; return "$code"; }
has_moved() { both_write && [ "$(leader_field "" name)" != "n$victim" ] && [ "$(leader_field /ns/a name)" != "n$victim" ]; }
leads_both() {
    local path
    for path in "" /ns/a; do
        get -o /dev/null -X POST "$(url "$client")$path/leader/transfer?to=n$victim" || return 1
    done
}
terms() { echo "$(leader_field "" term) $(leader_field /ns/a term)"; }

for fault in "blocked port" "large packets from it" "large packets to it"; do
    rm -rf "$WORK"/n?  "$WORK"/n?.log
    for i in $NODES; do start_in_group "$i"; done
    wait_ready
    victim=1 client=2
    within 30 get -o /dev/null -X PUT "$(url 1)/ns/a"
    within 30 both_write
    # The nodes balance their leaders once after the start.
    sleep 5
    within 20 leads_both
    within 10 both_write
    case $fault in
    "blocked port") rule="tcp dport $PORT" ;;
    "large packets from it") rule="meta skgid 4001 meta length > 1500" ;;
    "large packets to it") rule="tcp dport $PORT meta length > 1500" ;;
    esac
    # The mark drops a packet on arrival, where its sender does not notice.
    nft "add table ip fault; add chain ip fault out { type filter hook output priority 0; }; add rule ip fault out $rule meta mark set 1
        add chain ip fault in { type filter hook input priority 0; }; add rule ip fault in meta mark 1 drop"
    began=$SECONDS
    check "$fault: both groups get another leader" within 30 has_moved
    say "that took $((SECONDS - began)) s"
    sleep 2
    before=$(terms) failures=0
    for _ in $(seq 40); do both_write || failures=$((failures + 1)); sleep 0.3; done
    same "$fault: writes succeed from then on" 0 "$failures"
    same "$fault: and the leaders stay" "$before" "$(terms)"
    check "$fault: a node logs the cause" grep -q 'check firewalls, proxies and the MTU' "$WORK"/n?.log
    nft delete table ip fault
    end_all
done
