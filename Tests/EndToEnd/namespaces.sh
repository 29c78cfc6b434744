#!/usr/bin/env bash
# Namespaces on three voters and two learners: isolation, routing, failures, moves, deletion and bad input.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
up() { if [ "$1" -le 3 ]; then start "$1" --enable-faults; else start "$1" --enable-faults --join "$(url 1)" --as learner; fi; }
parley() { PARLEY_ENDPOINTS=${AT:-$(url 1)} "$PARLEY_BIN" "$@"; }
call() { curl -sL -m 15 "$@"; }
code() { call "$@" | jq -r .code; }
header() { curl -s -m 15 -o /dev/null -w "%header{$1}" "${@:2}"; }
placement() { call "$(url "${2:-1}")/ns/$1" | jq -r '.state + " " + (.nodes | sort | join(","))'; }
is_placed() { [ "$(placement "$1" "${3:-1}")" = "ready $2" ]; }
reads() { [ "$(call "$(url "$1")$2")" = "$3" ]; }
writes() { [[ $(status -L -X PUT "$(url "$1")$2?timeout=1s" -d x) == 20? ]]; }
finds() { call "$(url "$1")/doctor" | jq -e --arg code "$2" 'any(.findings[]; .code == $code)' >/dev/null; }
is_healthy() { call "$(url 1)/doctor" | jq -e 'all(.findings[]; .code | startswith("namespace") | not)' >/dev/null; }
directories() { find "$WORK/n$1/groups" -mindepth 1 -maxdepth 1 -name "$2-*" | wc -l; }
has_no_directory() { [ "$(directories "$1" "$2")" = 0 ]; }
is_voter() { [ "$(status "$(url "$1")/ns/$2/readyz")" = 200 ]; }
has_ended() { ! kill -0 "$1" 2>/dev/null; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }

for i in 1 2 3; do up "$i"; done
wait_ready
for i in 4 5; do up "$i" && within 30 is_ready "$i"; done
parley placement set --pause >/dev/null

# Creation and isolation
same "a namespace is created" 201 "$(status -X PUT "$(url 1)/ns/a" --json '{"nodes":["n1","n2","n3"]}')"
same "the first write, through another node, waits until it is ready" 2 "$(call -X PUT "$(url 2)/ns/a/kv/k" -d in-a | jq .revision)"
same "creating it again changes nothing" 200 "$(status -X PUT "$(url 2)/ns/a")"
parley ns create b >/dev/null
check "the next one goes to the nodes with the fewest replicas" within 15 is_placed b n1,n4,n5
parley put --ns b k in-b >/dev/null
parley put k in-default >/dev/null
for i in 1 2 3 4 5; do
    same "n$i serves each namespace's own value" "in-a in-b in-default in-default" \
        "$(for path in /ns/a /api/v1/ns/b /ns/default ''; do call "$(url "$i")$path/kv/k"; echo; done | xargs)"
done
same "the command line works through a node without a replica" in-a "$(AT=$(url 4) PARLEY_NS=a parley get k)"
same "Location keeps the prefix" /ns/a/kv/new "$(header Location -X PUT "$(url 1)/ns/a/kv/new" -d 1)"
check "and so does Link" grep -q '^</ns/a/kv?' <<<"$(header Link "$(url 1)/ns/a/kv?limit=1")"
same "a lock of the same name is independent, and a child command stays in the namespace" in-a \
    "$(parley lock deploy -- "$PARLEY_BIN" lock --ns a deploy -- "$PARLEY_BIN" get k)"
call -X POST "$(url 4)/ns/b/tasks" --json '{"kind":"thumb"}' >/dev/null
same "tasks are separate" "204 200" "$(for ns in a b; do status -X POST "$(url 1)/ns/$ns/tasks/claim?worker=w&kinds=thumb"; echo; done | xargs)"
head -c 1500000 /dev/zero | tr '\0' x >"$WORK/large"
for i in 1 2; do printf '{"key":"big%s","value":"%s"}\n' "$i" "$(cat "$WORK/large")"; done >"$WORK/import"
check "an import may be as large as in the default namespace" parley import --ns a "$WORK/import"

