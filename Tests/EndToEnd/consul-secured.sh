#!/usr/bin/env bash
# Consul's command line, Prometheus, Traefik, Vault and Patroni's Consul module with TLS, each with a token that has only the
# permissions in the manual. Then the cluster is restored from a backup, and a node joins. CONSUL_TOOLS is as in consul-acceptance.sh.
# shellcheck source=Tests/EndToEnd/dns-lib.sh
. "$(dirname "$0")/dns-lib.sh"
# shellcheck source=Tests/EndToEnd/consul-lib.sh
. "$(dirname "$0")/consul-lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
tools=${CONSUL_TOOLS:-$(tool clients)}
# A database driver within Vault would otherwise look for a cloud's metadata service and a session bus.
export CHECKPOINT_DISABLE=1 SNOWFLAKE_DISABLE_PLATFORM_DETECTION=true AWS_EC2_METADATA_DISABLED=true DBUS_SESSION_BUS_ADDRESS=/dev/null
CONSUL_SCHEME=https web_port=$((PORT + 60)) proxy=127.0.0.1:$((PORT + 61)) prometheus=127.0.0.1:$((PORT + 62))
vault_api=127.0.0.1:$((PORT + 63)) # Vault also takes the next port

dns_port() { echo $((PORT + 39 + $1)); } # the usual port of n1 is n4's native one
up() {
    start_dns "$1" --listen-consul "$(consul_address "$1")" --dns-publish web,vault --check-networks 127.0.0.1/32 \
        --tls-cert "$WORK/certs/n$1.crt" --tls-key "$WORK/certs/n$1.key" --tls-ca "$PARLEY_CA" "${@:2}"
}
run() { "${@:2}" </dev/null >>"$WORK/n$1.log" 2>&1 & PID[$1]=$!; } # run NAME COMMAND...
token() { cat "$WORK/$1.token"; }
consul() { # consul USER NODE ARGUMENT...
    CONSUL_HTTP_TOKEN=$(token "$1") CONSUL_HTTP_ADDR=$(consul_url "$2") CONSUL_CACERT=$PARLEY_CA timeout 60 "$tools/bin/consul" "${@:3}"
}
silently() { "$@" >/dev/null; }
passing() { TOKEN=$(token root) v1 "$1" "health/service/$2?passing" | jq -c 'map(.Service.Port)'; } # passing NODE SERVICE
ports() { ask "$1" "$2.service.parley" SRV +short | cut -d' ' -f3 | sort | paste -sd,; }
heartbeat() { TOKEN=$(token app) v1_status "$1" "agent/check/$2/service:web" -X PUT; } # heartbeat NODE pass|fail

parley certs "$WORK/certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 --node n4=127.0.0.1 >/dev/null
echo "cacert = \"$PARLEY_CA\"" >"$WORK/.curlrc"
for i in $NODES; do up "$i"; done
wait_ready
enable_authentication
grant app 'read,write=kv:app/*' acquire=leases read,write=services:web
grant prometheus read=services:web
grant traefik read=services:web
grant vault 'read,write=kv:vault/*' acquire=leases write=services:vault
grant patroni 'read,write=kv:service/orders/*' acquire=leases admin=services:orders
mkdir "$WORK/web"
touch "$WORK/web/primary"
run web python3 -m http.server -b 127.0.0.1 -d "$WORK/web" "$web_port"

