#!/usr/bin/env bash
# consul-clients.sh http://127.0.0.1:PORT [PART...]: checks Consul's HTTP API, by itself and with real clients.
#
# Parts, all by default: kv blocking sessions txn services cli prometheus traefik tofu vault python
# Needs on PATH: curl, jq, python3. A part fails if its program is missing (consul, prometheus, traefik, tofu, vault; the
# Python package patroni[consul,psycopg2-binary]). Use a server that is there for testing.
#
#   PORT=26500    what this script starts listens on 127.0.0.1, PORT+1 to PORT+9
#   RECORD=FILE   appends the script's own requests and their answers to FILE, one JSON object a line
#   KEEP=1        keeps the directory with the logs; it is also kept after a failure
#
# The last line is "N passed, N failed". Exit status: 0 all passed, 1 something failed, 2 wrong usage.
# shellcheck disable=SC2317,SC2329 # `check` calls the nested functions
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
URL=${1:-}; PORT=${PORT:-26500}
[ -n "$URL" ] || { echo "usage: $0 URL [PART...]" >&2; exit 2; }
shift; PARTS=${*:-kv blocking sessions txn services cli prometheus traefik tofu vault python}; ADDRESS=${URL#http://}
begin curl jq python3
P=c$RANDOM$RANDOM; WEB=$((PORT + 1))
LIBRARIES=$(dirname "$0")/consul_libraries.py
# No update checks, and no search for a cloud (a database driver within Vault does that at its start).
export CHECKPOINT_DISABLE=1 SNOWFLAKE_DISABLE_PLATFORM_DETECTION=true AWS_EC2_METADATA_DISABLED=true \
    DBUS_SESSION_BUS_ADDRESS=/dev/null CONSUL_HTTP_ADDR=$ADDRESS

clean_up() { # clean_up EXIT_CODE
    local name id
    for name in "${!pid[@]}"; do stop "$name"; done
    for id in $(curl -s -m 5 "$URL/v1/agent/services" | jq -r 'keys[]' 2>/dev/null | grep "^$P"); do
        put "agent/service/deregister/$id" >/dev/null
    done
    curl -s -m 5 -X DELETE "$URL/v1/kv/$P?recurse" >/dev/null
    finish "$1"
}
trap 'clean_up $?' EXIT
start() { local name=$1; shift; "$@" >>"$T/$name.log" 2>&1 </dev/null & pid[$name]=$!; }
stop() { kill "-${2:-9}" "${pid[$1]}" 2>/dev/null; wait "${pid[$1]}" 2>/dev/null; unset "pid[$1]"; }
found() { command -v "$1" >/dev/null || check "$1 is on PATH" false; }
now() { echo $(($(date +%s%N) / 1000000)); }

# ask METHOD PATH [BODY]: prints the answer's body. "status" and "header" then tell the rest of it.
ask() {
    : >"$T/body"; curl -sS -m 60 -X "$1" "$URL/v1/$2" ${3:+--data-binary "$3"} -D "$T/head" -o "$T/body"; cat "$T/body"
    [ -z "${RECORD:-}" ] || jq -nc --arg check "${TITLE:-}" --arg request "$1 /v1/$2" --arg sent "${3:-}" --arg status "$(status)" \
        --arg head "$(grep -iE '^(x-consul|content-type)' "$T/head" | tr -d '\r')" --rawfile answer "$T/body" \
        '{$check, $request, $sent, status: ($status | tonumber), headers: ($head | split("\n")), $answer}' >>"$RECORD"
}
get() { ask GET "$1"; }; put() { ask PUT "$@"; }; delete() { ask DELETE "$1"; }
status() { awk '/^HTTP/ { code = $2 } END { print code }' "$T/head"; }
header() { grep -i "^$1:" "$T/head" | tr -d '\r' | cut -d' ' -f2; }
index() { get "$1" >/dev/null; header X-Consul-Index; }
# reads PATH FILTER JSON: jq's filter makes that of the answer. answers STATUS PATTERN METHOD PATH [BODY].
reads() { same "$(get "$1" | jq -c "$2")" "$3"; }
answers() { local said; said=$(ask "${@:3}"); same "$(status)" "$1" && has "$said" "$2"; }
yes() { answers 200 '^true$' "$@"; }; no() { answers 200 '^false$' "$@"; }
session() { put session/create "$1" | jq -r .ID; }
register() { answers 200 '^$' PUT agent/service/register "$1"; }
# wakes PATH METHOD PATH [BODY]: a blocking query returns because of that request, with a greater index.
wakes() {
    local old began joint='?'; old=$(index "$1"); began=$(now); [[ $1 != *\?* ]] || joint='&'
    (sleep 1; curl -s -X "$2" "$URL/v1/$3" ${4:+-d "$4"}) &
    [ "$(index "$1${joint}index=$old&wait=20s")" -gt "$old" ] && between 900 5000 "$began"
}
between() { local took=$(($(now) - $3)); ((took >= $1 && took <= $2)) || { echo "took $took ms"; return 1; }; }

part_kv() {
    one() { yes PUT "kv/$P/a?flags=18446744073709551615" hello && answers 200 '"Flags": ?18446744073709551615' GET kv/"$P"/a &&
        reads kv/"$P"/a '.[] | [.Key, .Value, .LockIndex, .Session, .CreateIndex == .ModifyIndex]' "[\"$P/a\",\"aGVsbG8=\",0,null,true]" &&
        answers 200 '^hello$' GET "kv/$P/a?raw"; }
    check "kv: put, get, raw, flags of 64 bits" one
    missing() { answers 404 '^$' GET kv/"$P"/none && [ "$(header X-Consul-Index)" -gt 0 ] &&
        same "$(header X-Consul-KnownLeader) $(header X-Consul-LastContact)" 'true 0'; }
    check "kv: a missing key is 404 with the index headers" missing
    empty() { yes PUT kv/"$P"/d/ && reads kv/"$P"/d/ '.[0].Value' null; }
    check "kv: an empty value is null" empty
    lists() { yes PUT kv/"$P"/d/x 1 && yes PUT kv/"$P"/d/y/z 2 && reads "kv/$P/d?recurse" 'map(.Key)' "[\"$P/d/\",\"$P/d/x\",\"$P/d/y/z\"]" &&
        reads "kv/$P/d/?keys&separator=/" . "[\"$P/d/\",\"$P/d/x\",\"$P/d/y/\"]" && answers 404 '^$' GET "kv/$P/none?keys"; }
    check "kv: recurse, keys, separator" lists
    cas() { local at; yes PUT "kv/$P/c?cas=0" 1 && no PUT "kv/$P/c?cas=0" 2 && at=$(get kv/"$P"/c | jq '.[0].ModifyIndex') &&
        yes PUT "kv/$P/c?cas=$at" 3 && no PUT "kv/$P/c?cas=$at" 4 && no DELETE "kv/$P/c?cas=$at" &&
        yes DELETE "kv/$P/c?cas=$(index kv/"$P"/c)" && yes DELETE "kv/$P/c?cas=$at"; }
    check "kv: cas on put and delete" cas
    unchanged() { local at; yes PUT kv/"$P"/s same && at=$(index kv/"$P"/s) && yes PUT kv/"$P"/s same && same "$(index kv/"$P"/s)" "$at"; }
    check "kv: a put that changes nothing keeps the index" unchanged
    tree() { yes DELETE "kv/$P/d/?recurse" && answers 404 '^$' GET "kv/$P/d/?recurse" && yes DELETE kv/"$P"/none; }
    check "kv: delete a tree, and what is not there" tree
    check "kv: cas together with acquire" answers 400 'Conflicting flags' PUT "kv/$P/a?cas=0&acquire=x" 1
    check "kv: stale together with consistent" answers 400 '' GET "kv/$P/a?stale&consistent"
    check "kv: an unknown datacenter" answers 500 'No path to datacenter' GET "kv/$P/a?dc=elsewhere"
    check "kv: an unknown parameter is ignored" answers 200 hello GET "kv/$P/a?raw&other=1"
}

part_blocking() {
    put kv/$P/b/one 1 >/dev/null; put kv/$P/b/two 1 >/dev/null
    check "blocking: a key wakes on a put" wakes kv/$P/b/one PUT kv/$P/b/one 2
    check "blocking: a missing key wakes when it is made" wakes kv/$P/b/new PUT kv/$P/b/new 1
    check "blocking: a key wakes on its deletion" wakes kv/$P/b/new DELETE kv/$P/b/new
    check "blocking: a prefix wakes on a deletion, and its index grows" wakes "kv/$P/b/?recurse" DELETE kv/$P/b/two
    undisturbed() {
        local old began; old=$(index "$1"); began=$(now); (sleep 0.5; curl -s -X PUT "$URL/v1/kv/$P/other" -d "$began") &
        same "$(index "$1&index=$old&wait=2.0s")" "$old" && same "$(status)" 200 && between 1900 3000 "$began"
    }
    check "blocking: other keys change neither a key's index nor its wait" undisturbed "kv/$P/b/one?stale"
    check "blocking: nor those of a prefix" undisturbed "kv/$P/b/?recurse"
    exact() { same "$(index kv/"$P"/b/one)" "$(get kv/"$P"/b/one | jq '.[0].ModifyIndex')"; }
    check "blocking: a key's index is its ModifyIndex" exact
    check "blocking: a bad wait" answers 400 'Invalid wait time' GET "kv/$P/b/one?index=1&wait=soon"
}

part_sessions() {
    local a b c began; a=$(session '{"name":"a","ttl":"60.0s","lockdelay":"2s"}'); b=$(session '{"LockDelay":"1ms","Behavior":"delete"}')
    info() { has "$a" '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' &&
        reads "session/info/$a" '.[] | [.Name, .TTL, .LockDelay, .Behavior]' '["a","60.0s",2000000000,"release"]' &&
        answers 200 "$a" PUT "session/renew/$a" && answers 200 "$b" GET session/list; }
    check "sessions: create with names in any case, info, renew, list" info
    held() { yes PUT "kv/$P/lock?acquire=$a" a && no PUT "kv/$P/lock?acquire=$b" b && yes PUT "kv/$P/lock?acquire=$a" a2 &&
        no PUT "kv/$P/lock?release=$b" && reads kv/"$P"/lock '.[] | [.Session, .LockIndex, .Value]' "[\"$a\",1,\"YTI=\"]"; }
    check "sessions: one holder, who may acquire again" held
    released() { yes PUT "kv/$P/lock?release=$a" free && reads kv/"$P"/lock '.[] | [.Session, .Value]' '[null,"ZnJlZQ=="]' &&
        yes PUT "kv/$P/lock?acquire=$a" a && reads kv/"$P"/lock '.[0].LockIndex' 2; }
    check "sessions: release writes the value and causes no delay" released
    advisory() { yes PUT kv/"$P"/lock plain && reads kv/"$P"/lock '.[0].Session' "\"$a\""; }
    check "sessions: a plain put passes, and leaves the holder" advisory
    delayed() { began=$(now); yes PUT "session/destroy/$a" && reads kv/"$P"/lock '.[0].Session' null &&
        no PUT "kv/$P/lock?acquire=$b" b && within 5 yes PUT "kv/$P/lock?acquire=$b" b && between 1900 4000 "$began"; }
    check "sessions: destroy releases, and the lock delay holds" delayed
    deleted() { wakes kv/"$P"/lock PUT "session/destroy/$b" && same "$(status)" 404; }
    check "sessions: behavior delete" deleted
    gone() { answers 404 'not found' PUT "session/renew/$a" && reads "session/info/$a" . '[]' && yes PUT "session/destroy/$a" &&
        answers 500 '^invalid session' PUT "kv/$P/lock?acquire=$a" a; }
    check "sessions: one that is gone" gone
    check "sessions: too long a TTL" answers 500 '^Invalid Session TTL' PUT session/create '{"TTL":"25h"}'
    expiry() { began=$(now); c=$(session '{"TTL":"10s","Behavior":"delete"}'); yes PUT "kv/$P/short?acquire=$c" 1 &&
        answers 404 '^$' GET "kv/$P/short?index=$(index kv/"$P"/short)&wait=40s" && between 19000 23000 "$began"; }
    check "sessions: one that is not renewed ends after twice its TTL" expiry
    bound() { answers 200 '^$' PUT agent/check/register "{\"Name\":\"$P-life\",\"TTL\":\"60s\",\"Status\":\"passing\"}" &&
        within 5 answers 200 "$P-life" GET health/state/passing && c=$(session "{\"Checks\":[\"$P-life\"]}") &&
        answers 200 "$c" GET "session/info/$c" && put agent/check/fail/"$P"-life && within 5 reads "session/info/$c" . '[]'; }
    check "sessions: one ends when its check fails" bound; put agent/check/deregister/$P-life >/dev/null
}

part_txn() {
    op() { printf '{"KV":{"Verb":"%s","Key":"%s"%s}}' "$1" "$P/t/$2" "${3:+,$3}"; }
    results() { same "$(put txn "$1" | jq -c "$2")" "$3" && same "$(status)" "$4"; }
    check "txn: set gives no value back, get does, delete gives nothing" results \
        "[$(op set a '"Value":"MQ=="'),$(op get a),$(op delete b)]" '[.Errors, (.Results[].KV | .Value, .ModifyIndex > 0)]' '[null,null,true,"MQ==",true]' 200
    back() { results "[$(op set b '"Value":"MQ=="'),$(op cas a '"Value":"Mg==","Index":1')]" '[.Results, .Errors[].OpIndex]' '[null,1]' 409 &&
        answers 404 '^$' GET kv/"$P"/t/b; }
    check "txn: a failed cas is 409 and undoes the rest" back
    check "txn: get of a missing key fails it" results "[$(op get none)]" '.Errors | length' 1 409
    steps() { results "[$(op set c '"Value":"MQ=="'),$(op delete c),$(op check-not-exists c),$(op set c '"Value":"Mg=="')]" .Errors null 200 &&
        answers 200 '^2$' GET "kv/$P/t/c?raw"; }
    check "txn: each operation sees those before it, and a key may be written twice" steps
    fenced() { local s; s=$(session '{"LockDelay":"1ms"}'); results "[$(op lock l "\"Session\":\"$s\"")]" .Errors null 200 &&
        results "[$(op check-session l "\"Session\":\"$s\""),$(op delete x)]" '.Results | length' 1 200 && put "session/destroy/$s" &&
        results "[$(op check-session l "\"Session\":\"$s\""),$(op delete x)]" '.Errors[0].OpIndex' 0 409; }
    check "txn: check-session fences a write" fenced
    huge() { echo "[$(op set x "\"Value\":\"$(head -c 3000000 /dev/zero | base64 -w0)\"")]" | answers 413 'too large' PUT txn @-; }
    check "txn: one of 4 MB is too large" huge
    check "txn: get-tree" results "[$(op get-tree '')]" '[.Results[].KV.Value]' '["MQ==","Mg==",null]' 200
}

