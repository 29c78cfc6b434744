#!/usr/bin/env bash
# Disks are replaced one at a time, gated only by /readyz. Also the stop check, the leaders after a restart, and a node
# that returns after its namespace was deleted.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
TENANTS=8
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)" --timeout 30s; }
exit_code() { parley "$@" >/dev/null 2>&1 && echo 0 || echo $?; }
at_risk() { curl -s -m 15 "$(url 1)/members/$1/check-stop" | jq -r '[.at_risk[].name] | join(" ")'; }
start_all
wait_ready
within 20 parley ns create carts --shards 9 >/dev/null
for k in $(seq $TENANTS); do within 20 parley ns create "t$k" >/dev/null; done
for k in $(seq 24); do parley put --ns carts "k$k" v >/dev/null; done

curl -s -m 15 -A kube-probe/1.34 -o /dev/null "$(url 1)/startupz"
check "a kubelet's probe that needs a leader is reported" within 10 grep -q 'probe /livez' "$WORK/n1.log"
same "any node of a healthy cluster may be stopped" 0 "$(exit_code members check-stop n2 --wait 30s)"
same "the check covers all groups, also below a namespace's URL" $((TENANTS + 2)) \
    "$(parley members check-stop n3 --wait 30s --ns carts | jq .groups)"
same "an unknown member is not found" 3 "$(exit_code members check-stop n9)"
for i in 3 2 1; do
    end KILL $i
    [ $i != 3 ] || same "no second node may be stopped" 4 "$(exit_code members check-stop n2)"
    rm -r "$WORK/n$i"
    start $i
    NODES=$i wait_ready
done
same "no key is lost" 24 "$(get -m 30 "$(url 1)/ns/carts/kv?count&timeout=20s" | jq .count)"

leads_its_share() {
    [ "$(get "$(url 1)/ns/carts.0/leader" "$(url 1)/ns/t[1-$TENANTS]/leader" | jq -s 'map(select(.name == "n1")) | length')" -ge 3 ]
}
check "the node that started last leads its share again" within 40 leads_its_share
for name in carts $(seq -f t%g $TENANTS); do parley ns delete "$name" --confirm "$name" >/dev/null; done

for name in cache lost; do
    parley ns create $name --nodes n3 >/dev/null
    parley put --ns $name old v >/dev/null
done
same "only replicas are at risk" "cache lost" "$(at_risk n3)"
group=$(parley ns show lost | jq .group)
end TERM 3
rm -r "$WORK/n3/groups/$group"-*
head -c 1000000 /dev/zero >"$WORK/value"
parley put backlog v >/dev/null
many 10 "$(url 1)/kv/backlog" -X PUT --data-binary "@$WORK/value"
same "a deletion is pending while the only replica is down" 504 "$(status -X DELETE "$(url 1)/ns/cache?confirm=cache&timeout=1s")"
same "and its name is not free yet" 409 "$(status -X PUT "$(url 1)/ns/cache")"
start 3
for _ in $(seq 3000); do
    code=$(status -X POST "$(url 3)/ns/cache/locks/deploy/acquire?ttl=5m")
    case $code in 000 | 503) ;; *) break ;; esac
done
same "a restarted node does not grant a lock in its deleted copy" 404 "$code"
check "a lost group does not keep its node unready" wait_ready
check "and the log names it" within 5 grep -q 'is ready, although .* replica of lost' "$WORK/n3.log"
