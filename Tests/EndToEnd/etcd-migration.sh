#!/usr/bin/env bash
# Moves keys, leases, roles and users from a real etcd to Parley while they change, and back to another etcd.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
export PARLEY_ENDPOINTS
PARLEY_ENDPOINTS=$(endpoints)
parley() { "$PARLEY_BIN" "$@"; }
old() { AT=$(etcd_url 20) ctl "$@"; }
new() { AT=$(etcd_url 22) ctl "$@"; }
# jq would round the lease IDs.
dump() { "$1" get '' --from-key -w json | sed -E 's/"lease":([0-9]+)/"lease":"\1"/g' | jq -c ".kvs[] | ${2:-.}"; }
are_equal() { dump "$1" "${3:-.}" >"$WORK/a" && dump "$2" "${3:-.}" >"$WORK/b" && [ -s "$WORK/a" ] && cmp "$WORK/a" "$WORK/b"; }
revision() { "$1" get x -w json | jq .header.revision; }
grant() { old lease grant "$1" | cut -d ' ' -f 2; }
follow() {
    : >"$WORK/follow.log"
    "$PARLEY_BIN" import --from-etcd "$(etcd_url 20)" --follow "$@" >>"$WORK/follow.log" 2>&1 &
    PID[follow]=$!
    within 60 logged following
}
logged() { grep -q "$1" "$WORK/follow.log"; }

for i in $NODES; do start_etcd "$i"; done
start_real_etcd 20
start_real_etcd 22
wait_ready
within 30 has_client_urls
for batch in 1 2 3; do
    jq -n --arg batch "$batch" '{success: [range(100) | {request_put: {key: ("k/\($batch)/\(.)" | @base64), value: "/wA="}}]}' |
        get "$(etcd_url 20)/v3/kv/txn" -d @- >/dev/null
done
holder=$(grant 600) waiter=$(grant 700) unused=$(grant 800) revoked=$(grant 900)
{
    head -c 1400000 /dev/urandom | old put large
    get "$(etcd_url 20)/v3/kv/put" -d '{"key":"AA=="}'
    old put lock/z 1 --lease "$holder" && old put lock/a 1 --lease "$waiter"
    old put revoked 1 --lease "$revoked" && old put detached 1 --lease "$holder"
    old role add app && old role grant-permission app readwrite k/ --prefix && old role grant-permission app read a m
    old user add alice:pw && old user grant-role alice app
} >/dev/null

follow
ctl put early 1 >/dev/null
check "a write to the target stops the copy" within 30 logged "another client has changed keys"
end TERM follow
check "a target with keys is refused" fails_with "is not empty" parley import --from-etcd "$(etcd_url 20)"
check "and so is the target as the source" fails_with "same cluster" parley import --from-etcd "$(etcd_url 1)" --replace
check "an unreachable source is named" fails_with "$(etcd_url 30)" parley import --from-etcd "$(etcd_url 30)" --replace
same "none of them deleted a key" 1 "$(parley get early)"

follow --replace
signal STOP follow
{ old put k/1/1 changed && old del k/1/2 && old compaction "$(revision old)"; } >/dev/null
signal CONT follow
check "a compaction of changes that were not copied is an error" within 30 logged "compacted; the copy is incomplete"
end TERM follow

follow --replace
killed=$(leader)
end KILL "$killed"
signal STOP follow
{
    for _ in 1 2 3 4; do head -c 1400000 /dev/urandom | old put large; done
    old put k/1/1 again && old del k/2/ --prefix && old put k/2/5 recreated
    old lease revoke "$revoked" && old put detached 2 && old put k/3/3 attached --lease "$waiter"
} >/dev/null
signal CONT follow
start_etcd "$killed"
end TERM follow
same "the cut-over succeeds after the loss of the leader" 0 "$STATUS"
wait_ready
check "keys, values, revisions, versions and leases are equal" are_equal old ctl
check "Parley continues above etcd's revision" test "$(revision ctl)" -gt "$(revision old)"
check "a lease without keys keeps its ID and time" grep -q 'TTL(800s)' <<<"$(ctl lease timetolive "$unused")"
same "roles and users are equal" "$(old role get app && old user get alice)" "$(ctl role get app && ctl user get alice)"
check "a watch from etcd's last revision fails with compacted" fails_with compacted ctl watch k --rev "$(($(revision old) + 1))"
check "the replicas agree" parley verify

get -X POST "$(url 1)/leases?id=named&ttl=500s" >/dev/null
parley put native 1 --lease named >/dev/null
check "the way back" parley export --to-etcd "$(etcd_url 22)"
check "keeps keys, values and leases" are_equal ctl new '[.key, .value, .lease]'
same "and the order of a lock's waiters" "lock/z lock/a" "$(new get lock/ --prefix --sort-by create --keys-only | xargs)"
lease=$(new get native -w fields | awk '/"Lease"/ { print $3 }')
check "and the time of a named lease" grep -q 'TTL(500s)' <<<"$(new lease timetolive "$(printf %x "$lease")")"
same "and roles" "$(old role get app)" "$(new role get app)"
