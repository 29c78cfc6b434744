#!/usr/bin/env bash
# The DNS port as dig sees it: records, bad clients, namespaces, partitions, restarts and authentication.
# shellcheck source=dns-lib.sh
source "$(dirname "$0")/dns-lib.sh"
serve() { timeout 30 "$PARLEY_BIN" serve --name x --listen "127.0.0.1:$((PORT + 8))" --data-dir "$WORK/x" "$@"; }
listen=(--listen-dns "127.0.0.1:$(dns_port 1)")
check "an invalid address is explained" fails_with host:port serve --listen-dns "$(dns_port 1)"
check "so is an invalid domain" fails_with '"a..b"' serve "${listen[@]}" --dns-domain a..b
check "an invalid pattern" fails_with '"*-web"' serve "${listen[@]}" --dns-publish '*-web'
check "an empty list" fails_with "is empty" serve "${listen[@]}" --dns-publish ''
check "and an option without the port" fails_with "need --listen-dns" serve --dns-publish web

start_dns 1 --enable-faults --dns-max-lag 5s --dns-domain parley,consul,dc1.consul
start_dns 2 --enable-faults --dns-max-lag 5s --dns-publish 'we*,orders/cart'
start_dns 3 --enable-faults
wait_ready
check "a port in use is explained" fails_with "in use" serve "${listen[@]}"
within 30 quietly service register db --address 10.0.0.9
quietly service register Web --id a --address 10.0.0.7 --port 80 --tag V2 --weight 5 --ttl 1h
quietly service register web --id b --address fd00::7 --port 81
quietly service register mail --address mail.example.test --port 25
web=web.service.parley
becomes "a host name is an alias" mail.example.test. records 1 mail.service.parley
same "A and AAAA" 10.0.0.7,fd00::7 "$(records 1 $web A $web AAAA)"
same "SRV, by tag and in Consul's zone" "1 5 80 0a000007.addr.dc1.consul." "$(records 1 _web._v2.service.dc1.consul SRV)"
same "a target resolves" 10.0.0.7 "$(records 1 +tcp 0a000007.addr.consul)"
same "SOA" "ns.parley. hostmaster.parley. 1 3600 600 86400 0" "$(records 1 parley SOA)"
same "unknown, empty and foreign names" "NXDOMAIN NOERROR REFUSED" \
    "$(rcode 1 no.service.parley) $(rcode 1 $web TXT) $(rcode 1 example.test)"
check "responses are counted" grep -qxF 'parley_dns_responses_total{code="REFUSED"} 1' <(get "$(url 1)/metrics")
quietly service heartbeat web a --status warn
becomes "a warning changes the weight" "1 1 80 0a000007.addr.parley." records 1 v2.$web SRV
get -X PUT "$(url 1)/services/same/[1-3]" --json '{"address":"10.0.0.1"}' >/dev/null
becomes "equal records are merged" 10.0.0.1 records 1 same.service.parley
for n in {1..150}; do get -X PUT "$(url 1)/services/big/$n" --json "{\"address\":\"10.0.1.$n\"}" >/dev/null; done
count() { ask 1 +short big.service.parley SRV "$@" | grep -c addr; }
becomes "a truncated answer is completed over TCP" 150 count
same "datagrams are filled" "11 101" "$(count +ignore +noedns) $(count +ignore +bufsize=8192)"
for case in pipelined fragmented malformed idle; do
    check "$case clients" python3 "$(dirname "$0")/dns_clients.py" "$(dns_port 1)" $case
done

quietly ns create orders
quietly ns create solo --nodes n3
for ns in orders solo; do quietly service register cart --ns $ns --address 10.0.0.5; done
cart=cart.service.orders.ns.parley
same "namespaces are separate" "NXDOMAIN NXDOMAIN" "$(rcode 1 cart.service.parley) $(rcode 1 web.service.no.ns.parley)"
same "only a node with a replica answers" "SERVFAIL NOERROR" "$(rcode 1 cart.service.solo.ns.parley) $(rcode 3 cart.service.solo.ns.parley)"
follower=$(get "$(url 1)/ns/orders/leader" | jq 'if .name == "n1" then 2 else 1 end')
is_quiescent() { grep -qx 'parley_namespace_replicas_quiescent 1' <(get "$(url "$follower")/metrics"); }
within 60 is_quiescent
sleep 5.5 # Longer than --dns-max-lag, and shorter than a quiescent group's heartbeat.
same "a query wakes a quiescent namespace" 10.0.0.5 "$(records "$follower" $cart)"