check "consul kv writes a key" silently consul app 1 kv put app/greeting hello
same "and reads it on another node" hello "$(consul app 2 kv get app/greeting)"
check "a key outside the prefix is denied" fails_with "403 (Permission denied" consul app 1 kv put other value
echo parley-a-b >"$WORK/wrong.token"
check "a wrong token is refused" fails_with "403 (ACL not found" consul wrong 1 kv put app/other value
: >"$WORK/anonymous.token"
check "so is a request without one" fails_with "the request has no token" consul anonymous 1 kv put app/other value
take_turns() (
    for i in $NODES; do consul app "$i" lock app/mutex "echo in; sleep 0.5; echo out" >>"$WORK/turns" & done
    wait
    xargs <"$WORK/turns"
)
same "consul lock admits one holder at a time" "in out in out in out" "$(take_turns)"
same "consul lock -n takes a permit" held "$(consul app 1 lock -n 2 app/permits echo held)"
register() { # register NODE TTL
    jq -n --argjson port "$web_port" --arg ttl "$2" '{service: {name: "web", address: "127.0.0.1", $port,
        tags: ["traefik.http.routers.web.rule=Host(`web.test`)"], check: {$ttl, status: "passing"}}}' >"$WORK/web.json"
    consul app "$1" services register "$WORK/web.json" >/dev/null
}
check "consul services registers an instance" register 1 10m
check "another service's name is denied" fails_with "403 (Permission denied" consul app 1 services register -name vault
check "a reader cannot deregister the instance" fails_with "403 (Permission denied" consul traefik 1 services deregister -id web

jq -n --arg server "$(consul_address 2)" --arg token "$(token prometheus)" --arg ca_file "$PARLEY_CA" '{scrape_configs: [{job_name: "all",
    consul_sd_configs: [{$server, $token, scheme: "https", tls_config: {$ca_file}, refresh_interval: "1s"}]}]}' >"$WORK/prometheus.yml"
run prometheus "$tools/bin/prometheus" --config.file "$WORK/prometheus.yml" --storage.tsdb.path "$WORK/tsdb" --web.listen-address "$prometheus"
targets() {
    curl -s -m 10 "http://$prometheus/api/v1/targets" |
        jq -c '[.data.activeTargets[].discoveredLabels.__meta_consul_service]'
}
catalog=--providers.consulcatalog
run traefik "$tools/bin/traefik" --global.checknewversion=false --global.sendanonymoususage=false --entrypoints.web.address="$proxy" \
    "$catalog.endpoint.address=$(consul_address 3)" "$catalog.endpoint.scheme=https" "$catalog.endpoint.tls.ca=$PARLEY_CA" \
    "$catalog.endpoint.token=$(token traefik)" "$catalog.watch=true"
routed() { status -H "Host: web.test" "http://$proxy/primary"; }

jq -n --arg address "$(consul_address 1)" --arg token "$(token vault)" --arg tls_ca_file "$PARLEY_CA" --arg api "$vault_api" '{
    storage: {consul: {$address, $token, scheme: "https", $tls_ca_file}}, disable_mlock: true,
    listener: {tcp: {address: $api, tls_disable: true}}, api_addr: "http://\($api)"}' >"$WORK/vault.json"
