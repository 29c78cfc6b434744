#!/usr/bin/env bash
# What a user meets on the command line: exit codes, one clear line for each mistake, client verbs with fail-over.
. "$(dirname "$0")/lib.sh"

# refused CODE PATTERN ARGUMENT...: exits with CODE and says one line that fits
refused() {
    local code=$1 pattern=$2 out got=0
    shift 2
    out=$(timeout 20 "$PARLEY_BIN" "$@" 2>&1 >/dev/null </dev/null) || got=$?
    if [ "$got" = "$code" ] && grep -qiE "$pattern" <<<"$out"; then ok "refused ($code): ${out%%$'\n'*}"
    else bad "parley $*: wanted exit $code and '$pattern', got $got: $out"; fi
}

refused 2 'unknown option' serve --nmae n1
refused 2 'port|listen' serve --name n1 --listen nonsense --data-dir "$WORK/x"
refused 2 'n9' serve --name n9 --listen "127.0.0.1:$PORT" --data-dir "$WORK/x" --cluster "$(cluster)"
refused 1 'data folder|directory|folder' serve --name n1 --listen "127.0.0.1:$PORT" --data-dir /proc/nowhere --cluster "$(cluster)"
mkdir "$WORK/alone" && cp "$PARLEY_BIN" "$WORK/alone/parley"
PARLEY_BIN=$WORK/alone/parley refused 1 'parley-lab.* not beside' simulate --seeds 1
PARLEY_BIN=$WORK/alone/parley refused 2 "'huge' is invalid" simulate --profile huge
check "parley hands over to the laboratory" "$PARLEY_BIN" simulate --profile lite --from 1 --seeds 2

start_all
wait_ready
refused 1 'in use by another process' serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/y" --cluster "$(cluster)"
refused 1 'another process' serve --name n1 --listen "127.0.0.1:$((PORT + 20))" --data-dir "$WORK/n1" --cluster "$(cluster)"

export PARLEY_ENDPOINTS; PARLEY_ENDPOINTS=$(endpoints)
check "put" "$PARLEY_BIN" put greeting hello
same "get" hello "$("$PARLEY_BIN" get greeting)"
same "put from standard input" "from a pipe" "$(printf 'from a pipe' | "$PARLEY_BIN" put piped - >/dev/null; "$PARLEY_BIN" get piped)"
same "list" 2 "$("$PARLEY_BIN" list --keys | grep -c .)"
code=0; "$PARLEY_BIN" get nothing >/dev/null 2>&1 || code=$?; same "exit code of a missing key" 3 "$code"
code=0; "$PARLEY_BIN" put greeting x --if-absent >/dev/null 2>&1 || code=$?; same "exit code of a failed condition" 4 "$code"
for verb in status members leader; do check "$verb" "$PARLEY_BIN" $verb; done
same "leader --json" "n$(leader)" "$("$PARLEY_BIN" leader --json | jq -r .name)"
check "delete" "$PARLEY_BIN" delete greeting
same "txn" true "$("$PARLEY_BIN" txn '{"if":[{"key":"greeting","absent":true}],"then":[{"put":{"key":"greeting","value":"hi"}}]}' | jq .succeeded)"
code=0; "$PARLEY_BIN" txn '{"if":[{"key":"greeting","absent":true}],"then":[]}' >/dev/null 2>&1 || code=$?; same "exit code of guards that do not hold" 4 "$code"
same "watch" "put	watched	x" "$("$PARLEY_BIN" put watched x >/dev/null; "$PARLEY_BIN" watch --key watched --from 1 --max 1 | cut -f 2-)"
refused 2 'exclude' watch --key a --prefix b
same "watch runs a command at each change" "put a/1 one;delete a/1 " "$("$PARLEY_BIN" put a/1 one >/dev/null; "$PARLEY_BIN" delete a/1 >/dev/null
    "$PARLEY_BIN" watch --key a/1 --from 1 --max 2 -- sh -c 'printf "%s;" "$PARLEY_EVENT $PARLEY_KEY $(cat)"' | head -c -1)"
