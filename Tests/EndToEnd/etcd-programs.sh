#!/usr/bin/env bash
# CoreDNS, Traefik and Vault on the etcd API, before and after the loss of Parley's leader. They use TLS, and each has
# its own user. PROGRAMS names a directory with them.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
PROGRAMS=${PROGRAMS:-$(tool clients)/bin}
# A database driver within Vault would otherwise look for a cloud's metadata service and a session bus.
export SNOWFLAKE_DISABLE_PLATFORM_DETECTION=true AWS_EC2_METADATA_DISABLED=true DBUS_SESSION_BUS_ADDRESS=/dev/null
dns_port=$((PORT + 60)) proxy=127.0.0.1:$((PORT + 61))
run() { "${@:2}" </dev/null >>"$WORK/n$1.log" 2>&1 & PID[$1]=$!; } # run NAME COMMAND...
prints() { [ "$("${@:2}" 2>/dev/null)" = "$1" ]; }                  # prints TEXT COMMAND...
put() { ctl put "$@" >/dev/null; }

start_secured_etcd
add_etcd_user coredns read /skydns/
add_etcd_user traefik read traefik
add_etcd_user vault readwrite /vault/
endpoints=$(etcd_endpoints)

cat >"$WORK/Corefile" <<TEXT
example.test:$dns_port {
    bind 127.0.0.1
    etcd {
        endpoint ${endpoints//,/ }
        tls $PARLEY_CA
        credentials coredns coredns-secret
    }
}
TEXT
run coredns "$PROGRAMS/coredns" -conf "$WORK/Corefile"
resolve() { dig @127.0.0.1 -p "$dns_port" +short +tries=1 "$1.example.test" | sort | xargs; }
put /skydns/test/example/web/a '{"host":"192.0.2.1"}'
put /skydns/test/example/web/b '{"host":"192.0.2.2"}'
check "CoreDNS resolves a name to its two records" within 30 prints "192.0.2.1 192.0.2.2" resolve web

put traefik/http/services/parley/loadbalancer/servers/0/url "$(url 1)"
put traefik/http/routers/web/service parley
put traefik/http/routers/web/rule 'Host("one.test")'
run traefik "$PROGRAMS/traefik" --global.checknewversion=false --global.sendanonymoususage=false \
    --entrypoints.web.address="$proxy" --providers.etcd.endpoints="${endpoints//https:\/\//}" \
    --providers.etcd.tls.ca="$PARLEY_CA" --providers.etcd.username=traefik --providers.etcd.password=traefik-secret \
    --serverstransport.rootcas="$PARLEY_CA"
routed() { status -H "Host: $1" "http://$proxy/livez"; }
check "Traefik routes by the stored rule" within 30 prints 200 routed one.test

vault() { HOME=$WORK VAULT_ADDR=http://127.0.0.1:$((PORT + 60 + 2 * $1)) timeout 30 "$PROGRAMS/vault" "${@:2}"; }
vault_health() { status "http://127.0.0.1:$((PORT + 60 + 2 * $1))/v1/sys/health"; }
for i in 1 2; do
    cat >"$WORK/vault$i.hcl" <<TEXT
storage "etcd" {
  address = "$endpoints"
  etcd_api = "v3"
  ha_enabled = "true"
  tls_ca_file = "$PARLEY_CA"
  username = "vault"
  password = "vault-secret"
}
listener "tcp" {
  address = "127.0.0.1:$((PORT + 60 + 2 * i))"
  tls_disable = true
}
api_addr = "http://127.0.0.1:$((PORT + 60 + 2 * i))"
disable_mlock = true
TEXT
    run "vault$i" "$PROGRAMS/vault" server -config "$WORK/vault$i.hcl"
    check "Vault $i starts uninitialized" within 60 prints 501 vault_health "$i"
done
keys=$(vault 1 operator init -key-shares 1 -key-threshold 1 -format json)
VAULT_TOKEN=$(jq -r .root_token <<<"$keys")
export VAULT_TOKEN
unseal() { vault "$1" operator unseal "$(jq -r '.unseal_keys_hex[0]' <<<"$keys")" >/dev/null; }
unseal 1
check "Vault 1 becomes active" within 30 prints 200 vault_health 1
unseal 2
check "Vault 2 becomes a standby" within 30 prints 429 vault_health 2
vault 1 secrets enable kv >/dev/null
vault 1 kv put kv/database password=first >/dev/null
same "the standby forwards a read" first "$(vault 2 kv get -field password kv/database)"
check "CoreDNS's user cannot write its records" fails_with "permission denied" ctl_as coredns put /skydns/test/example/web/c {}
check "Traefik's user cannot read Vault's keys" fails_with "permission denied" ctl_as traefik get --prefix /vault/

lost=$(secured_leader)
end KILL "$lost"
within 10 ctl del /skydns/test/example/web/a >/dev/null
check "CoreDNS follows a deletion after the leader is killed" within 30 prints 192.0.2.2 resolve web
put traefik/http/services/parley/loadbalancer/servers/0/url "$(url "$(secured_leader)")"
put traefik/http/routers/web/rule 'Host("two.test")'
check "Traefik follows the changed rule" within 30 prints 200 routed two.test
same "Traefik drops the old rule" 404 "$(routed one.test)"
sleep 20 # longer than the lease of Vault's lock
same "Vault 1 keeps its lock" "200 429" "$(vault_health 1) $(vault_health 2)"
vault 1 kv put kv/database password=second >/dev/null
end KILL vault1
check "Vault 2 takes over from the killed Vault 1" within 60 prints 200 vault_health 2
same "it reads the last write" second "$(vault 2 kv get -field password kv/database)"
same "it lists the secret" '["database"]' "$(vault 2 kv list -format json kv | jq -c .)"