web() { [ -n "${pid[web]:-}" ] || { mkdir -p "$T/web"; echo here >"$T/web/ok"; start web python3 -m http.server -b 127.0.0.1 -d "$T/web" $WEB
    within 10 curl -so /dev/null http://127.0.0.1:$WEB/ok; }; }
# service NAME ID MORE: the registration of an instance at the small web server above.
service() { printf '{"Name":"%s","ID":"%s","Address":"127.0.0.1","Port":%d,%s}' "$P-$1" "$P-$2" $WEB "$3"; }
stands() { reads "health/checks/$P-$1" 'map(.Status)' "[\"$2\"]"; }

part_services() {
    web
    agent() { reads agent/self '[.Config.Datacenter, .Config.NodeName, .Member.Addr] | map(type) | unique' '["string"]' &&
        answers 200 '^"[^"]+:[0-9]+"$' GET status/leader && reads status/peers 'length > 0' true &&
        reads catalog/datacenters length 1 && reads catalog/nodes '.[0] | has("Node") and has("Address") and has("ID")' true; }
    check "agent: self, leader, peers, datacenters, nodes" agent
    check "services: the list wakes on a registration" wakes catalog/services PUT agent/service/register \
        "$(service s s1 '"Tags":["x","y"],"Meta":{"v":"1"},"Check":{"TTL":"4s"}')"
    shapes() { reads catalog/services ".[\"$P-s\"] | sort" '["x","y"]' && reads agent/services ".[\"$P-s1\"].Service" "\"$P-s\"" &&
        reads catalog/service/"$P"-s '.[] | [.ServiceID, .ServicePort, .ServiceTags, .ServiceMeta]' "[\"$P-s1\",$WEB,[\"x\",\"y\"],{\"v\":\"1\"}]" &&
        reads health/service/"$P"-s '.[] | [.Service.Weights.Passing, (.Checks[] | .CheckID, .Status)]' \
            "[1,\"serfHealth\",\"passing\",\"service:$P-s1\",\"critical\"]"; }
    check "services: agent, catalog and health show it, critical at first" shapes
    check "services: health wakes when a TTL check passes" wakes "health/service/$P-s?passing" PUT agent/check/pass/service:$P-s1
    beat() { local old; old=$(index health/service/"$P"-s); answers 200 '^$' PUT agent/check/pass/service:"$P"-s1 &&
        sleep 0.5 && same "$(index health/service/"$P"-s)" "$old"; }
    check "services: a heartbeat that changes nothing keeps the index" beat
    filters() { reads "health/service/$P-s?passing=1&tag=x&tag=y" length 1 && reads "health/service/$P-s?tag=x&tag=z" . '[]' &&
        reads "health/service/$P-none" . '[]'; }
    check "services: passing, and all tags must be there" filters
    warned() { put agent/check/update/service:"$P"-s1 '{"Status":"warning","Output":"hot"}' && within 2 stands s warning &&
        reads "health/service/$P-s?passing" length 0 && reads "health/service/$P-s?passing=false" length 1; }
    check "services: a warning is not passing" warned
    check "services: a TTL check runs out" within 7 stands s critical
    probes() {
        register "$(service h h "\"check\":{\"http\":\"http://127.0.0.1:$WEB/ok\",\"interval\":\"1s\"}")" &&
            register "$(service t t "\"Checks\":[{\"TCP\":\"127.0.0.1:$WEB\",\"Interval\":\"1s\",\"HTTP\":null}]")" &&
            within 6 stands h passing && within 6 stands t passing && rm "$T/web/ok" && within 6 stands h critical &&
            stop web && within 6 stands t critical; }
    check "services: HTTP and TCP checks follow their target" probes
    maintained() { register "$(service m m '"Tags":null')" && within 3 reads "health/service/$P-m?passing" 'map(.Service.Tags)' '[[]]' &&
        put "agent/service/maintenance/$P-m?enable=true&reason=work" && within 3 reads "health/service/$P-m?passing" length 0; }
    check "services: passing without a check, but not in maintenance" maintained
    check "services: health wakes when the last instance goes" wakes health/service/$P-s PUT agent/service/deregister/$P-s1
    unknown() { put "agent/check/pass/$P-none"; has "$(status)" '404|500'; }
    check "services: a heartbeat for an unknown check fails" unknown
    external() { yes PUT catalog/register "{\"Node\":\"$P-node\",\"Address\":\"127.0.0.1\",\"Service\":{\"Service\":\"$P-e\",\"Port\":$WEB}}" &&
        reads health/service/"$P"-e '.[] | [.Node.Node, .Service.Address, .Checks]' "[\"$P-node\",\"\",[]]" && reads agent/services "has(\"$P-e\")" false &&
        yes PUT catalog/deregister "{\"Node\":\"$P-node\"}" && reads catalog/service/"$P"-e . '[]'; }
    check "services: a node without an agent, through the catalog" external
}

