#!/usr/bin/env bash
# kubernetes.sh URL[,URL...]: runs a real Kubernetes control plane on the etcd endpoints that are given, and checks it.
#
# Needs on PATH: kube-apiserver, kube-controller-manager, kube-scheduler, kubectl (made for 1.34), curl, jq, openssl.
# The store is compacted as a whole and the keys of the run stay in it, so use a store that is there for testing.
#
#   PORT=26400       the two API servers listen on 127.0.0.1:PORT+1 and PORT+2; nothing else listens
#   OBJECTS=2000     how many objects the load has; a multiple of 100, at least 400
#   ETCD_CA, ETCD_CERT, ETCD_KEY   files for https endpoints
#   DISTURB=COMMAND  is run once in the middle of the load, for example to kill the store's leader
#   OLD_ETCD=1       the store reports a version below 3.4.31 or 3.5.13: Kubernetes then asks for no watch
#                    progress, and the three checks that need it are left out
#   KEEP=1           keeps the directory with the logs; it is also kept after a failure
#
# Server A has its watch cache, as in production. Server B has none, so each of its lists and watches reaches the store.
# The last line is "N passed, N failed". Exit status: 0 all passed, 1 something failed, 2 wrong usage.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
ENDPOINTS=${1:-}; PORT=${PORT:-26400}; OBJECTS=${OBJECTS:-2000}
[ -n "$ENDPOINTS" ] || { echo "usage: $0 URL[,URL...]" >&2; exit 2; }
begin kube-apiserver kube-controller-manager kube-scheduler kubectl curl jq openssl
export HOME=$T; unset KUBECONFIG
declare -A port=([A]=$((PORT + 1)) [B]=$((PORT + 2)))
TOKEN=$(openssl rand -hex 16); PREFIX=/registry-$(openssl rand -hex 4)
CM=/api/v1/namespaces/apps/configmaps; LOAD=/api/v1/namespaces/load/configmaps

start() { local name=$1; shift; "$@" >>"$T/$name.log" 2>&1 </dev/null & pid[$name]=$!; }
stop() { kill -9 "${pid[$1]}" 2>/dev/null; wait "${pid[$1]}" 2>/dev/null; unset "pid[$1]"; }
k() { kubectl --kubeconfig "$T/$1.config" --request-timeout 120s "${@:2}"; }
CURL=(curl -sS -N --cacert "$T/server.crt" -H "Authorization: Bearer $TOKEN" -H 'Content-Type: application/json')
api() { "${CURL[@]}" -m 90 "https://127.0.0.1:${port[$1]}$2" "${@:3}"; }
# follow NAME SERVER PATH: a watch in the background that writes to $T/NAME.log.
follow() { start "$1" "${CURL[@]}" -m 900 "https://127.0.0.1:${port[$2]}$3"; }
revision() { api B "$CM?limit=1" | jq -r .metadata.resourceVersion; }
metric() { api "$1" /metrics | grep -E "^$2" | awk '{ sum += $NF } END { printf "%d\n", sum }'; }
map() { printf '{"metadata":{"name":"%s"},"data":{"n":"%s"}}' "$1" "${2:-0}"; }

# ---- The control plane. No kubelet runs, and no address that Kubernetes hands out is ever contacted.

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1 -subj /CN=apiserver \
    -addext subjectAltName=IP:127.0.0.1 -keyout "$T/server.key" -out "$T/server.crt" 2>/dev/null
openssl genrsa -out "$T/accounts.key" 2048 2>/dev/null
echo "$TOKEN,admin,1,system:masters" >"$T/tokens.csv"
for s in A B; do
    jq -n --arg url "https://127.0.0.1:${port[$s]}" --arg ca "$T/server.crt" --arg token "$TOKEN" '{apiVersion: "v1",
        kind: "Config", "current-context": "x", contexts: [{name: "x", context: {cluster: "x", user: "x", namespace: "apps"}}],
        clusters: [{name: "x", cluster: {server: $url, "certificate-authority": $ca}}],
        users: [{name: "x", user: {token: $token}}]}' >"$T/$s.config"
