#!/usr/bin/env bash
# What etcd's clients meet in production: raised limits, HTTP/2 through a TLS proxy, standard alerts, and tokens that
# grow old. PROGRAMS names a directory with traefik, and PYTHON an interpreter with aetcd.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
PROGRAMS=${PROGRAMS:-$(tool clients)/bin}
PYTHON=${PYTHON:-$(tool aetcd)/venv/bin/python}

for option in max-txn-ops=0 max-txn-ops=10001 max-request-bytes=11MiB max-request-bytes=3MiB progress-interval=0 token-ttl=1s; do
    check "--etcd-$option is refused" fails_with "--etcd-${option%=*}" timeout 20 "$PARLEY_BIN" serve --name n1 \
        --listen "127.0.0.1:$PORT" --data-dir "$WORK/refused" --memory-limit 64MiB "--etcd-$option"
done

export PARLEY_ETCD_MAX_TXN_OPS=10000 PARLEY_ETCD_MAX_REQUEST_BYTES=10MiB PARLEY_ETCD_PROGRESS_INTERVAL=200ms PARLEY_ETCD_TOKEN_TTL=10s
start_secured_etcd
end TERM 3
restart_node() { start_etcd 3 --listen-etcd "team=$(etcd_address 4)" --tls-cert "$WORK/certs/n3.crt" --tls-key "$WORK/certs/n3.key" --tls-ca "$PARLEY_CA"; }
restart_node
wait_ready
proxy=127.0.0.1:$((PORT + 61))
jq -n --arg url "$(etcd_url 3)" '{http: {routers: {r: {rule: "PathPrefix(`/`)", service: "s"}},
    services: {s: {loadBalancer: {servers: [{url: $url}]}}}}}' >"$WORK/routes.yml"
"$PROGRAMS/traefik" --global.checknewversion=false --global.sendanonymoususage=false --entrypoints.e.address="$proxy" \
    --providers.file.filename="$WORK/routes.yml" --serverstransport.rootcas="$PARLEY_CA" >"$WORK/nproxy.log" 2>&1 &
# shellcheck disable=SC2034 # lib.sh ends this process
PID["proxy"]=$!
check "the health check passes the proxy" within 60 is_etcd_healthy "http://$proxy"

h2() { curl -s -m 15 -o /dev/null -w '%{http_version} %{http_code}' --http2 "$@" || true; }
same "HTTP/2 serves a probe" "2 200" "$(h2 "$(etcd_url 3)/health?serializable=true")"
same "HEAD" "2 200" "$(h2 -I "$(etcd_url 3)/metrics")"
same "an unknown path" "2 404" "$(h2 "$(etcd_url 3)/none")"
same "an unknown method" "2 501" "$(h2 -X BREW "$(etcd_url 3)/health")"
same "a call without a valid token" "2 401" "$(h2 "$(etcd_url 3)/v3/kv/range" -H 'Authorization: x' -d '{}')"
same "a page of another site" "2 403" "$(h2 "$(etcd_url 3)/v3/kv/put" -H 'Origin: http://other.example' -d '{}')"
same "too many header fields" "2 431" "$(seq -f 'x-%g: 1' 101 | h2 "$(etcd_url 3)/health" -H @-)"
same "too large a body" "2 413" "$(head -c 17M /dev/zero | h2 "$(etcd_url 3)/v3/kv/put" --data-binary @-)"
same "a port without a replica" "2 503" "$(h2 "$(etcd_url 4)/health")"
AT=$(etcd_url 4),$(etcd_url 1) check "which gRPC clients avoid" ctl put a b

token=$(get "http://$proxy/v3/auth/authenticate" -d '{"name":"root","password":"root-secret"}' | jq -r .token)
curl -sN -m 3 "http://$proxy/v3/watch" -H "Authorization: $token" \
    -d '{"create_request":{"key":"YQ==","start_revision":1,"progress_notify":true}}' >"$WORK/watch" || true
same "a JSON watch streams its event, and frequent progress" "Yg== true" \
    "$(jq -s '.[1].result.events[0].kv.value, length > 5' "$WORK/watch" | xargs)"
has_metric() { grep -q "^$1" <<<"$(get "http://$proxy/metrics")"; }
check "and ends with its client" within 10 has_metric 'etcd_debugging_mvcc_watcher_total 0'
for name in grpc_server_{handled_total,handling_seconds_bucket} etcd_mvcc_db_total_size_in_{,use_in_}bytes \
    etcd_server_{has_leader,leader_changes_seen_total,proposals_failed_total,quota_backend_bytes} \
    etcd_network_peer_{sent_failures_total,round_trip_time_seconds_bucket}'{To="n1"' \
    etcd_disk_{wal_fsync,backend_commit}_duration_seconds_bucket; do
    check "etcd's alerts find $name" has_metric "$name"
done

replay() { "$PYTHON" "$(dirname "$0")/etcd-clients.py" "$@"; }
add_etcd_user app readwrite app/
check "Health/Watch" replay health "$proxy"
# Traefik delays the status of a stream whose client is silent, also in front of etcd.
check "tokens last while they are used, and until they are revoked" replay tokens "$(etcd_address 3)" "$PARLEY_CA"
get -u root:root-secret -X PUT "$(url 3)/ns/team" --json '{}' >/dev/null
within 60 is_etcd_healthy "$(etcd_url 4)"
check "also on the port of a namespace" replay single_login "$(etcd_address 4)" "$PARLEY_CA"
check "large requests" replay sizes "$proxy"
end TERM 3
restart_node
wait_ready
same "survive a restart" 10000000 "$(get -u root:root-secret "$(url 3)/kv/large" | wc -c)"
