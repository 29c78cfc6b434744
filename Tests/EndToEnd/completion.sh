#!/usr/bin/env bash
# Success means done: membership commands wait for the commit or say what is pending, nodes without a quorum name the
# members that are missing, and recover counts only voters.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
join() { # join NODE [FLAG...]
    local i=$1; shift
    "$PARLEY_BIN" serve --name "n$i" --listen "127.0.0.1:$((PORT + i - 1))" --data-dir "$WORK/n$i" --join "$(url 1)" "$@" \
        </dev/null >>"$WORK/n$i.log" 2>&1 &
    PID[$i]=$!
}
run() { CODE=0; SAID=$("$PARLEY_BIN" "$@" 2>&1) || CODE=$?; }
at() { run "${@:2}" --endpoints "$(url "$1")"; } # at NODE COMMAND...: sets CODE and SAID
said() { if [ "$CODE" = "$2" ] && grep -qE "$3" <<<"$SAID"; then ok "$1"; else bad "$1: exit code $CODE, $SAID"; fi; }
voters() { get "$(url "$1")/raft" | jq -r '.configuration | .voters + .outgoing | join(" ")'; }
has_voters() { [ "$(voters "$1")" = "$2" ]; }
shows() { grep -qE "$1" <<<"$(curl -s -m 10 "${@:2}" || true)"; }
can_change() { [ "$(status -X POST "$(url 1)/members/n1/promote")" = 200 ]; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }

start 1
check "a new cluster names the members that it waits for" \
    within 10 shows 'no quorum: n2 and n3 do not respond to n1' "$(url 1)/readyz"
start 2; start 3
wait_ready
within 20 can_change

join 4
within 30 has_voters 1 "n1 n2 n3 n4"
within 10 is_ready 4
at 3 members demote n4
said "demote waits" 0 '"status":"committed"'
same "and the member has no vote then" "n1 n2 n3" "$(voters 3)"
at 3 transfer n4
said "a learner is refused as leader at once" 1 'it is a learner'
at 3 members promote n4
same "promote waits" "0 n1 n2 n3 n4" "$CODE $(voters 3)"

at 1 members add n9 "$(url 9)" --timeout 20s
said "adding a node that has not started succeeds, and is pending" 0 'pending: waiting for n9 to start'
at 1 members remove n4 --timeout 1s
said "a removal that is held up fails, and says by whom" 5 'pending: waiting for n9 to start'
check "the same over HTTP, also if no body was wanted" shows '"status":"pending","waiting_for":\["n9"\]' \
    -X POST "$(url 2)/members/n9/promote?wait=100ms" -H 'Prefer: return=minimal'
at 1 members remove n9
at 1 members set n1 n2 n3
same "set waits" "0 n1 n2 n3" "$CODE $(voters 1)"
end KILL 4

join 5
within 30 has_voters 1 "n1 n2 n3 n5"
within 10 is_ready 5
at 1 transfer n5
at 5 members remove n5 --wait 20s
said "a leader reports its own removal" 0 '"status":"committed"'
end KILL 5

join 6
within 30 has_voters 1 "n1 n2 n3 n6"
at 1 transfer n2
end KILL 6
at 2 members remove n6
end KILL 2
said "a dead member is removed" 0 '"status":"committed"'
check "and the next failure is survived" within 10 get -o /dev/null -X PUT "$(url 1)/kv/a" -d 1
start 2

join 7 --as learner
within 20 is_ready 7
within 20 is_ready 2
at 1 transfer n1
end KILL 3
get -o /dev/null -X PUT "$(url 1)/kv/b" -d 1
end KILL 2
missing='no quorum: n2 and n3 do not respond to n[17]; a quorum is 2 of 3 voters'
check "a leader that loses its quorum says so to a write" shows "$missing" -X PUT "$(url 1)/kv/c?timeout=2s" -d 1
for i in 1 7; do
    check "n$i says so in /readyz" within 10 shows "$missing" "$(url "$i")/readyz"
    at "$i" leader
    said "and to the command line" 5 "$missing"
done
check "a learner says so to a read" shows "$missing" "$(url 7)/kv/a?timeout=1s"
run get a --timeout 3s --endpoints "$(endpoints)"
said "a command says so also if the node's share of the timeout ran out" 5 "$missing"
at 1 status
said "status shows it" 1 "n1: $missing"
end_all

cp -r "$WORK/n3" "$WORK/copy"
run recover "$WORK/n3" "$WORK/n7"
said "recover does not count a learner" 0 '1 of 3 voters is here: the last writes may'
run recover "$WORK/n3" "$WORK/n3" "$WORK/copy" "$WORK/n4" "$WORK/n6"
said "nor copies, nor removed members" 0 '1 of 3 (voters|members) is here: the last writes may'
run recover "$WORK/n3" "$WORK/n2" "$WORK/n7"
said "two of three voters prove completeness" 0 '2 of 3 voters are here: everything that was acknowledged'
