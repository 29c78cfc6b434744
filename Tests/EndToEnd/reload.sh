#!/usr/bin/env bash
# SIGHUP reloads certificates and keys and reopens the log files. It never ends a node.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
NODES="1 2"
certs=$WORK/certs
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
export CURL_CA_BUNDLE=$WORK/ca.crt
start_tls() { start "$1" --tls-cert "$certs/n$1.crt" --tls-key "$certs/n$1.key" --tls-ca "$certs/ca.crt" --cluster-key-file "$WORK/key$1" "${@:2}"; }
logged() { within 10 grep -qE "$1" "$WORK/n1.log"; }
served() { openssl s_client -connect "127.0.0.1:$PORT" </dev/null 2>/dev/null | openssl x509 -noout -serial; }
writes() { get -o /dev/null -X PUT "$(url 1)/kv/$1" -d 1; }

"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 >/dev/null
cp "$certs/ca.crt" "$WORK/ca.crt"
openssl rand -hex 16 | tee "$WORK/key1" >"$WORK/key2"
start_tls 1 --audit-log "$WORK/audit"
start_tls 2
wait_ready
writes before
within 5 grep -q before "$WORK/audit"

mv "$WORK/n1.log" "$WORK/rotated.log"
mv "$WORK/audit" "$WORK/audit.old"
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --renew >/dev/null
renewed=$(openssl x509 -in "$certs/n1.crt" -noout -serial)
signal HUP 1
check "the new log file reports the reload" within 10 grep -qs 'SIGHUP: reopened .*reloaded the TLS certificates; reloaded the cluster keys' "$WORK/n1.log"
same "the new certificate is served" "$renewed" "$(served)"
check "the audit log is created again" within 5 test -e "$WORK/audit"
writes after
check "and gets the next record" within 5 grep -q after "$WORK/audit"
: >"$WORK/audit"
writes truncated
within 5 grep -q truncated "$WORK/audit"
same "a truncated audit log is written from its start" 0 "$(tr -dc '\0' <"$WORK/audit" | wc -c)"

echo invalid >"$certs/ca.crt"
signal HUP 1
check "an invalid authority file causes a warning" logged 'SIGHUP: .*stay as they were: .*ca\.crt'
echo invalid | tee "$certs/n1.crt" >"$WORK/key1"
signal HUP 1
check "so do an invalid certificate and key" logged 'SIGHUP: .*stay as they were: .*n1\.crt.*key1'
same "the old certificate is still served" "$renewed" "$(served)"
end KILL 2
start 2 --tls-cert "$certs/n2.crt" --tls-key "$certs/n2.key" --tls-ca "$WORK/ca.crt" --cluster-key-file "$WORK/key2"
check "new connections between the nodes still work" within 20 writes again
is_connected() { [ "$(get "$(url 1)/state" | jq -r .links.n2.state)" = up ]; }
check "also those that this node opens" within 10 is_connected
end_all

# A paused member accepts the connection and does not respond, so the other node stays in its join.
NODES=3
url() { echo "http://127.0.0.1:$((PORT + $1 - 1))"; }
start 3
wait_ready
signal STOP 3
"$PARLEY_BIN" serve --name n4 --listen "127.0.0.1:$((PORT + 3))" --data-dir "$WORK/n4" --join "$(url 3)" --as host \
    </dev/null >"$WORK/n4.log" 2>&1 &
PID[4]=$!
within 10 get -o /dev/null "$(url 4)/livez" 2>/dev/null
signal HUP 4
signal CONT 3
check "a node that gets the signal while it joins handles it afterwards" within 30 grep -q SIGHUP "$WORK/n4.log"
NODES="3 4"
check "and serves" wait_ready

env --default-signal=HUP "$PARLEY_BIN" watch --key key --endpoints "$(url 3)" >"$WORK/watched" 2>&1 &
PID[5]=$!
is_watching() { get -o /dev/null -X PUT "$(url 3)/kv/key" -d 1 && [ -s "$WORK/watched" ]; }
within 10 is_watching
end HUP 5
same "a client command still ends on SIGHUP" 129 "$STATUS"