done
apiserver() {
    start "$1" kube-apiserver --etcd-servers "$ENDPOINTS" --etcd-prefix "$PREFIX" \
        ${ETCD_CA:+--etcd-cafile "$ETCD_CA"} ${ETCD_CERT:+--etcd-certfile "$ETCD_CERT" --etcd-keyfile "$ETCD_KEY"} \
        --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --external-hostname 127.0.0.1 --secure-port "${port[$1]}" \
        --endpoint-reconciler-type none --service-cluster-ip-range 192.0.2.0/24 --cert-dir "$T/$1.certs" \
        --tls-cert-file "$T/server.crt" --tls-private-key-file "$T/server.key" --token-auth-file "$T/tokens.csv" \
        --authorization-mode RBAC --service-account-issuer "https://127.0.0.1:${port[A]}" \
        --service-account-key-file "$T/accounts.key" --service-account-signing-key-file "$T/accounts.key" \
        --disable-admission-plugins TaintNodesByCondition --event-ttl 10s --etcd-count-metric-poll-period 10s "${@:2}"
    within 90 is_ready "$1" || { api "$1" /readyz | grep -v '^\[+'; tail -2 "$T/$1.log"; return 1; }
}
is_ready() { [ "$(api "$1" /readyz -m 5 2>/dev/null)" = ok ]; }
ELECT=(--secure-port 0 --leader-elect --leader-elect-lease-duration 8s --leader-elect-renew-deadline 6s
    --leader-elect-retry-period 1s --kube-api-qps 200 --kube-api-burst 400)
manager() {
    start "$1" kube-controller-manager --kubeconfig "$T/A.config" "${ELECT[@]}" \
        --controllers deployment,replicaset,garbagecollector,namespace,serviceaccount
}
holder() { k A -n kube-system get lease "$1" -o 'jsonpath={.spec.holderIdentity}' | grep .; }

check "server A becomes ready" apiserver A --etcd-compaction-interval 0 || exit
check "server B becomes ready" apiserver B --etcd-compaction-interval 0 --watch-cache=false \
    --feature-gates APIServerIdentity=false || exit
k A create namespace apps >/dev/null; k A create namespace load >/dev/null

# ---- Single objects

life() {
    k A create configmap one --from-literal n=1 && k B patch configmap one -p '{"data":{"n":"2"}}' &&
        same "$(k A get configmap one -o 'jsonpath={.data.n}')" 2 && k B delete configmap one &&
        has "$(k A get configmap one 2>&1)" NotFound
}
check "create, update, read and delete, through both servers" life
conflicts() {
    local old; old=$(api A $CM -d "$(map two)")
    same "$(api B $CM -d "$(map two)" | jq -r .reason)" AlreadyExists &&
        api B $CM/two -X PUT -d "$(jq '.data.n = "1"' <<<"$old")" &&
        same "$(api A $CM/two -X PUT -d "$(jq '.data.n = "2"' <<<"$old")" | jq -r .reason)" Conflict &&
        same "$(api A $CM/two -X DELETE -d "$(jq '{preconditions: {resourceVersion: .metadata.resourceVersion}}' <<<"$old")" |
            jq -r .reason)" Conflict
}
check "a second create, a stale update and a stale delete are refused" conflicts
add_ten() {
    local sum=0 tries
    for ((tries = 0; sum < 10 && tries < 300; tries++)); do
        [ "$(api "$1" $CM/counter | jq '.data.n |= (tonumber + 1 | tostring)' |
            api "$1" $CM/counter -X PUT -d @- -o /dev/null -w '%{http_code}')" = 200 ] && sum=$((sum + 1))
    done
}
counter() (
    api A $CM -d "$(map counter)"; for s in A B A B; do add_ten $s & done; wait
    same "$(api A $CM/counter | jq -r .data.n)" 40
)
check "four writers that compete lose no update" counter
large() {
    head -c 750000 /dev/urandom | base64 -w0 >"$T/blob"
    for i in 1 2 3 4 5 6; do k A -n default create secret generic "large$i" --from-file "$T/blob" || return; done
    api B /api/v1/namespaces/default/secrets >"$T/large"
    same "$(jq '.items | length' "$T/large")" 6 && jq -r '.items[5].data.blob' "$T/large" | base64 -d | cmp - "$T/blob"
}
check "objects of 1 MB, and a list of 6 MB in one message" large

# ---- Load, watches and pages