# Bad input
same "an unknown namespace" namespace_not_found "$(code "$(url 2)/ns/nowhere/kv/k")"
same "is not the exit code of a missing key" 1 "$(parley get --ns nowhere k 2>/dev/null || echo $?)"
same "an invalid name" bad_request "$(code -X PUT "$(url 1)/ns/Upper")"
same "the name default" bad_request "$(code -X DELETE "$(url 1)/ns/default?confirm=default")"
same "an even number of replicas" invalid "$(code -X PUT "$(url 1)/ns/c" --json '{"replicas":2}')"
same "an unknown node" member_not_found "$(code -X PUT "$(url 1)/ns/c" --json '{"nodes":["n9"]}')"
same "an existing name with other settings" already_exists "$(code -X PUT "$(url 1)/ns/a" --json '{"replicas":5}')"
same "a deletion without confirmation" bad_request "$(code -X DELETE "$(url 1)/ns/a")"
same "broadcasts are not part of a namespace" no_such_route "$(code -X POST "$(url 1)/ns/a/broadcast?abstraction=atomic" -d x)"
same "nor is the membership" no_such_route "$(code -X DELETE "$(url 1)/ns/a/members/n2")"
same "nor are peer routes" no_such_route "$(code "$(url 1)/ns/default/peer/cluster")"

# A move, under a writer, a watch and a held lock
"$PARLEY_BIN" watch --ns a --prefix count/ --from 1 --json --endpoints "$(url 5)" >"$WORK/watch" 2>/dev/null &
PID[99]=$!
token=$(call -X POST "$(url 1)/ns/a/locks/held/acquire?owner=me&ttl=10m" | jq .token)
(for n in $(seq 60); do AT=$(url 1),$(url 4) parley put --ns a "count/$n" "$n" >/dev/null || exit; sleep 0.03; done) &
writer=$!
parley ns set a --nodes n3,n4,n5 >/dev/null
check "a namespace moves to other nodes" within 30 is_placed a n3,n4,n5
check "no write fails meanwhile" wait "$writer"
has_seen_all() { [ "$(grep -o '"count/[0-9]*"' "$WORK/watch" | tr -dc '0-9\n' | xargs)" = "$(seq 60 | xargs)" ]; }
check "the watch sees each write once, in order" within 15 has_seen_all
end TERM 99
same "the lock is still held" 200 "$(status -L "$(url 1)/ns/a/locks/held/check?token=$token")"
check "the old nodes delete their copies" within 15 has_no_directory 1 2
parley ns set a --nodes n1,n4,n5 >/dev/null
check "a replica returns to an earlier node" within 30 is_placed a n1,n4,n5
end KILL 3
parley ns set a --nodes n3,n4,n5 >/dev/null
same "a move to a dead node waits" "moving n3,n4,n5" "$(placement a)"
parley ns set a --nodes n1,n4,n5 >/dev/null
check "and can be reverted" within 15 is_placed a n1,n4,n5
up 3
check "and the replicas agree" parley verify --ns a

