#!/usr/bin/env bash
# One voter's log is damaged while a second voter lags, and the only intact voter returns last. No acknowledged write
# may be lost.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"

newest_segment() { find "$WORK/n$1/log" -name '*.log' | sort | tail -n 1; }
last_write() { grep -abo "$2" "$(newest_segment "$1")" | tail -n 1 | cut -d: -f1; } # last_write NODE TEXT: its offset
overwrite() { dd of="$(newest_segment "$1")" bs=1 seek="$2" conv=notrunc status=none; }
flip() { printf '?' | overwrite "$1" "$(last_write "$1" "$2")"; }
erase() { head -c 4096 /dev/zero | overwrite "$1" $(($(last_write "$1" "$2") / 512 * 512)); }
# As after a power failure, the extent file lacks the last write.
tear() {
    erase "$@"
    head -c 512 /dev/zero | dd of="$WORK/n$1/log.extent" bs=512 seek=2 conv=notrunc status=none
}
roll_back() { rm -r "$WORK/n$1/log" && mv "$WORK/older-log" "$WORK/n$1/log"; }
serve_alone() {
    timeout 20 "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" </dev/null >"$WORK/refusal" 2>&1
}
# The node is down meanwhile, because it renames files while it runs.
copy_from_n2() { end KILL 2; cp -a "$WORK/n2/$1" "$WORK/$2"; start 2; within 20 is_live 2; wait_ready; }
leads_n1() { status -X POST "$(url 1)/leader/transfer?to=n1" >/dev/null && [ "$(leader)" = 1 ]; }
# If the forgotten election took several terms, n1 may win the next one.
agree_or_stop() {
    local results
    results=$(for i in 1 2 3; do curl -s "$(url "$i")/kv/lost-1?consistency=stale"; done)
    [[ $results = vvv || $results = *out_of_service* ]]
}
is_live() { [ "$(status "$(url "$1")/livez")" = 200 ]; }

start_all
wait_ready
for damage in flip erase roll_back tear; do
    [ "$damage" != roll_back ] || copy_from_n2 log older-log
    end KILL 3
    check "$damage: a write is acknowledged while n3 is down" \
        within 10 get -o /dev/null -X PUT "$(url 1)/kv/$damage" -d "value-of-$damage"
    for i in 1 2; do signal STOP "$i"; done
    for i in 1 2; do end KILL "$i"; done
    "$damage" 2 "value-of-$damage"
    start 2
    start 3
    within 20 is_live 2
    same "$damage: n2 and n3 elect no leader" 503 "$(status -X PUT "$(url 3)/kv/other?timeout=4s" -d 1)"
    [ "$damage" != tear ] || check "n2 names the voter that it waits for" \
        within 20 grep -q "last write to its log is incomplete.*waiting for: n1" "$WORK/n2.log"
    start 1
    wait_ready
    for i in $NODES; do same "$damage: n$i has the write" "value-of-$damage" "$(get "$(url "$i")/kv/$damage")"; done
done

get -o /dev/null -X PUT "$(url 1)/kv/torn" -d value-of-torn
for i in $NODES; do within 10 grep -qa value-of-torn "$(newest_segment "$i")"; done
end_all
for i in $NODES; do tear "$i" value-of-torn; done
start_all
wait_ready
same "a write that is torn on all nodes needs no operator" value-of-tear "$(get "$(url 2)/kv/tear")"

# Two damaged disks of three are too many. The intact node must not mix its data with the new leader's.
within 20 leads_n1
copy_from_n2 . copy-of-n2
end KILL 3
for key in lost-1 lost-2; do within 10 get -o /dev/null -X PUT "$(url 1)/kv/$key" -d v; done
end_all
rm -r "$WORK/n2"
mv "$WORK/copy-of-n2" "$WORK/n2"
start 2
start 3
wait_ready
start 1
check "a node whose committed entries the leader lacks stops serving" within 10 grep -q "n1 is out of service" "$WORK/n1.log"
same "even stale reads" out_of_service "$(curl -s "$(url 1)/kv/lost-1?consistency=stale" | jq -r .code)"

# Two older copies elect a leader in a term that they have forgotten, whose entries take the same positions.
for writes in 0 5; do
    end_all
    rm -r "$WORK"/n[123]
    start_all
    wait_ready
    end_all
    for i in 2 3; do cp -a "$WORK/n$i" "$WORK/older-n$i"; start "$i"; done
    for key in lost-1 lost-2; do within 10 get -o /dev/null -X PUT "$(url 2)/kv/$key" -d v; done
    start 1
    wait_ready
    within 10 get -o /dev/null "$(url 1)/kv/lost-2"
    end_all
    for i in 2 3; do rm -r "$WORK/n$i"; mv "$WORK/older-n$i" "$WORK/n$i"; start "$i"; done
    wait_ready
    for key in $(seq "$writes"); do within 10 get -o /dev/null -X PUT "$(url 2)/kv/new-$key" -d v; done
    start 1
    check "after $writes writes in a reused term, the nodes do not serve different data" within 5 agree_or_stop
done

end_all
rm -r "$WORK"/n[123]
NODES=1
start 1
wait_ready
get -o /dev/null -X POST "$(url 1)/snapshots"
get -o /dev/null -X PUT "$(url 1)/kv/alone" -d value-of-alone
end KILL 1
truncate -s 1024 "$(newest_segment 1)"
for attempt in first second; do
    check "a single node without a write that it acknowledged refuses its $attempt start" exits_with 1 serve_alone
    check "and says why" grep -q "no other replica to repair it from" "$WORK/refusal"
done
