#!/usr/bin/env bash
# Members come and go while clients write: three, then five, then three others, one machine after the other.
. "$(dirname "$0")/lib.sh"
join() { # join NODE AT [FLAG...]: with an empty folder, admitted by the node at AT
    local i=$1 at=$2; shift 2
    "$PARLEY_BIN" serve --name "n$i" --listen "127.0.0.1:$((PORT + i - 1))" --data-dir "$WORK/n$i" \
        --join "$(url "$at")" "$@" </dev/null >>"$WORK/n$i.log" 2>&1 &
    PID[$i]=$!
}
voters() { get "$(url "$1")/raft" 2>/dev/null | jq -r '.configuration | if .outgoing == [] then .voters | join(" ") else "joint" end'; }
vote() { [ "$(voters "$1")" = "$2" ]; }
settled() { get "$(url "$1")/members" | json_holds 'all(.items[]; .wanted | not)'; }

start_all
wait_ready
can_change() { [ "$(get "$(url 1)/cluster" | jq .level)" -ge 2 ]; }
check "the nodes agree that members can be changed" within 15 can_change
for i in $(seq 50); do get -X PUT "$(url 1)/kv/before/$i" -d "$i" >/dev/null; done

# Writes go on all the while, each tried again with the same key until it is taken.
write_on() {
    local n=0 at began took slowest=0
    while [ ! -e "$WORK/enough" ] && [ "$SECONDS" -lt 240 ]; do
        n=$((n + 1)); began=${EPOCHREALTIME/./}
        until at=$(cat "$WORK/at") && curl -fs -m 5 -o /dev/null -X PUT "$(url "$at")/kv/during/$n" -H "Idempotency-Key: d$n" -d "$n"; do
            echo "$n through n$at" >>"$WORK/again"; sleep 0.02
        done
        took=$((${EPOCHREALTIME/./} - began)); [ "$took" -le "$slowest" ] || slowest=$took
        echo "$n $slowest" >"$WORK/written"
    done
}
echo 1 >"$WORK/at"
touch "$WORK/again"
write_on &
writer=$!

NODES="1 2 3 4 5"
join 4 1
check "a fourth node has its vote by itself" within 30 vote 1 "n1 n2 n3 n4"
same "and holds what was written before" 50 "$(get "$(url 4)/kv?prefix=before/&count&consistency=stale" | jq .count)"
join 5 2
check "and a fifth" within 30 vote 1 "n1 n2 n3 n4 n5"
echo 4 >"$WORK/at"
# A node that has lost its disk knows those with which it once began, and not who leads by now.
check "the fourth node leads" get -o /dev/null -X POST "$(url 1)/leader/transfer?to=n4&wait=5s"
end KILL 3
rm -rf "$WORK/n3"
NODES="1 2 3" start 3
is_back() { [ "$(get "$(url 3)/kv?prefix=before/&count&consistency=stale" | jq .count)" = 50 ] && get -o /dev/null "$(url 3)/readyz"; }
check "it brings everything to one that has lost its disk" within 20 is_back
same "a plan shows who goes and what may fail" '["n1","n2"] 3 1 1' "$(get -X PUT "$(url 3)/members?dry_run" \
    --json '{"members":[{"name":"n3"},{"name":"n4"},{"name":"n5"}]}' | jq -r '"\(.leave | tojson) \(.voters | length) \(.may_fail_meanwhile) \(.may_fail_then)"')"
same "and changes nothing" "n1 n2 n3 n4 n5" "$(voters 3)"
check "the first node leads" get -o /dev/null -X POST "$(url 1)/leader/transfer?to=n1&wait=5s"
check "it is sent away, though it leads" get -o /dev/null -X DELETE "$(url 4)/members/n1"
check "and is gone" within 15 vote 4 "n2 n3 n4 n5"
is_told() { curl -s "$(url 1)/readyz" | grep -q "member failed: it was removed from the cluster"; }
check "it is told so" within 10 is_told
check "and says so in its log" within 5 grep -q "this node was removed from the cluster" "$WORK/n1.log"
end TERM 1
end KILL 2
join 6 3 --replace n2
NODES="3 4 5 6"
check "a dead machine is replaced under a new name" within 30 vote 4 "n3 n4 n5 n6"
get -o /dev/null -X DELETE "$(url 4)/members/n3"
check "the last of the first three goes" within 15 vote 4 "n4 n5 n6"
check "nothing is left to do" within 10 settled 5
end TERM 3
NODES="4 5 6"