part_cli() {
    found consul || return
    moved() { consul kv put -flags 7 "$P"/cli/a one && consul kv export "$P"/cli/ >"$T/export" && consul kv delete -recurse "$P"/cli/ &&
        consul kv import @"$T/export" && has "$(consul kv get -detailed "$P"/cli/a | xargs)" 'Flags 7 .*Value one'; }
    check "consul kv: put, export, delete, import, get" moved
    locked() ( echo 0 >"$T/n"; for _ in 1 2 3 4; do timeout 60 consul lock "$P"/mutex "n=\$(cat $T/n); sleep 0.2; echo \$((n + 1)) >$T/n" & done
        wait; same "$(cat "$T/n")" 4 )
    check "consul lock: four holders, one at a time" locked
    shared() ( mkdir "$T/in"; for i in 1 2 3 4; do timeout 60 consul lock -n 2 "$P"/permits "touch $T/in/$i; sleep 1; ls $T/in | wc -l >>$T/most; rm $T/in/$i" & done
        wait; same "$(wc -l <"$T/most") $(sort -n "$T/most" | tail -1)" '4 2' )
    check "consul lock -n 2: two at a time" shared
    in_catalog() { consul catalog services | grep "$P-cli"; }
    listed() { consul services register -name "$P"-cli -port "$WEB" && within 3 in_catalog && consul services deregister -id "$P"-cli; }
    check "consul services, consul catalog" listed
}