# Failures
parley ns create solo --nodes n5 >/dev/null
parley put --ns solo k alone >/dev/null
end KILL 4
check "a namespace survives the loss of one replica" within 10 writes 2 /ns/a/kv/after-kill
check "the doctor reports the missing replica" within 20 finds 1 namespace_degraded
rm -rf "$WORK/n4/groups"
up 4
check "a lost replica is rebuilt" within 30 is_voter 4 a
check "with its data" reads 4 "/ns/a/kv/k?consistency=stale" in-a
check "and the doctor is satisfied" within 20 is_healthy
call -X POST "$(url 1)/faults/partition?ttl=1m" --json '{"groups":[["n1"],["n2","n3","n4","n5"]]}' >/dev/null
check "the majority of a partition accepts writes" within 10 writes 4 /ns/a/kv/split
same "the minority serves no linearizable read" 503 "$(status "$(url 1)/ns/a/kv/k?timeout=500ms")"
call -X DELETE "$(url 1)/faults" >/dev/null
end KILL 2
end KILL 3
end KILL 5
up 5
check "without the root group's quorum, a namespace works, also after a restart" within 20 writes 5 /ns/b/kv/no-root
check "as does one with a single replica" within 10 reads 5 /ns/solo/kv/k alone
same "an unknown name is then not reported as missing" 503 "$(status "$(url 5)/ns/nowhere/kv/k")"
end TERM 5
same "a node with replicas stops cleanly" 0 "$STATUS"
mv "$WORK/n5/groups/4-1" "$WORK/solo"
for i in 2 3 5; do up "$i"; done
within 30 is_ready 5
same "a sole replica that is lost is not served as empty" namespace_unavailable "$(code "$(url 5)/ns/solo/kv/k?timeout=500ms")"
check "and the doctor reports it" within 10 finds 1 namespace_unavailable
check "a backup fails and names it" grep -q 'namespace solo: .*missing' <(parley backup "$WORK/backup" 2>&1 || true)
parley ns set solo --nodes n2 >/dev/null
same "moving it does not hide the cause" namespace_unavailable "$(code "$(url 2)/ns/solo/kv/k?timeout=500ms")"
parley ns set solo --nodes n5 >/dev/null
mv "$WORK/solo" "$WORK/n5/groups/4-1"
check "it is served again when its directory returns" within 15 reads 5 /ns/solo/kv/k alone

# Membership
within 15 is_placed solo n5
same "a node with the only replica can't be removed" unsafe_membership "$(code -X DELETE "$(url 1)/members/n5")"
parley ns set solo --replicas 3 >/dev/null
check "a namespace grows" within 30 is_placed solo n2,n3,n5
end KILL 5
within 20 finds 1 namespace_degraded
same "a node can't be removed while another replica of its namespace is down" unsafe_membership "$(code -X DELETE "$(url 1)/members/n4")"
same "nor while a namespace is pinned to it" unsafe_membership "$(code -X DELETE "$(url 1)/members/n5")"
parley ns set a --replicas 3 >/dev/null
parley members remove n5 >/dev/null
check "removing a dead node rebuilds its replicas elsewhere" within 30 is_placed solo n1,n2,n3
check "all of them" within 30 is_placed a n1,n2,n4
check "with their data" reads 1 /ns/solo/kv/k alone
same "more replicas than nodes" invalid "$(code -X PATCH "$(url 1)/ns/a" --json '{"replicas":5}')"

# Deletion
revision=$(call -X PUT "$(url 1)/ns/a/kv/last" -d 1 | jq .revision)
curl -sN -m 30 -D "$WORK/stream-head" "$(url 1)/ns/a/watch?prefix=" >/dev/null &
stream=$!
within 5 grep -qs "^HTTP/1.1 200" "$WORK/stream-head"
parley ns delete a --confirm a >/dev/null
check "deleting a namespace ends its streams" within 15 has_ended "$stream"
same "requests then fail" namespace_not_found "$(code "$(url 2)/ns/a/kv/k")"
check "and its data is removed" within 15 has_no_directory 4 2
parley ns create a >/dev/null
same "the name can be used again, for an empty store" key_not_found "$(code "$(url 1)/ns/a/kv/k")"
check "whose revisions start above the old ones" test "$(call -X PUT "$(url 1)/ns/a/kv/k" -d 1 | jq .revision)" -gt "$revision"
check "as do its fencing tokens" test "$(call -X POST "$(url 1)/ns/a/locks/other/acquire?owner=me" | jq .token)" -gt "$token"
same "a lock that was held at the deletion is not granted yet" lock_held "$(code -X POST "$(url 1)/ns/a/locks/held/acquire")"