# A copy that never decides, until it is told to; by the command line.
members() { "$PARLEY_BIN" members "$@" --endpoints "$(url 4)"; }
join 7 4 --as learner
NODES="4 5 6 7"
copies() { members | grep -q "^n7 *learner *learner.* ok "; }
check "a learner keeps a copy" within 20 copies
same "and has no vote" "n4 n5 n6" "$(voters 4)"
members promote n7 >/dev/null
check "until it is given one" within 10 vote 4 "n4 n5 n6 n7"
members set n4 n5 n6 >/dev/null
check "a list of names says who stays" within 10 vote 5 "n4 n5 n6"
end TERM 7
NODES="4 5 6"

# A node that is started at another address is found there.
end TERM 6
moved=$((PORT + 60))
"$PARLEY_BIN" serve --name n6 --listen "127.0.0.1:$moved" --data-dir "$WORK/n6" --join "$(url 4)" </dev/null >>"$WORK/n6.log" 2>&1 &
PID[6]=$!
is_found() { get "$(url 4)/members/n6" | jq -e ".peer_url == \"http://127.0.0.1:$moved\" and .health == \"ok\"" >/dev/null; }
check "a node that has moved is found" within 15 is_found
check "and the list says where it is" grep -q "$moved" <<<"$(members move n6 "http://127.0.0.1:$moved")"
check "a folder with data joins nothing" within 5 grep -q "join is ignored" "$WORK/n6.log"
url() { [ "$1" = 6 ] && echo "http://127.0.0.1:$moved" || echo "http://127.0.0.1:$((PORT + $1 - 1))"; }

touch "$WORK/enough"
wait "$writer" || true
read -r count slowest <"$WORK/written"
say "$count writes, the slowest took $((slowest / 1000)) ms, $(wc -l <"$WORK/again") tries again"
check "writes went on" test "$count" -gt 100
same "none of them is lost" "$count" "$(get "$(url 5)/kv?prefix=during/&count" | jq .count)"

# What would stop the cluster is refused.
end KILL 6
dead() { get "$(url 4)/gossip" | jq -e '.members[] | select(.name == "n6") | .state | . == "dead" or . == "left"' >/dev/null; }
unsafe() { [ "$(curl -s -X DELETE "$(url 4)/members/n5" | jq -r .code)" = unsafe_membership ]; }
check "a dead one is noticed" within 15 dead
check "with one dead, another one can't be sent away" unsafe
same "a name that is taken" already_exists "$(curl -s "$(url 4)/members" --json '{"name":"n5","peer_url":"http://127.0.0.1:'$((PORT + 50))'"}' | jq -r .code)"
same "a member that there is not" member_not_found "$(curl -s -X DELETE "$(url 4)/members/n9" | jq -r .code)"

# All start again with what they have; the list of the first start is out of date.
end KILL 4
end KILL 5
for i in 4 5 6; do
    "$PARLEY_BIN" serve --name "n$i" --listen "$(url "$i" | sed 's#http://##')" --data-dir "$WORK/n$i" \
        --join "$(url 1)" </dev/null >>"$WORK/n$i.log" 2>&1 &
    PID[$i]=$!
done
wait_ready
same "after a restart they are the same" "n4 n5 n6" "$(voters 5)"
check "and write" get -o /dev/null -X PUT "$(url 6)/kv/after" -d 1

# Plans can be taken back.
get "$(url 4)/members" --json '{"name":"n7","peer_url":"http://127.0.0.1:'$((PORT + 50))'"}' >/dev/null
waits() { get "$(url 4)/members/n7" | jq -e '.role == "learner" and .wanted == "voter"' >/dev/null; }
check "who does not come is waited for" within 5 waits
get -o /dev/null -X DELETE "$(url 4)/members/n7"
check "until that is taken back" within 10 settled 4
same "and the others stay" "n4 n5 n6" "$(voters 4)"
