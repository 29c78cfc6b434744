#!/usr/bin/env bash
# A node keeps one start command for life: it bootstraps, joins, restarts and rejoins after a lost disk with the same flags,
# however the membership has changed.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"

declare -A FLAGS=()
# up NODE [FLAG...]: a node that is started again gets the flags of its first start
up() {
    local i=$1 flags
    shift
    [ -n "${FLAGS[$i]+set}" ] || FLAGS[$i]="$*"
    read -ra flags <<<"${FLAGS[$i]}"
    "$PARLEY_BIN" serve --name "n$i" --listen "127.0.0.1:$((PORT + i - 1))" --data-dir "$WORK/n$i" "${flags[@]}" \
        </dev/null >>"$WORK/n$i.log" 2>&1 &
    PID[$i]=$!
}
wipe() { end KILL "$1"; rm -rf "$WORK/n$1"; }
begin_again() { end_all; rm -rf "$WORK"/n?; FLAGS=(); }
# has_voters NODE NAMES: all members vote, and no change is pending
has_voters() {
    [ "$(get "$(url "$1")/members" 2>/dev/null |
        jq -r '[.items[] | .name + (if .role == "voter" and .wanted == null then "" else "?" end)] | sort | join(" ")')" = "$2" ]
}
serves() { [ "$(status "$(url "$1")/readyz")" = 200 ] && [ "$(get "$(url "$1")/kv/order")" = paid ]; }
member_id() { get "$(url "$1")/members/$2" | jq -r .id; }
NODES="1 2 3 4 5 6"
founders="n1=$(url 1),n2=$(url 2),n3=$(url 3)"

for i in 1 2 3; do up "$i" --cluster "$founders"; done
wait_ready
get -o /dev/null -X PUT "$(url 1)/kv/order" -d paid

# n2 is replaced under its old name, so the id that --cluster gives it is a removed one.
wipe 2
FLAGS[2]="--join $(url 1) --replace n2"
up 2
check "a member is replaced under its name" within 30 serves 2
within 30 has_voters 1 "n1 n2 n3"
id=$(member_id 1 n2)
wipe 2
FLAGS[2]="--cluster $founders"
up 2
check "it rejoins with the first --cluster after a lost disk" within 30 serves 2
same "under the id that it has now" "$id" "$(member_id 1 n2)"

up 4 --join "$(url 2)" --replace n2
within 30 has_voters 1 "n1 n3 n4"
end KILL 2
up 5 --join "$(url 3)" --replace n3
within 30 has_voters 1 "n1 n4 n5"
end KILL 3
end KILL 1
up 1
check "a founder restarts after the other founders have left" within 30 serves 1
wipe 1
up 1
check "and gets its vote back after a lost disk" within 30 serves 1
wipe 4
up 4
check "a joined node rejoins although its --join and --replace name a former member" within 30 serves 4
end KILL 5
same "both votes count" 201 "$(status -X PUT "$(url 4)/kv/after?timeout=10s" -d 1)"
up 5
within 30 serves 5

timeout 60 "$PARLEY_BIN" serve --name n5 --listen "127.0.0.1:$((PORT + 20))" --data-dir "$WORK/twin" --join "$(url 1)" \
    </dev/null >"$WORK/twin.log" 2>&1 && STATUS=0 || STATUS=$?
check "a second process is refused the name of a running member" grep -q "a member named 'n5' already exists" "$WORK/twin.log"
# The refused attempt must not spoil the directory for another one.
end KILL 5
"$PARLEY_BIN" serve --name n5 --listen "127.0.0.1:$((PORT + 20))" --data-dir "$WORK/twin" --join "$(url 1)" --replace n5 \
    </dev/null >>"$WORK/n5.log" 2>&1 &
PID[5]=$!
check "it joins with --replace afterwards" within 30 serves 21

# A cluster that grows from one node.
begin_again
for i in 1 2 3; do up "$i" --join "$(url 1)"; done
check "a node that would bootstrap again accepts no second voter" \
    within 20 grep -q "would bootstrap a second cluster .* --join $(url 2)" "$WORK/n2.log"
same "not by hand either" unsafe_membership \
    "$(curl -s "$(url 1)/members" --json "{\"name\":\"n4\",\"peer_url\":\"$(url 4)\"}" | jq -r .code)"
end_all
FLAGS[1]="--join $(url 2),$(url 3)"
for i in 1 2 3; do up "$i"; done
check "it accepts them once its options name a peer" within 40 has_voters 1 "n1 n2 n3"
wait_ready
get -o /dev/null -X PUT "$(url 1)/kv/order" -d paid
end TERM 1
serve_alone() {
    timeout 20 "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" </dev/null >"$WORK/refusal" 2>&1
}
check "and no longer starts without" exits_with 2 serve_alone
check "which it explains" grep -q "would bootstrap a second cluster" "$WORK/refusal"
end_all
rm -r "$WORK/n1"
up 1
check "without its disk and its peers, it waits" within 10 grep -q "no cluster can be joined" "$WORK/n1.log"
same "and grants no lock" 503 "$(status -X POST "$(url 1)/locks/deploy/acquire?owner=b&ttl=1m&timeout=1s")"
up 2
up 3
check "it rejoins when they return" within 30 serves 1

"$PARLEY_BIN" members add n4 "$(url 4)" --endpoints "$(url 2)" >/dev/null
up 4 --join "$(url 2)"
check "a member that was added by hand starts with --join" within 30 has_voters 2 "n1 n2 n3 n4"
"$PARLEY_BIN" members add n5 "$(url 5)" --endpoints "$(url 2)" >/dev/null
up 5 --cluster "$founders,n4=$(url 4),n5=$(url 5)"
check "or with --cluster" within 30 has_voters 2 "n1 n2 n3 n4 n5"

# The template of a StatefulSet: the founders in --cluster, and --join for the others.
begin_again
for i in 4 3 2 1; do up "$i" --cluster "$founders" --join "$(url 1)"; done
check "one template bootstraps three nodes and adds a fourth" within 40 has_voters 1 "n1 n2 n3 n4"
get -o /dev/null -X PUT "$(url 1)/kv/order" -d paid
get -o /dev/null -X DELETE "$(url 1)/members/n3"
within 30 has_voters 1 "n1 n2 n4"
wipe 3
up 3
check "a removed founder joins again once its directory is empty" within 30 has_voters 1 "n1 n2 n3 n4"
check "and has the data" within 30 serves 3

# A node that looks for its cluster.
begin_again
up 1 --join "$(url 6)"
check "it passes the liveness probe" within 10 get -o /dev/null "$(url 1)/livez" 2>/dev/null
same "but is not ready" 503 "$(status "$(url 1)/readyz")"
check "it logs what it waits for" within 10 grep -q "no cluster can be joined: $(url 6) can't be reached" "$WORK/n1.log"
end TERM 1
same "and stops when asked to" 0 "$STATUS"