part_prometheus() {
    found prometheus || return; web
    jq -n --arg server "$ADDRESS" --arg tag $P-scrape '{scrape_configs: [{job_name: "j",
        consul_sd_configs: [{$server, tags: [$tag], refresh_interval: "1s"}]}]}' >"$T/prometheus.yml"
    start prometheus prometheus --config.file "$T/prometheus.yml" --storage.tsdb.path "$T/tsdb" --web.listen-address 127.0.0.1:$((PORT + 2))
    targets() { same "$(curl -s 127.0.0.1:$((PORT + 2))/api/v1/targets |
        jq -c '[.data.activeTargets[].discoveredLabels | .__address__, .__meta_consul_health, .__meta_consul_service_metadata_v]')" "$1"; }
    register "$(service p p "\"Tags\":[\"$P-scrape\"],\"Meta\":{\"v\":\"1\"}")"
    check "Prometheus finds a service with its labels" within 40 targets "[\"127.0.0.1:$WEB\",\"passing\",\"1\"]"
    put agent/service/deregister/$P-p
    check "Prometheus drops it again" within 30 targets '[]'; stop prometheus
}

part_traefik() {
    found traefik || return; web
    routes() { same "$(curl -s -o /dev/null -w '%{http_code}' -H "Host: $1" 127.0.0.1:$((PORT + 3))/ok)" "$2"; }
    put kv/$P/traefik/http/services/s/loadbalancer/servers/0/url http://127.0.0.1:$WEB >/dev/null
    put kv/$P/traefik/http/routers/r/service s >/dev/null; put kv/$P/traefik/http/routers/r/rule "Host(\`one.test\`)" >/dev/null
    start traefik traefik --global.checknewversion=false --global.sendanonymoususage=false --providers.providersthrottleduration=100ms \
        --entrypoints.web.address=127.0.0.1:$((PORT + 3)) --providers.consul.endpoints="$ADDRESS" --providers.consul.rootkey=$P/traefik \
        --providers.consulcatalog.endpoint.address="$ADDRESS" --providers.consulcatalog.exposedbydefault=false \
        --providers.consulcatalog.prefix=$P --providers.consulcatalog.watch=true
    check "Traefik routes by keys" within 30 routes one.test 200
    put kv/$P/traefik/http/routers/r/rule "Host(\`two.test\`)" >/dev/null
    check "Traefik follows a change of a key" within 10 routes two.test 200
    register "$(service r r "\"Tags\":[\"$P.enable=true\",\"$P.http.routers.c.rule=Host(\`three.test\`)\"],\"Check\":{\"TTL\":\"60s\",\"Status\":\"passing\"}")"
    check "Traefik routes by the catalog" within 10 routes three.test 200
    put agent/check/fail/service:$P-r
    check "Traefik drops a service that fails" within 10 routes three.test 404; stop traefik
}

