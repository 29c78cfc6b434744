#!/usr/bin/env bash
# An etcd port for a namespace, with mutual TLS and with users that were bootstrapped natively.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
certs=$WORK/certs ETCD_SCHEME=https
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 --client kube >/dev/null
printf 'cacert = "%s"\ncert = "%s"\nkey = "%s"\n' "$certs/ca.crt" "$certs/kube.crt" "$certs/kube.key" >"$WORK/.curlrc"
export CURL_HOME=$WORK PARLEY_CA=$certs/ca.crt PARLEY_CLIENT_CERT=$certs/kube.crt PARLEY_CLIENT_KEY=$certs/kube.key
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)"; }
kube() { ctl --cacert "$certs/ca.crt" --cert "$certs/kube.crt" --key "$certs/kube.key" "$@"; }
in_namespace() { AT=$(etcd_url 11),$(etcd_url 12),$(etcd_url 13) kube "$@"; }

for i in $NODES; do
    start_etcd "$i" --listen-etcd "k8s=$(etcd_address $((10 + i)))" \
        --tls-cert "$certs/n$i.crt" --tls-key "$certs/n$i.key" --tls-client-ca "$certs/ca.crt"
done
wait_ready
check "gRPC works with mutual TLS" kube put k default
check "but not without a client certificate" fails_with certificate ctl --cacert "$certs/ca.crt" get k
same "nor in plain text" 401 "$(status "http://$(etcd_address 1)/v3/kv/range" -d '{"key":"aw=="}')"
same "the gateway works with TLS" 200 "$(status "$(etcd_url 1)/v3/kv/range" -d '{"key":"aw=="}')"
check "the log says that the namespace is missing" within 10 grep -q "namespace 'k8s' does not exist" "$WORK/n1.log"
same "and so does its port" "the namespace of this port does not exist" \
    "$(curl -s -m 15 "$(etcd_url 11)/v3/kv/range" -d '{"key":"aw=="}' | jq -r .message)"

parley ns create k8s --replicas 1 >/dev/null
check "a client finds the only node with a replica" within 30 in_namespace put k inside
same "the namespaces are separate" "default inside" "$(get "$(url 2)/kv/k") $(get "$(url 2)/ns/k8s/kv/k")"
AT=$(etcd_url 1) kube snapshot save "$WORK/snapshot" >/dev/null 2>&1
check "a snapshot that omits a namespace is reported" within 5 grep -q "snapshot contains only the default" "$WORK/n1.log"
same "a lock works in the namespace" mine "$(in_namespace lock mutex echo mine)"

PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
check "natively bootstrapped users are protected while authentication is off" fails_with "permission denied" kube user add eve:pw
get -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" -X PUT "$(url 1)/auth/roles/kube" \
    --json '{"grants":[{"resource":"k8s/kv","actions":["watch","write"]}]}' >/dev/null
parley user set kube --role kube >/dev/null
parley auth enable >/dev/null
same "the certificate names a user with permissions in the namespace" inside "$(in_namespace get k --print-value-only)"
check "and with none outside" fails_with "permission denied" kube get k
check "that user may compact" in_namespace compaction "$(in_namespace get k -w json | jq .header.revision)"
parley ns delete k8s --confirm k8s >/dev/null
is_unserved() { for i in 11 12 13; do [ "$(status "$(etcd_url "$i")/health")" = 503 ] || return 1; done; }
check "after the namespace is deleted, its port is unhealthy" within 15 is_unserved
