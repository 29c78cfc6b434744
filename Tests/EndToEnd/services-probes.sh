#!/usr/bin/env bash
# The kinds and options of probes, and which nodes run them. All addresses belong to the script's private network.
# shellcheck source=Tests/EndToEnd/regressions/namespace.sh
source "$(dirname "$0")/regressions/namespace.sh"
url() { echo "http://192.0.2.$1:$PORT"; }
# shellcheck source=Tests/EndToEnd/services-lib.sh
source "$(dirname "$0")/services-lib.sh"
export no_proxy='*'
app=192.0.2.9 outside=192.0.2.200 port=$((PORT + 10))
http=$app:$port https=$app:$((port + 1)) grpc=$app:$((port + 2)) grpcs=$app:$((port + 3))
for address in 192.0.2.{1,2,3} $app $outside; do ip address add "$address/32" dev lo; done
set_hosts "127.0.0.1 $(hostname)"

# A node's group tells the firewall whose packets these are.
up() {
    setpriv --regid "6100$1" --clear-groups "$PARLEY_BIN" serve --name "n$1" --listen "192.0.2.$1:$PORT" --data-dir "$WORK/n$1" \
        --cluster "$(cluster)" --listen-consul "127.0.0.1:$((PORT + $1))" --check-networks 192.0.2.0/25,127.0.0.1 \
        --check-ca "$WORK/certs/ca.crt" --allow-insecure "${@:2}" </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}
block() { nft add rule inet test out meta skgid "6100$1" ip daddr "$2" tcp dport $port "${3:-reject}"; } # block NODE ADDRESS [drop]
agent() { # agent NODE SERVICE CHECK_MEMBERS: prints the HTTP status.
    status -X PUT "http://127.0.0.1:$((PORT + $1))/v1/agent/service/register" -d "{\"Name\":\"$2\",\"Check\":{\"Interval\":\"1s\",$3}}"
}
shows() { [[ $(call GET "/services/$1" | jq -r '.instances[0].checks[0] | .status + " " + .output') == "$2"* ]]; }
gives() { # gives SERVICE RESULT FIELD TARGET [CHECK_MEMBERS]
    same "$1 is accepted" 200 "$(agent 1 "$1" "\"$3\":\"$4\"${5:+,$5}")"
    check "and gives $2" within 20 shows "$1" "$2"
    get -X PUT "http://127.0.0.1:$((PORT + 1))/v1/agent/service/deregister/$1" || true
}

"$PARLEY_BIN" certs "$WORK/certs" --node app=app.test >/dev/null
check "--check-ca needs certificates" exits_with 2 timeout 30 "$PARLEY_BIN" serve --name x --data-dir "$WORK/x" --check-ca "$0"
/usr/bin/python3 "$(dirname "$0")/probe_targets.py" $port "$WORK"/certs/app.{crt,key} >"$WORK/probes" 2>"$WORK/targets.log" &
PID[99]=$!
nft 'add table inet test; add chain inet test out { type filter hook output priority 0; }'
up 1
up 2
up 3
wait_ready
within 30 has_registry
within 30 curl -s -m 5 "http://$http/"

gives redirect passing HTTP "http://$http/301?/302?http://$http/"
gives no-redirect "critical HTTP 301" HTTP "http://$http/301?/" '"DisableRedirects":true'
gives redirect-loop "critical Number of redirects" HTTP "http://$http/302"
gives redirect-outside "critical a redirect leads outside" HTTP "http://$http/302?http://$outside:$port/" '"Status":"passing"'
check "without a request" no_match "GET $outside" "$WORK/probes"
gives body passing HTTP "http://$http/307?/body" '"Method":"POST","Body":"ping"'
check "which arrives" grep -q "POST $http/body 4 ping" "$WORK/probes"
gives see-other passing HTTP "http://$http/307?/303?/other" '"Method":"PUT","Body":"ping"'
check "a 307 repeats a PUT" grep -qF "PUT $http/303?/other 4 ping" "$WORK/probes"
check "and a 303 makes it a GET" grep -q "GET $http/other" "$WORK/probes"
gives empty-body passing HTTP "http://$http/empty" '"Method":"PUT"'
check "which has a length" grep -q "PUT $http/empty 0" "$WORK/probes"
gives brackets passing HTTP "http://[$app]:$port/"
gives wildcard passing TCP "0.0.0.0:$port"
named='"TLSServerName":"app.test"'
gives server-name passing HTTP "https://$https/301?/named" "$named"
check "with the URL's host in the request" grep -q "GET $https/named" "$WORK/probes"
gives wrong-name "critical SSL" HTTP "https://$https/" '"TLSServerName":"other.test"'
gives tcp-tls passing TCP "$https" "$named"',"TCPUseTLS":true'
gives grpc passing GRPC "$grpc"
gives grpc-down "critical gRPC NOT_SERVING" GRPC "$grpc/down"
gives grpc-unknown "critical gRPC status 5" GRPC "$grpc/unknown"
gives grpc-tls passing GRPC "$grpcs/up" "$named"',"GRPCUseTLS":true'
gives not-grpc critical GRPC "$http" '"Status":"passing"'
"$PARLEY_BIN" service register cli --endpoints "$AT" --address $app --grpc "$grpc/up" >/dev/null
check "the command registers a gRPC check" within 20 shows cli passing
register native/a "{\"http\":\"https://$https/301?/\",\"tls_server_name\":\"app.test\",\"follow_redirects\":true}" >/dev/null
check "the native API has the options" within 20 shows native passing

first=$(leader)
second=$((first % 3 + 1)) third=$(((first + 1) % 3 + 1))
AT=$(url "$first")
probe="{\"http\":\"http://$http/\",\"interval_ms\":500,\"timeout_ms\":3000,\"deregister_after_ms\":1000}"
register web/a "$probe" >/dev/null
within 20 is web/a passing
index=$(index_of web)
block "$first" $app drop
register new/a "$probe" >/dev/null
check "a new instance passes although the leader can't reach it" within 20 is new/a passing
sleep 5
same "and an old one does not change" "$index" "$(index_of web)"
check "the log names the node" within 5 grep -q "failed on n$first, but passed" "$WORK/n$first.log"
block $second $app
block $third $app
check "an instance that no node reaches is removed" within 30 is web/a instance_not_found

block "$first" 127.0.0.1
block $second 127.0.0.1
for i in $second $third; do agent "$i" "local-$i" "\"HTTP\":\"http://localhost:$port/\"" >/dev/null; done
check "localhost is probed on the client's machine" within 20 shows "local-$third" passing
sleep 5
check "and nowhere else" shows "local-$second" "critical Could"
end KILL $third
sleep 10
check "its status outlasts a short stop of that node" shows "local-$third" passing
check "but not the loss of the machine" within 60 shows "local-$third" "critical n$third"