refused 2 'did you mean watch' wacth
same "increment" "1 -4" "$("$PARLEY_BIN" incr n/a) $("$PARLEY_BIN" increment n/a --by -5)"
same "history" "1 -4" "$("$PARLEY_BIN" history n/a --table | awk '$3 == "put" { print $4 }' | xargs)"
same "a dry run" "would delete 1 key" "$("$PARLEY_BIN" del n/ --prefix --dry-run)"
same "deletes nothing" 1 "$("$PARLEY_BIN" --timeout 9s count n/)"
same "a prefix as in etcdctl" "n/a" "$("$PARLEY_BIN" get n/ --prefix --keys-only)"
same "and as in consul" "deleted 1 key" "$("$PARLEY_BIN" kv delete -recurse n/)"
same "compact" "compacted up to revision 3" "$("$PARLEY_BIN" compact 3)"
check "the revision stays readable" "$PARLEY_BIN" get greeting --rev 3
for words in "lock list" "member list" "queue ls" version; do check "$words" "$PARLEY_BIN" $words; done
same "a lock may be named like an alias" ran "$("$PARLEY_BIN" lock list -- echo ran)"

# What can't be written is no success; who stops reading has enough.
for verb in "get piped" "list" "members" "--help"; do
    code=0; "$PARLEY_BIN" $verb >/dev/full 2>"$WORK/said" || code=$?
    same "$verb on a full disk" "1 parley: cannot write to standard output: No space left on device" "$code $(cat "$WORK/said")"
done
same "list for somebody who has enough" "piped	from a pipe 0" "$("$PARLEY_BIN" list --prefix p 2>&1 | head -n 1) ${PIPESTATUS[0]}"

# Bytes stay bytes, and keys with a time get it again.
odd=$'caf\xe9'
"$PARLEY_BIN" put "dump/$odd" "$odd" >/dev/null
"$PARLEY_BIN" put dump/timed --ttl 10m x >/dev/null
same "bytes on the command line" "$odd" "$("$PARLEY_BIN" get "dump/$odd")"
same "bytes in the environment of a command" "$odd" "$(PLACE=$odd "$PARLEY_BIN" lock bytes -- printenv PLACE)"
refused 2 'caf.xe9" is not UTF-8' lock "$odd" -- true
same "export" 2 "$("$PARLEY_BIN" export "$WORK/dump" --prefix dump/ --json | jq .keys)"
"$PARLEY_BIN" delete "dump/$odd" >/dev/null; "$PARLEY_BIN" delete dump/timed >/dev/null
check "import" "$PARLEY_BIN" import "$WORK/dump"
same "what was exported is back" "$odd" "$("$PARLEY_BIN" get "dump/$odd")"
lease=$("$PARLEY_BIN" get dump/timed --json | jq -r .lease)
same "and ends when it would have" true "$("$PARLEY_BIN" lease show "$lease" --json | jq '.ttl_ms | . > 500000 and . <= 600000')"
refused 1 'No space left' export /dev/full

# Files as people save them.
printf '\xef\xbb\xbf{"key":"s/1","value":"1"}\r\n\r\nnonsense\r\n{"key":"s/2","value":"2"}' >"$WORK/saved"
refused 1 'line 3: an object is expected' import "$WORK/saved"
same "the other lines are stored" "s/1 s/2" "$("$PARLEY_BIN" list --prefix s/ --keys | xargs)"
same "a transaction with a byte order mark" true "$(printf '\xef\xbb\xbf{"then":[]}' | "$PARLEY_BIN" txn - | jq .succeeded)"