delay() { ask "$@" | sed -n 's/^;; Query time: \([0-9]*\) msec/\1/p'; }
is_prompt() { [ "$(delay "$@")" -lt 300 ]; }
check "a current node answers at once" within 10 is_prompt 3 $web
get -X POST "$(url 1)/faults/partition?ttl=5m" --json '{"groups":[["n1"],["n2"],["n3"]]}' >/dev/null
for i in 1 2; do becomes "isolated node $i stops answering" SERVFAIL rcode "$i" $web; done
sleep 2 # Node 3 may have been the last leader.
same "but not without --dns-max-lag" 10.0.0.7 "$(records 3 $web)"
for name in $web "+tcp $web" no.service.parley web.service.no.ns.parley $cart; do
    read -ra words <<<"$name"
    check "it answers $name after current nodes" test "$(delay 3 "${words[@]}")" -ge 350
done
end_all
start_dns 3 --dns-max-lag 1h
becomes "with that option, a restarted node does not answer from its disk" SERVFAIL rcode 3 $web
start_dns 2 --dns-publish 'we*,orders/cart'
wait_ready
rm -r "$WORK/n1"
start_dns 1
first_answer() { answer=$(rcode 1 $web || true) && [[ $answer =~ NOERROR|NXDOMAIN ]]; }
within 60 first_answer
same "a node that lost its disk denies no service" NOERROR "$answer"

PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
check "enabling authentication warns of its effect" says 'warning: DNS .* --dns-publish' parley auth enable
becomes "authentication hides all services" NXDOMAIN rcode 1 $web
check "the doctor reports that" within 30 fails_with dns_unpublished parley doctor --json
check "so do the log and dig" grep -q -- --dns-publish <(grep -q -- --dns-publish "$WORK/n1.log" && ask 1 $web)
becomes "published services stay" 10.0.0.5,10.0.0.7 records 2 $web $cart
same "others are denied, whether or not they exist" "NXDOMAIN NXDOMAIN NXDOMAIN" \
    "$(rcode 2 db.service.parley) $(rcode 2 no.service.parley) $(rcode 2 web.service.orders.ns.parley)"
end_all
start_dns 2 --dns-publish 'we*,orders/cart'
becomes "they outlast a restart without a quorum" 10.0.0.5,10.0.0.7 records 2 $web $cart
end_all
start_dns 1
sleep 6
becomes "a node that has users and no such list waits for a leader" SERVFAIL rcode 1 $web
end_all
unset PARLEY_AUTH_TOKEN

quietly certs "$WORK/certs" --node x=127.0.0.1
"$PARLEY_BIN" serve --name x --listen "127.0.0.1:$PORT" --data-dir "$WORK/tls" "${listen[@]}" \
    --tls-cert "$WORK/certs/x.crt" --tls-key "$WORK/certs/x.key" --tls-client-ca "$WORK/certs/ca.crt" 2>"$WORK/n4.log" &
PID[4]=$!
becomes "client certificates hide all services too" NXDOMAIN rcode 1 $web
end_all

"$PARLEY_BIN" dev --port "$PORT" --dns --dns-port "$(dns_port 1)" --data-dir "$WORK/dev" >"$WORK/n5.log" 2>&1 &
PID[5]=$!
within 60 grep -qs "dig @" "$WORK/n5.log"
within 30 quietly service register web --address 10.0.0.7 --port 80
becomes "parley dev serves DNS" "1 1 80 0a000007.addr.parley." records 3 $web SRV
check "a query without a question gets an OPT record" grep -q 'EDNS: version' <(ask 1 +header-only)
end TERM 5
