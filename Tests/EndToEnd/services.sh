#!/usr/bin/env bash
# The service registry on three nodes: queries, long polls, watches, the three kinds of checks, and permissions.
# shellcheck source=Tests/EndToEnd/services-lib.sh
. "$(dirname "$0")/services-lib.sh"
start_all --check-networks 127.0.0.1
start_target
wait_ready
AT=$(url $(($(leader) % 3 + 1)))
within 30 has_registry

ttl='{"ttl_ms":600000}'
same "an instance with a TTL starts as passing" passing "$(register Web/a "$ttl" '"port":80,"tags":["V2","x"],"meta":{"a-b":"c"}')"
register web/b "$ttl" '"tags":["x"]' >/dev/null
same "names and tags match in any case" '["a"]' "$(ids 'WEB?tag=v2,x')"
same "a name must consist of DNS labels" bad_request "$(register a..b/a)"
same "a misspelled member is rejected" unknown_parameter "$(register web/c '{"ttl_ms":1000,"statu":"passing"}')"
same "so is a negative port" invalid "$(register web/c null '"port":-1')"
same "Prometheus gets the instances that have a port" '[["127.0.0.1:80",",V2,x,","c"]]' "$(call GET '/discovery/prometheus?service=web' |
    jq -c 'map([.targets[0], .labels.__meta_parley_tags, .labels.__meta_parley_meta_a_b])')"
lists_nodes() { [ "$(call GET '/discovery/prometheus?service=parley' | jq length)" = 3 ]; }
check "and the nodes" within 30 lists_nodes

index=$(index_of web)
ids "web?passing&after=$index&wait=25s" >"$WORK/poll" &
poll=$!
call GET '/watch/services/web?passing&max=2' -N >"$WORK/watch" &
watch=$!
within 30 test -s "$WORK/watch"
entries=$(metric parley_wal_entries_total)
many 30 "$AT/services/web/a/pass" -X POST
check "heartbeats stay out of the log" test "$(metric parley_wal_entries_total)" -lt $((entries + 15))
same "and keep the index" "$index" "$(index_of "web?after=$index&wait=10ms")"
same "a heartbeat changes the status" warning "$(outcome POST '/services/web/b/warn?note=busy')"
wait "$poll" "$watch"
same "which ends a long poll" '["a"]' "$(<"$WORK/poll")"
same "and reaches a watch" '2 1' "$(jq '.instances // empty | length' "$WORK/watch" | xargs)"
same "an index of another history does not wait" '["b"]' "$(ids 'web?status=warning&after=999999999&wait=1m')"
same "the metrics count instances" 1 "$(metric 'parley_service_instances{status="warning"}')"

http() { register "probed/$1" "{\"http\":\"http://$TARGET/$1\",\"interval_ms\":200${2:+,$2}}" >/dev/null; }
echo 302 >"$WORK/redirect"
http plain '"failure_threshold":2,"headers":{"X-Key":"secret"}'
http redirect
http cut '"status":"passing","headers":{"X-Empty":""}'
http endless '"timeout_ms":60000'
http unfinished '"timeout_ms":500'
http hang '"timeout_ms":200'
register probed/tcp "{\"tcp\":\"$TARGET\",\"interval_ms\":200}" >/dev/null
register silent/a '{"ttl_ms":200}' >/dev/null
register silent/b '{"ttl_ms":200,"deregister_after_ms":200}' >/dev/null
check "an HTTP check passes" within 30 is probed/plain passing
check "and sends its headers" grep -q 'X-Key: secret' "$WORK/probes"
check "which readers do not see" omits secret call GET /services/probed --fail
echo 429 >"$WORK/plain"
check "429 is a warning" within 30 is probed/plain warning
check "a redirect is not followed" within 30 explains probed/redirect "critical HTTP 302"
check "a response that ends within its headers fails" within 30 is probed/cut critical
check "an empty header is sent" grep -q X-Empty: "$WORK/probes"
check "an endless body is cut off" within 30 is probed/endless passing
check "the status counts even if the body never ends" within 30 is probed/unfinished passing
check "a target that hangs times out" within 30 explains probed/hang "critical Timeout"
check "a TCP check passes" within 30 is probed/tcp passing
end KILL 99
check "and fails with its target" within 30 is probed/tcp critical
same "a heartbeat can't override it" invalid "$(outcome POST '/services/probed/tcp/pass?check=service:tcp')"
check "a TTL expires" within 30 explains silent/a "critical TTL expired"
check "a critical instance is deregistered" within 30 is silent/b instance_not_found
check "the doctor reports a service that is down" within 30 finds service_down

TOKEN=$(call POST /auth/bootstrap | jq -r .token)
call PUT /auth/roles/web --json '{"grants":[{"resource":"services:Web","actions":["read","write"]}]}' >/dev/null
call PUT /auth/users/web --json '{"roles":["web"]}' >/dev/null
call PUT '/auth?enabled=true' >/dev/null
TOKEN=$(call POST /auth/tokens --json '{"user":"web"}' | jq -r .token)
same "a user sends heartbeats for its service" passing "$(outcome POST /services/WEB/a/pass)"
same "but not for another" permission_denied "$(outcome POST /services/silent/a/fail)"
same "an active check needs admin" permission_denied "$(register web/c "{\"tcp\":\"$TARGET\"}")"
same "lists have only readable services" web "$(call GET /services | jq -r '.items[].name')"
same "and so have the targets" web "$(call GET /discovery/prometheus | jq -r '.[].labels.__meta_parley_service')"