part_tofu() {
    found tofu || return; mkdir "$T/tofu"
    cat >"$T/tofu/main.tf" <<END
terraform {
  backend "consul" {
    address = "$ADDRESS"
    path    = "$P/state"
  }
}
variable "size" { default = 1 }
variable "pause" { default = 0 }
resource "terraform_data" "d" {
  triggers_replace = [var.pause, join("", [for i in range(var.size) : format("%01000d", i)])]
  provisioner "local-exec" { command = "sleep \${var.pause}" }
}
output "size" { value = var.size }
END
    t() { HOME=$T timeout 90 tofu -chdir="$T/tofu" "$1" -no-color "${@:2}"; }
    applied() { t init && t apply -auto-approve && same "$(t output -raw size)" 1 && answers 200 terraform_data GET "kv/$P/state?raw"; }
    check "OpenTofu keeps its state" applied
    excluded() ( t apply -auto-approve -var pause=6 & within 10 answers 200 Session GET kv/"$P"/state/.lock &&
        has "$(t plan 2>&1)" 'Error acquiring the state lock'; result=$?; wait $! && [ "$result" = 0 ] && t plan )
    check "OpenTofu locks out a second run" excluded
    large() { t apply -auto-approve -var size=1000 >/dev/null && same "$(t output -raw size)" 1000; }
    check "OpenTofu keeps a state of 1 MB" large
}