# How far long work is, on a terminal alone.
line() { echo "echo '{\"key\":\"slow/$1\",\"value\":\"1\",\"ttl_ms\":60000}'"; }
slowly="{ $(line a); sleep 1.5; $(line b); } | '$PARLEY_BIN' import -"
terminal() { TERM=$1 script -qec "$2" /dev/null </dev/null | tr '\r' '\n'; }
seen=$(terminal xterm "$slowly")
check "a terminal is shown how far an import is" grep -qE '^imported [0-9]+ B, [0-9]+ B/s *$' <<<"$seen"
same "and then the result on a clean line" "2 of 2 lines stored" "$(tail -n 1 <<<"$seen")"
check "a narrow one sees the beginning" grep -qx 'imported *' <<<"$(terminal xterm "stty cols 10; $slowly")"
same "one that can't go back in a line sees nothing" "2 of 2 lines stored" "$(terminal dumb "$slowly" | xargs)"
no_output "nor does a log" bash -c "{ $slowly; } 2>&1 >/dev/null"
seen=$(terminal xterm "timeout --foreground -s INT 3 '$PARLEY_BIN' bench put --duration 9s --keys 100" || true)
check "so it is with a measurement" grep -qE '^put: [0-9,]+ requests, [0-9,]+/s, [0-9]s left *$' <<<"$seen"
check "and an interrupt leaves a clean line" grep -qxE ' +' <<<"${seen##*$'\n'}"

# Lists are tables for people, and JSON for programs.
for i in 1 2 3; do "$PARLEY_BIN" task add listed >/dev/null; done
"$PARLEY_BIN" task claim --worker w --kinds listed >/dev/null
same "a list that counts" "3 tasks: 1 claimed, 2 ready" "$("$PARLEY_BIN" task list --kind listed --table | tail -n 1)"
same "a list for programs" 3 "$("$PARLEY_BIN" task list --kind listed | jq '.items | length')"
for list in "lock show" "elect show" "semaphore show" "queue show" "queue peek q" "barrier show" "group list" "job list" \
    "schedule list" "worker list" "participant list" "events list" "inbox n1" "gossip show" "gossip detector"; do
    "$PARLEY_BIN" queue send q x >/dev/null
    check "$list --table" grep -qE '^(no|[0-9]+) [a-z]+s?(:.*)?$' <("$PARLEY_BIN" $list --table)
done
refused 1 'compacted' watch --key watched --from 1 --endpoints "$(curl -s -X POST "$(url 1)/compact?keep=0" >/dev/null; url 1)"

before_clock=$("$PARLEY_BIN" clock tick | jq .lamport)
same "clock: an event is one more" "$((before_clock + 1))" "$("$PARLEY_BIN" clock tick | jq .lamport)"
same "clock: a message's time is passed" 5001 "$("$PARLEY_BIN" clock observe '{"lamport":5000}' | jq .lamport)"
same "clock: two times" concurrent "$("$PARLEY_BIN" clock compare '{"vector":{"n1":2}}' '{"vector":{"n2":1}}' | jq -r .order)"
refused 1 'ahead of this node' clock observe '{"hlc":"2999-01-01T00:00:00.000Z/0000"}'
id=$("$PARLEY_BIN" events publish deploy v42 --ttl 10m --endpoints "$(url 1)" | jq -r .id)
printf 'from a pipe' | "$PARLEY_BIN" events publish deploy - --endpoints "$(url 2)" >/dev/null
followed() { [ "$(timeout 30 "$PARLEY_BIN" events follow --topic deploy --max 2 --endpoints "$(url 3)" | jq -r .body | sort | xargs)" = "from a pipe v42" ]; }
check "events: published by two nodes, followed on the third" followed
same "events: list" v42 "$("$PARLEY_BIN" events list --topic deploy --endpoints "$(url 1)" | jq -r --arg id "$id" '.items[] | select(.id == $id).body')"
same "events: show" n1 "$("$PARLEY_BIN" events show "$id" --endpoints "$(url 1)" | jq -r .origin)"
refused 3 'event' events show 1-18f2a-7
refused 2 'max' events follow --max 0
for kind in reliable atomic; do check "broadcast: $kind" "$PARLEY_BIN" broadcast --abstraction "$kind" --channel said "$kind"; done
printf 'piped' | "$PARLEY_BIN" broadcast --abstraction uniform --channel said - >/dev/null
said() { [ "$(get "$(url "$1")/inbox/n$1?channel=said" | jq -r '.items[].body' | sort | xargs)" = "atomic piped reliable" ]; }
for i in $NODES; do check "broadcast: n$i has all three" within 10 said "$i"; done
refused 2 'abstraction' broadcast hello
refused 2 'magic' broadcast --abstraction magic hello
same "spec: all algorithms" "raft membership link clock event broadcast lease lock election semaphore task job group" "$("$PARLEY_BIN" spec | sed -n 's/^\([a-z]*\): .*/\1/p' | xargs)"
same "spec: one" raft "$("$PARLEY_BIN" spec raft --json | jq -r .name)"
refused 3 'did you mean raft' spec raf
elected() { "$PARLEY_BIN" transitions --algorithm raft --endpoints "$(url "$1")" | grep -q "raft n$1: candidate -> leader, election won"; }
check "transitions: the leader's election" elected "$(leader)"
leased() { timeout 30 "$PARLEY_BIN" transitions --algorithm lease --subject watched --follow --max 2 --json --endpoints "$(url 3)" | jq -r .cause | xargs; }
leased >"$WORK/leased" &
follower=$!
sleep 0.5
"$PARLEY_BIN" lease grant --ttl 60s --id watched --endpoints "$(url 1)" >/dev/null
"$PARLEY_BIN" lease revoke watched --endpoints "$(url 2)" >/dev/null
wait "$follower"
same "transitions: followed" "granted revoked" "$(cat "$WORK/leased")"
refused 1 'there is no algorithm' transitions --algorithm paxos
refused 2 'max' transitions --max 0
refused 1 'enable-faults' fault list
refused 2 'ttl' fault link n1 n2 --block