BEFORE=$(revision)
for s in A B; do follow watch$s $s "$LOAD?watch=1&resourceVersion=$BEFORE"; done
load() (
    for part in 0 1 2 3; do
        jq -n --argjson part $part --argjson n "$OBJECTS" '{apiVersion: "v1", kind: "List", items: [range($part; $n; 4) |
            {apiVersion: "v1", kind: "ConfigMap", data: {text: ("x" * 500)},
             metadata: {namespace: "load", name: "m\(100000 + .)", labels: {rare: (. % 100 == 99 | tostring)}}}]}' >"$T/part$part"
        s=A; [ $part -lt 2 ] || s=B
        # A write that meets a disturbance may fail. The second round makes up for it.
        { k $s create --validate=false -f "$T/part$part" || [ -z "${DISTURB:-}" ] ||
            k $s create --validate=false -f "$T/part$part"; } 2>&1 | grep -vE 'created$|AlreadyExists' &
    done
    if [ -n "${DISTURB:-}" ]; then within 60 is_halfway; bash -c "$DISTURB"; fi
    wait; same "$(api B $LOAD | jq '.items | length')" "$OBJECTS"
)
is_halfway() { [ "$(wc -l <"$T/watchB.log")" -ge $((OBJECTS / 2)) ]; }
check "$OBJECTS objects are created by four clients" load
has_events() { same "$(grep -c "^{\"type\":\"$2\"" "$T/$1.log")" "$3"; }
saw_all() {
    within 20 has_events "$1" ADDED "$OBJECTS" || return
    api B $LOAD | jq -c '[.items[].metadata | [(.resourceVersion | tonumber), .name]] | sort[]' >"$T/wanted"
    jq -c '.object.metadata | [(.resourceVersion | tonumber), .name]' "$T/$1.log" | cmp - "$T/wanted"
}
check "a watch on the cache saw each of them once, in order" saw_all watchA
check "a watch on the store saw each of them once, in order" saw_all watchB
follow replay B "$LOAD?watch=1&resourceVersion=$BEFORE"
check "a watch that starts in the past sees the same" saw_all replay; stop replay
pages() {
    local seen=0 page next=
    while :; do
        page=$(api B "$LOAD?limit=100&continue=$next"); seen=$((seen + $(jq '.items | length' <<<"$page")))
        if [ -z "$next" ]; then
            # These two changes come after the first page, so no page may show them.
            FIRST=$(jq -r .metadata.resourceVersion <<<"$page"); CONTINUE=$(jq -r .metadata.continue <<<"$page")
            api A $LOAD/m$((100000 + OBJECTS - 2)) -X DELETE; api A $LOAD -d "$(map z-late)"
        fi
        same "$(jq -c '[.metadata.resourceVersion, .metadata.remainingItemCount // 0, .items[-1].metadata.name]' <<<"$page")" \
            "[\"$FIRST\",$((OBJECTS - seen)),\"m$((100000 + seen - 1))\"]" || return
        next=$(jq -r '.metadata.continue // ""' <<<"$page"); [ -n "$next" ] || break
    done
    same $seen "$OBJECTS"
}
FIRST=1; CONTINUE=
check "pages show one revision and count what remains, while objects change" pages
selected() { same "$(k B -n load get configmaps -l rare=true --chunk-size 7 -o name | wc -l)" $((OBJECTS / 100)); }
check "pages with a label selector" selected
exact() { same "$(api B "$LOAD?resourceVersion=$BEFORE&resourceVersionMatch=Exact" | jq -c .items)" '[]'; }
check "a list at an old revision" exact
future() { has "$(api B "$LOAD?resourceVersion=$((FIRST + 9999999))&resourceVersionMatch=Exact")" 'Too large resource version'; }
check "a list at a future revision is refused" future

# ---- Consistent reads and watch progress

fresh() {
    local written
    for i in $(seq 20); do
        written=$(api B $CM/counter -X PUT -d "$(map counter "fresh$i")" | jq -r .metadata.resourceVersion)
        same "$(api A "$CM?fieldSelector=metadata.name%3Dcounter" | jq -r '.items[0].data.n')" "fresh$i" || return
        # Nobody writes limit ranges, so only a progress message can bring their cache up to this revision.
        [ "$(api A /api/v1/limitranges | jq -r .metadata.resourceVersion)" -ge "$written" ] || return
    done
}
check "a list on A shows what was just written on B" fresh
if [ -z "${OLD_ETCD:-}" ]; then
    accepted() { no_match 'RequestWatchProgress feature is not supported|Failed to parse etcd version' "$T/A.log"; }
    check "the store's version allows progress requests" accepted
    from_cache() {
        local name='apiserver_watch_cache_consistent_read_total'
        api A /metrics | grep "^$name.*limitranges"
        [ "$(metric A "$name.*fallback=\"false\".*limitranges.*success=\"true\"")" -ge 20 ] &&
            same "$(metric A "$name.*fallback=\"true\".*limitranges")" 0
    }
    check "those lists came from the cache, and none waited in vain for progress" from_cache
    streamed() {
        api A "$LOAD?watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true&timeoutSeconds=4" \
            >"$T/streamed.log"
        has_events streamed ADDED "$OBJECTS" && grep -q initial-events-end "$T/streamed.log"
    }
    check "a list as a stream ends with its bookmark" streamed
fi

# ---- Custom resources, and events that expire

