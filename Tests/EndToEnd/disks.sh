#!/usr/bin/env bash
# Disks that are replaced, or come back with less than they had, while another node is behind: what was acknowledged stays,
# and the node has its vote back by itself. A new cluster begins when all its members are there, and not before.
. "$(dirname "$0")/lib.sh"

votes() { curl -fs -m 2 "$(url "$1")/readyz/vote" >/dev/null; }
# copy_running NODE TARGET: fails if the node renames a temporary file meanwhile
copy_running() { rm -rf "$2" && cp -a "$WORK/n$1" "$2"; }

start 1; start 2
sleep 2
check "two of three empty nodes wait" test "$(status "$(url 1)/readyz/vote")$(status "$(url 2)/readyz/vote")" = 503503
check "and say for whom" within 5 grep -q "no vote yet: .*n3" "$WORK/n1.log"
start 3
wait_ready

# written NODE KEY: through node 1, while NODE is away
written() { end KILL "$1"; same "written without n$1" 201 "$(status -X PUT "$(url 1)/kv/$2" -d paid)"; }
# alone LOST BEHIND: both start while node 1, the only one that has everything, is away
alone() {
    start "$1"; start "$2"
    sleep 3
    same "n$2 finds no leader with n$1 alone" 503 "$(status "$(url "$2")/kv/order?timeout=1s")"
    start 1
    wait_ready
    check "n$1 has its vote back" within 10 votes "$1"
}

written 3 order
end KILL 1; end KILL 2
rm -rf "$WORK/n2"
alone 2 3
for i in 1 2 3; do same "the write is there on n$i" paid "$(get "$(url "$i")/kv/order")"; done

# The vote is a whole one: the node that lost its disk and one other go on without the third.
end KILL 1
check "n2 and n3 elect a leader" within 10 test -n "$(leader)"
same "and take writes" 201 "$(status -X PUT "$(url 2)/kv/after" -d 1)"
start 1
wait_ready

written 2 cut
end KILL 1; end KILL 3
segment=$(find "$WORK/n3/log" -name '*.log' | sort | tail -1)
truncate -s 4096 "$segment"
alone 3 2
for i in 1 2 3; do same "and so is the one that was cut off on n3, on n$i" paid "$(get "$(url "$i")/kv/cut")"; done

# back NODE BEHIND ROLE: while BEHIND is away, something is written with NODE, whose folder is then an older copy again. Both
# start while the third one, which never stopped, is there: they must not agree without it that nothing was written.
back() {
    local third=$((6 - $1 - $2)) old=$WORK/old-$1
    curl -fsS -m 15 -X POST "$(url "$1")/leader/transfer?to=n$([ "$3" = leader ] && echo "$1" || echo "$third")" >/dev/null
    within 10 copy_running "$1" "$old"
    end KILL "$2"
    same "written with n$1 as $3" 201 "$(status -X PUT "$(url "$third")/kv/copy-$1-$3" -d paid)"
    end KILL "$1"
    rm -rf "$WORK/n$1"; mv "$old" "$WORK/n$1"
    start "$1"; start "$2"
    wait_ready
    local i
    for i in 1 2 3; do same "the write is there on n$i" paid "$(get "$(url "$i")/kv/copy-$1-$3")"; done
}
back 2 3 follower
back 3 1 leader

# Who has an older copy says so. Nobody leads meanwhile: a leader could send what is missing before the node has asked.
curl -fsS -m 15 -X POST "$(url 1)/leader/transfer?to=n1" >/dev/null
within 10 copy_running 2 "$WORK/older"
end KILL 3
same "written without n3 again" 201 "$(status -X PUT "$(url 1)/kv/told" -d paid)"
end KILL 2
rm -rf "$WORK/n2"; mv "$WORK/older" "$WORK/n2"
: >"$WORK/n2.log"
leaderless() { [ "$(status "$(url 1)/leader")" = 503 ]; }
check "n1 does not lead alone" within 10 leaderless
start 2
check "n2 was told that its folder is an older copy" within 10 grep -q "the data directory is an older copy" "$WORK/n2.log"
start 3
check "and has its vote back" within 10 grep -q "has its vote back" "$WORK/n2.log"
wait_ready

# All volumes but one are gone: nobody begins another history.
end_all
rm -rf "$WORK/n1" "$WORK/n2"
start_all
sleep 3
for i in 1 2 3; do same "n$i does not pretend to know" 503 "$(status "$(url "$i")/kv/order?timeout=1s")"; done