# Also on the head of a stream.
hold=$(timeout 2 curl -sNi -X POST "$(url 1)/leases?ttl=5s&hold" -H 'Parley-Clock: 2026-01-01T00:00:00.000Z/0000' || true)
check "a stream's head carries the time" grep -qi '^parley-clock: 20' <<<"$hold"

before=$(leader)
check "transfer" "$PARLEY_BIN" transfer
sleep 0.3
check "another node leads" differs "$before" "$(leader)"

l=$(leader)
end 9 "$l"
check "a verb finds the nodes that live" "$PARLEY_BIN" put after-crash 1
same "and reads what it wrote" 1 "$("$PARLEY_BIN" get after-crash)"
dead_is_shown() { "$PARLEY_BIN" members --endpoints "$(url $((l % 3 + 1))),$(url $(((l + 1) % 3 + 1)))" | grep -qE "^n$l +voter +dead .* [0-9]+ +[0-9]+ +- +dead( +[0-9.-]+)?$"; }
check "members: the dead one, and how far behind it is" within 20 dead_is_shown
other=$((l % 3 + 1))
end 9 "$other"
cause_is_told() { grep -qE 'n[123] and n[123] do not respond to n[123]; a quorum is 2 of 3 nodes' <("$PARLEY_BIN" leader 2>&1); }
check "an error says who is dead" within 30 cause_is_told
start "$l"
start "$other"
wait_ready

same "examples in help texts fit a terminal" "[]" \
    "$("$PARLEY_BIN" --experimental-dump-help | jq -c '[.. | .discussion? // empty | split("\n")[] | select(startswith("  ") and length > 80)]')"

# A folder that was copied from another node, or is of another cluster.
end TERM 3
same "an orderly stop" 0 "$STATUS"
rm -rf "$WORK/copy"; cp -r "$WORK/n3" "$WORK/copy"
refused 1 'node' serve --name n2 --listen "127.0.0.1:$((PORT + 21))" --data-dir "$WORK/copy" --cluster "$(cluster)"
refused 1 'cluster' serve --name n3 --listen "127.0.0.1:$((PORT + 2))" --data-dir "$WORK/n3" --cluster "$(cluster)" --cluster-name other
start 3
wait_ready