WIDGETS=/apis/example.test/v1/namespaces/apps/widgets
widget() { printf '{"apiVersion":"example.test/v1","kind":"Widget","metadata":{"name":"%s"},"text":"%s"}' "$1" "$2"; }
has_widgets() { same "$(api "$1" $WIDGETS | jq -c '[.items[].text]')" "$2"; }
custom() {
    k A create -f - <<<'{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition",
        "metadata":{"name":"widgets.example.test"},"spec":{"group":"example.test","scope":"Namespaced",
        "names":{"plural":"widgets","kind":"Widget"},"versions":[{"name":"v1","served":true,"storage":true,
        "schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}]}}' &&
        within 30 has_widgets A '[]' && within 30 has_widgets B '[]' &&
        widget w one | k A apply --server-side --validate=false -f - &&
        widget w two | k B apply --server-side --validate=false -f - && has_widgets A '["two"]'
}
check "a custom resource is defined, applied and listed" custom
too_large() { has "$(widget huge "$(head -c 1700000 /dev/zero | tr '\0' x)" | api A $WIDGETS -d @-)" 'etcdserver: request is too large'; }
check "an object of 1.7 MB is refused in etcd's words" too_large
EVENTS=/api/v1/namespaces/load/events
expiring() {
    follow events A "$EVENTS?watch=1&resourceVersion=$(revision)"
    for i in $(seq 20); do
        api A $EVENTS -d "{\"metadata\":{\"name\":\"e$i\"},\"involvedObject\":{\"namespace\":\"load\",\"name\":\"x\"}}"
    done
    sleep 5; same "$(api B $EVENTS | jq '.items | length')" 20 && within 15 has_events events DELETED 20 &&
        same "$(api B $EVENTS | jq -c .items)" '[]'
}
check "events last for their time to live, then a watch sees them go" expiring

# ---- Controllers

elected() {
    manager manager1; start scheduler kube-scheduler --kubeconfig "$T/A.config" "${ELECT[@]}"
    within 40 holder kube-controller-manager && within 40 holder kube-scheduler
}
check "controller manager and scheduler are elected" elected
has_pods() { same "$(api A /api/v1/namespaces/apps/pods | jq -c '[.items[].spec.nodeName] | [length, unique[]]')" "$1"; }
deployment() {
    manager manager2
    api A /api/v1/nodes -d '{"metadata":{"name":"n"},"status":{"capacity":{"cpu":"8","memory":"8Gi","pods":"200"}}}'
    k A create deployment web --image example.test/none --replicas 30 && within 60 has_pods '[30,"n"]' &&
        same "$(k A get replicasets -o name | wc -l)" 1
}
check "a Deployment yields a ReplicaSet and 30 scheduled Pods" deployment
takeover() {
    local old; old=$(holder kube-controller-manager); stop manager1
    k A scale deployment web --replicas 50 && within 60 has_pods '[50,"n"]' && holder kube-controller-manager | grep -vF "$old"
}
check "the second controller manager takes over after kill -9 of the first" takeover
is_collected() { same "$(api A /api/v1/namespaces/apps/pods | jq '[.items[] | select(.metadata.deletionTimestamp | not)] | length')" 0; }
collected() { k A delete deployment web && within 60 is_collected && k B delete pods --all --force --wait=false; }
check "deleting the Deployment ends its Pods" collected
stop manager2; stop scheduler
counts() { same "$(metric "$1" 'apiserver_storage_objects\{resource="secrets"')" 6; }
# B counts by a list of keys. A counts in its cache, and needs progress messages for that.
is_measured() { [ "$(metric B apiserver_storage_size_bytes)" -gt 0 ] && counts B && { [ -n "${OLD_ETCD:-}" ] || counts A; }; }
check "the store's size and the number of objects reach the metrics" within 30 is_measured

# ---- Restart and compaction

restarted() {
    stop watchA; stop events; stop A; api B $CM -d "$(map meanwhile)"
    apiserver A --etcd-compaction-interval 3s && k A get configmap meanwhile &&
        api B $LOAD | jq -S .items >"$T/wanted" && same "$(jq length "$T/wanted")" "$OBJECTS" &&
        api A "$LOAD?resourceVersion=0" | jq -S .items | cmp - "$T/wanted"
}
check "server A comes back after kill -9 and has the same objects as B" restarted
is_expired() { same "$(api "$@" | jq -c '.object // . | [.code, .reason]')" '[410,"Expired"]'; }
check "server A compacts: a list at an old revision expires" within 30 is_expired B "$LOAD?resourceVersion=$FIRST&resourceVersionMatch=Exact"
check "an old page expires" is_expired B "$LOAD?limit=100&continue=$CONTINUE"
check "a watch from an old revision expires" is_expired B "$LOAD?watch=1&resourceVersion=$BEFORE&timeoutSeconds=10"
stop A
emptied() {
    api B $LOAD -X DELETE -o /dev/null && within 30 has_events watchB DELETED $((OBJECTS + 1)) &&
        same "$(api B $LOAD | jq -c .items)" '[]'
}
check "all objects are deleted, and the first watch, older than the compaction, sees that" emptied
quiet() { no_match 'PrevKv=nil|too_many_pings|compact failed|code = (Internal|Unknown|DataLoss)|no results were found|^panic' "$T"/[AB].log; }
check "the servers logged no complaint about the store" quiet