vault() { HOME=$WORK VAULT_ADDR=http://$vault_api timeout 60 "$tools/bin/vault" "$@"; }
run vault "$tools/bin/vault" server -config "$WORK/vault.json"
vault_health() { status "http://$vault_api/v1/sys/health"; }
check "Vault starts uninitialized" within 60 prints 501 vault_health
keys=$(vault operator init -key-shares 1 -key-threshold 1 -format json)
VAULT_TOKEN=$(jq -r .root_token <<<"$keys")
export VAULT_TOKEN
vault operator unseal "$(jq -r '.unseal_keys_hex[0]' <<<"$keys")" >/dev/null
becomes "Vault takes its lock" 200 vault_health
vault secrets enable kv >/dev/null
check "Vault stores a secret" silently vault kv put kv/database password=first
becomes "Vault registers itself" "[${vault_api#*:}]" passing 2 vault
same "consul catalog lists only what the user may read" web "$(consul app 2 catalog services)"
becomes "Prometheus finds only that service too" '["web"]' targets
becomes "Traefik routes to it" 200 routed

patroni() { # patroni NODE: two members elect a leader, and then the other one
    timeout 90 "$tools/venv/bin/python" - "$(consul_url "$1")" "$(token patroni)" "$PARLEY_CA" "$web_port" <<'PYTHON'
import sys, threading, time
from patroni.dcs import get_dcs

url, token, cacert, port = sys.argv[1:]
consul = {"url": url, "token": token, "cacert": cacert, "verify": True, "register_service": True, "service_check_interval": "1s"}
a, b = (get_dcs({"name": name, "scope": "orders", "ttl": 60, "loop_wait": 10, "retry_timeout": 10, "consul": dict(consul)}) for name in "ab")
assert a.get_cluster().leader is None and a.initialize(sysid="1") and not b.initialize(sysid="2")
assert a.attempt_to_acquire_leader() and not b.attempt_to_acquire_leader()
assert a.touch_member({"role": "primary", "state": "running", "api_url": f"http://127.0.0.1:{port}/patroni",
                       "conn_url": f"postgres://127.0.0.1:{port}/postgres"})
while not a._client.health.service("orders", tag="primary", passing=True)[1]:
    time.sleep(0.2)
leader = b.get_cluster().leader
assert leader.name == "a" and a.update_leader(a.get_cluster(), None)
b.watch(leader.version, 0)
threading.Timer(0.5, a.delete_leader, [leader]).start()
assert b.watch(leader.version, 20) and b.attempt_to_acquire_leader()
assert a.deregister_service("orders/a") and b.delete_cluster()
PYTHON
}
check "Patroni's module elects, registers a service with an HTTP check, and watches" patroni 2

revoked=$(admin token create --user app)
echo "$revoked" >"$WORK/revoked.token"
same "a second token works" hello "$(consul revoked 3 kv get app/greeting)"
admin token revoke "$(cut -d- -f2 <<<"$revoked")" >/dev/null
check "until it is revoked" within 10 fails_with "403 (ACL not found" consul revoked 3 kv put app/other value

# Prometheus, Traefik and Vault keep running through the restore.
admin backup "$WORK/all.parley" >/dev/null
consul app 1 kv put app/greeting lost >/dev/null
check "consul services deregisters the instance after the backup" silently consul app 1 services deregister -id web
becomes "Traefik drops it" 404 routed
becomes "so does Prometheus" "[]" targets
for i in $NODES; do end KILL "$i"; done
for i in $NODES; do
    rm -r "$WORK/n$i"
    parley restore "$WORK/all.parley" --name "n$i" --data-dir "$WORK/n$i" --cluster "$(cluster)" --cluster-name second >/dev/null
done
for i in $NODES; do up "$i" --cluster-name second; done
wait_ready
PARLEY_TOKEN_FILE=$WORK/root.token up 4 --join "$(url 1)" --cluster-name second
NODES=4 wait_ready

becomes "a node that joins the restored cluster has the key" hello consul app 4 kv get app/greeting
check "it refuses the revoked token" fails_with "403 (ACL not found" consul revoked 4 kv put app/other value
same "its catalog has the restored service" web "$(consul app 4 catalog services)"
same "which is passing" "[$web_port]" "$(passing 4 web)"
becomes "its DNS port has the address" 127.0.0.1 records 4 web.service.parley
same "and the port" "$web_port" "$(ports 4 web)"
check "Traefik routes to the restored instance" within 90 prints 200 routed
check "Prometheus finds it again" within 90 prints '["web"]' targets
check "Vault is active" within 90 prints 200 vault_health
becomes "it reads its secret" first vault kv get -field password kv/database
check "and writes another" silently vault kv put kv/database password=second
check "Patroni's module works on the new node" patroni 4

same "the new node accepts a failure of the restored check" 200 "$(heartbeat 4 fail)"
becomes "DNS drops the instance" NXDOMAIN rcode 4 web.service.parley
becomes "so does Traefik" 404 routed
same "it accepts a heartbeat" 200 "$(heartbeat 4 pass)"
becomes "DNS has the instance again" "$web_port" ports 4 web
becomes "and Traefik routes to it" 200 routed
# Vault's restored check has a TTL of 5 s, and only its heartbeats keep it passing.
stays_listed() { for _ in $(seq 10); do sleep 1; prints "${vault_api#*:}" ports 4 vault || return 1; done; }
check "Vault's heartbeats keep it in DNS for twice their TTL" within 30 stays_listed
end KILL vault
becomes "its check expires when they stop" "[]" passing 4 vault
same "and DNS drops it" NXDOMAIN "$(rcode 4 vault.service.parley)"
