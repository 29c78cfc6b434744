#!/usr/bin/env bash
# Placement keeps a namespace on the nodes with its etcd, Consul and DNS ports, and the doctor reports when it can't.
# shellcheck source=Tests/EndToEnd/dns-lib.sh
. "$(dirname "$0")/dns-lib.sh"
etcd=127.0.0.1:$((PORT + 10)) consul=127.0.0.1:$((PORT + 11))
start_with_ports() {
    start_dns 3 --listen-etcd "team=$etcd" --listen-consul "team=$consul" --dns-publish 'team/*' "$@"
}
responses() {
    echo "$(status "http://$etcd/v3/kv/range" -d '{"key":"aw=="}') $(status "http://$consul/v1/kv/k")" \
        "$(rcode 3 web.service.team.ns.parley)"
}
findings() { # findings TEXT
    get "$(url 1)/doctor" | jq --arg text "$1" '[.findings[] | select(.code == "port_unavailable" and (.detail | contains($text)))] | length'
}
metric() { get "$(url 3)/metrics" | sed -n 's/^parley_namespace_ports_unavailable //p'; }

serve() { timeout 10 "$PARLEY_BIN" serve --name n1 --data-dir "$WORK/unused" --listen "$etcd" "$@"; }
check "two options with one address are named" fails_with "in use by --listen" serve --listen-consul "team=$etcd"
check "DNS takes its namespaces from another option" fails_with --dns-publish serve --listen-dns "team=$consul"

start 1
start_dns 2
start_with_ports
wait_ready
becomes "the doctor reports each port of a missing namespace" 3 findings "does not exist"
quietly ns create team --replicas 1
quietly put --ns team k v
get -o /dev/null -X PUT "$(url 1)/ns/team/services/web/a" --json '{"address":"10.0.0.1","port":80}'
becomes "a new namespace is placed on the node with its ports" "200 200 NOERROR" responses
becomes "and the findings end" 0 findings team

quietly members drain n3
becomes "a drain moves it away" "503 500 SERVFAIL" responses
becomes "which the doctor reports" 3 findings "no replica on any node"
same "and so does a metric" 3 "$(metric)"
same "and the log, once for each port" 3 "$(grep -c "'team' has no replica on any node" "$WORK/n3.log")"
quietly members drain n3 --cancel
becomes "it returns when the drain is cancelled" "200 200 NOERROR" responses
becomes "and the metric is reset" 0 metric

becomes "DNS fails on a node that does not name the namespace" SERVFAIL rcode 2 web.service.team.ns.parley
becomes "which the doctor reports" 1 findings "not in --dns-publish"

quietly ns set team --nodes n1
becomes "a pin to other nodes is named as the cause" 3 findings "is pinned"
end TERM 2
start 2 --listen-consul "team=127.0.0.1:$((PORT + 12))"
wait_ready
quietly ns set team --nodes n2
becomes "another node's port suffices" 0 findings "Consul port"
end KILL 2
becomes "but not while that node is down" 3 metric
start 2
wait_ready
quietly ns set team --replicas 1
becomes "the doctor's command moves the namespace back" "200 200 NOERROR" responses
same "PARLEY_NS may come from a Windows file" v "$(PARLEY_NS=$'team\r' parley get k)"
check "but a blank name is rejected" fails_with "is blank" parley get k --ns " "

quietly backup "$WORK/all.parley"
end_all
rm -rf "$WORK"/n[123]
for i in $NODES; do
    quietly restore "$WORK/all.parley" --name "n$i" --data-dir "$WORK/n$i" --cluster "$(cluster)" --cluster-name second
done
start 1 --cluster-name second
start 2 --cluster-name second
start_with_ports --cluster-name second
becomes "after a restore, it moves to the node with its ports" "200 200 NOERROR" responses

quietly members remove n3
names_removal() { ask 3 web.service.team.ns.parley | grep 'was removed' >/dev/null; }
check "DNS on a removed node names the cause" within 30 names_removal
