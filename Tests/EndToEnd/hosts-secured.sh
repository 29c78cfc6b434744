#!/usr/bin/env bash
# A host joins a restored cluster with TLS and authentication, takes its share of four groups, and is drained.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
certs=$WORK/certs
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 --node n4=127.0.0.1 >/dev/null
printf 'cacert = "%s"\n' "$certs/ca.crt" >"$WORK/.curlrc"
export CURL_HOME=$WORK PARLEY_CA=$certs/ca.crt
up_all() {
    local i
    for i in $NODES; do start "$i" --tls-cert "$certs/n$i.crt" --tls-key "$certs/n$i.key" --tls-ca "$certs/ca.crt" "$@"; done
    wait_ready
}
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)"; }
root() { curl -s -m 15 -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$@"; }
hosts() { root "$(url 1)/placement" | jq -e "(.moves | length) == 0 and any(.nodes[]; .name == \"n4\" and .replicas == $1)" >/dev/null; }
is_packed() { root "$(url 1)/ns/s" | jq -e '[.groups[].group] | unique | length == 1' >/dev/null; }
count() { root "$(url 4)/ns/s/kv?count" | jq .count; }

up_all
parley ns create s --shards 4 >/dev/null
for name in a b c; do parley ns create "$name" >/dev/null; done
for n in $(seq 12); do parley put --ns s "k$n" x >/dev/null; done
PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
parley auth enable >/dev/null
parley backup "$WORK/all.parley" >/dev/null
end_all
rm -rf "$WORK"/n[123]
for i in $NODES; do
    "$PARLEY_BIN" restore "$WORK/all.parley" --name "n$i" --data-dir "$WORK/n$i" --cluster "$(cluster)" --cluster-name second >/dev/null
done
up_all --cluster-name second
check "the restored shards are packed into one group" within 60 is_packed

"$PARLEY_BIN" serve --name n4 --listen "127.0.0.1:$((PORT + 3))" --data-dir "$WORK/n4" --join "$(url 1)" --as host \
    --tls-cert "$certs/n4.crt" --tls-key "$certs/n4.key" --tls-ca "$certs/ca.crt" </dev/null >>"$WORK/n4.log" 2>&1 &
PID[4]=$!
check "the host takes its share of the replicas" within 30 hosts 3
same "it serves the restored keys of all shards" 12 "$(count)"
same "but not to an anonymous client" 401 "$(status "$(url 4)/ns/s/kv?count")"
parley members drain n4 >/dev/null
check "a drain moves its replicas away" within 30 hosts 0
root -o /dev/null -X PUT "$(url 4)/ns/s/kv/later" -d x
same "it then relays writes and reads" 13 "$(count)"

parley members drain n4 --cancel >/dev/null
parley ns create single --nodes n3 >/dev/null
parley put --ns single k kept >/dev/null
parley ns set single --replicas 1 >/dev/null
check "a removal first drains a node that has an only replica" parley members remove n3
same "so its keys survive" kept "$(parley get --ns single k)"
