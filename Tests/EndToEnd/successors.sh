#!/usr/bin/env bash
# A command has ended before its successor starts: with a silent node, after a break, and with background processes.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
start_all
wait_ready
cd "$WORK"
l=$(leader)
silent=$((l % 3 + 1))
export PARLEY_ENDPOINTS; PARLEY_ENDPOINTS=$(url "$l")

# stubborn CASE WHO: works until it is killed, as does a child that has left its process group.
cat >stubborn <<'END'
trap 'echo >"$1.$2.asked"' TERM
[ -n "$3" ] || setsid sh "$0" "$1" "$2" child &
while :; do date +%s%3N >>"$1.$2"; sleep 0.05; done
END
cat >brief <<'END'
date +%s%3N >>"$1.new"
END
spawn() { local name=$1; shift; "$PARLEY_BIN" "$@" >>"$name.out" 2>&1 </dev/null & PID[$name]=$!; }
runs() { within 20 test -s "$1.old"; }
follows() { # follows CASE: the successor has started, and only after the last step of the holder
    within 20 test -s "$1.new" && sleep 0.3 && [ "$(sort -n "$1.old" | tail -1)" -le "$(head -1 "$1.new")" ]
}
# pair CASE ARGUMENT...: a holder at the node that will be silent, and a successor at the leader.
pair() {
    local name=$1; shift
    PARLEY_ENDPOINTS=$(url "$silent") spawn "$name-old" "$@" -- sh stubborn "$name" old
    runs "$name"
    spawn "$name-new" "$@" -- sh brief "$name"
}

get -o /dev/null -X PUT "$(url "$l")/semaphores/s?permits=1"
get -o /dev/null "$(url "$l")/tasks" --json '{"kind":"claim","timeout_ms":6000}'
get -o /dev/null "$(url "$l")/tasks" --json '{"kind":"registration","timeout_ms":600000}'
job=$("$PARLEY_BIN" job create --from 0 --to 1 --size 1 --combine sum --claim-timeout 6s --backup-after 1h | jq -r .id)
pair lock lock a --ttl 4s
pair grace lock b --ttl 3s --grace 4s
pair elect elect e --ttl 4s --grace 0s
pair semaphore semaphore s --ttl 4s
pair job job run "$job"
pair claim worker --kinds claim --once
pair registration worker --kinds registration --ttl 6s --grace 1m --once
PARLEY_ENDPOINTS=$(url "$silent") spawn lease-old lease hold --ttl 6s --put k=1 -- sh stubborn lease old
runs lease
signal STOP "$silent"
(until [ "$(status "$(url "$l")/kv/k")" = 404 ]; do sleep 0.05; done; sh brief lease) & PID[lease-new]=$!
for name in lock grace elect semaphore claim registration lease job; do
    check "$name: with a silent node, the holder ends first" follows "$name"
done
check "the command had its whole grace" \
    test $(($(tail -1 grace.old) - $(date -r grace.old.asked +%s%3N))) -gt 3000
signal CONT "$silent"
end TERM job-old
wait_ready

pair broken lock c --ttl 6s --grace 1s
"$PARLEY_BIN" lock break c >/dev/null
check "the holder of a broken lock ends first" follows broken
"$PARLEY_BIN" lock acquire d --ttl 1h >/dev/null
"$PARLEY_BIN" lock break d --force >/dev/null
check "a forced break does not wait" "$PARLEY_BIN" lock d --wait 0s -- true

"$PARLEY_BIN" ns create again --timeout 20s >/dev/null
spawn again-old lock a --ns again --ttl 6s --grace 2s -- sh stubborn again old
runs again
"$PARLEY_BIN" ns delete again --confirm again --timeout 20s >/dev/null
"$PARLEY_BIN" ns create again --timeout 20s >/dev/null
spawn again-new lock a --ns again -- sh brief again
check "the holder in a deleted namespace ends first" follows again

spawn key-old lease hold --ttl 3s --grace 0s --put owned=1 -- sh stubborn key old
runs key
"$PARLEY_BIN" del owned >/dev/null
check "a command is stopped when its key is deleted" within 10 grep -q 'the key owned was deleted' key-old.out
check "an empty PARLEY_NS is an error" exits_with 2 env PARLEY_NS= "$PARLEY_BIN" del owned

get -o /dev/null "$(url "$l")/tasks" --json '{"kind":"removed","timeout_ms":6000}'
spawn removed-old worker --kinds removed --name w --grace 1s --once -- sh stubborn removed old
runs removed
spawn removed-new worker --kinds removed --once -- sh brief removed
get -o /dev/null -X DELETE "$(url "$l")/workers/w"
check "a removed worker's command ends first" follows removed

get -o /dev/null "$(url "$l")/tasks" --json '{"kind":"limit","time_limit_ms":4000}'
pair limit worker --kinds limit --once
check "a command has ended at its time limit" follows limit

"$PARLEY_BIN" lock f -- sh -c 'sh stubborn background old & until [ -s background.old ]; do sleep 0.05; done' 2>/dev/null
"$PARLEY_BIN" lock f -- sh brief background
check "background processes end before the release" follows background

# The reader of a member's assignments needs a second to stop.
"$PARLEY_BIN" group create g --partitions 2 >/dev/null
"$PARLEY_BIN" group join g a --hold > >(cat >lines; sleep 1; date +%s%3N >member.old) & PID[member]=$!
within 10 test -s lines
end TERM member
check "a member leaves after its reader has ended" test -s member.old
same "and then at once" 0 "$(get "$(url "$l")/groups/g" | jq '.members | length')"