part_vault() {
    found vault || return
    v() { HOME=$T VAULT_ADDR=http://127.0.0.1:$((PORT + 2 + 2 * $1)) VAULT_TOKEN=$(jq -r .root_token "$T/init" 2>/dev/null) timeout 60 vault "${@:2}"; }
    health() { same "$(curl -s -o /dev/null -w '%{http_code}' 127.0.0.1:$((PORT + 2 + 2 * $1))/v1/sys/health)" "$2"; }
    for n in 1 2; do
        jq -n --arg address "$ADDRESS" --arg p $P --arg api 127.0.0.1:$((PORT + 2 + 2 * n)) --arg peer 127.0.0.1:$((PORT + 3 + 2 * n)) '{
            storage: {consul: {$address, path: "\($p)/vault/", service: "\($p)-vault", session_ttl: "10s"}}, disable_mlock: true,
            listener: {tcp: {address: $api, cluster_address: $peer, tls_disable: true}},
            api_addr: "http://\($api)", cluster_addr: "https://\($peer)"}' >"$T/vault$n.json"
        HOME=$T start vault$n vault server -config "$T/vault$n.json"
    done
    unsealed() { within 60 health 1 501 && v 1 operator init -key-shares 1 -key-threshold 1 -format json >"$T/keys" && mv "$T/keys" "$T/init" &&
        v 1 operator unseal "$(jq -r '.unseal_keys_b64[0]' "$T/init")" && within 30 health 1 200 &&
        within 30 health 2 503 && v 2 operator unseal "$(jq -r '.unseal_keys_b64[0]' "$T/init")" && within 30 health 2 429; }
    check "Vault: one server is active, one stands by" unsealed
    secret() { v 1 secrets enable -path s kv && v 1 write s/a/b word=hello && same "$(v 1 list -format json s | jq -c .)" '["a/"]'; }
    check "Vault stores and lists a secret" secret
    active() { reads "health/service/$P-vault?passing&tag=active" 'map(.Service.Port)' "[$((PORT + 2 + 2 * $1))]"; }
    check "Vault registers the active server" within 20 active 1
    stop vault1
    taken() { within 70 health 2 200 && same "$(v 2 read -field word s/a/b)" hello && within 20 active 2; }
    check "Vault: the other takes over after kill -9" taken; stop vault2
}

part_python() {
    web
    echo here >"$T/web/primary"
    check "py-consul: keys, a blocking query, a session, a service" timeout 60 python3 "$LIBRARIES" py-consul "$ADDRESS" $P $WEB
    check "Patroni's Consul module: election, members, service, watch" timeout 60 python3 "$LIBRARIES" patroni "$ADDRESS" $P $WEB
}

check "the server knows its leader" within 10 answers 200 : GET status/leader || exit
for part in $PARTS; do
    if declare -F "part_$part" >/dev/null; then "part_$part"; else check "there is a part called $part" false; fi
done
