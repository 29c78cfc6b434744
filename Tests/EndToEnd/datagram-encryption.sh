#!/usr/bin/env bash
# With TLS, a cluster key or authentication, datagrams can't be read on their way. Those for n2 pass a relay that records them.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
certs=$WORK/certs scheme=http
url() { echo "$scheme://127.0.0.1:$((PORT + $1 - 1))"; }
cluster() { echo "n1=$(url 1),n2=$(url 9),n3=$(url 3)"; }
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 --client alice >/dev/null
printf 'cacert = "%s"\ncert = "%s"\nkey = "%s"\n' "$certs"/{ca.crt,alice.crt,alice.key} >"$WORK/.curlrc"
export CURL_HOME=$WORK
openssl rand -hex 16 >"$WORK/key"

begin() { # begin [FLAG...]: a new cluster; NODE in a flag stands for the node's name
    local i
    end_all
    rm -rf "$WORK"/n? "$WORK"/n?.log "$WORK/seen"
    python3 "$(dirname "$0")/relay.py" $((PORT + 8)) $((PORT + 1)) "$WORK/seen" &
    PID[9]=$!
    for i in $NODES; do start "$i" "${@//NODE/n$i}"; done
    wait_ready
}
has_event() { grep -q "$1" <<<"$(get "$(url 2)/events?topic=deploy")"; }
has_message() { grep -q "$1" <<<"$(get "$(url 2)/inbox/n2")"; }
sends() { # sends NAME COUNT: an event and a message reach n2, and so many of the two can be read on the way
    get -o /dev/null "$(url 1)/events/deploy" -d "event-$1"
    get -o /dev/null "$(url 1)/messages/n2?delivery=reliable" -d "message-$1"
    check "$1: an event arrives" within 10 has_event "event-$1"
    check "$1: a message arrives" within 10 has_message "message-$1"
    same "$1: readable on the way" "$2" "$({ grep -aoE "(event|message)-$1" "$WORK/seen" || true; } | sort -u | wc -l)"
}
refused() { get "$(url 2)/gossip" | jq '[.datagrams.refused[]] | add // 0'; }
has_refused() { [ "$(refused)" -gt "$1" ]; }
requires_secret() { [ "$(get "$(url "$1")/peer/secret" | jq .required)" = true ]; }

begin
sends plain 2
within 10 grep -q "level $NEWEST_LEVEL" "$WORK/n1.log"
token=$("$PARLEY_BIN" auth bootstrap --endpoints "$(url 1)")
PARLEY_AUTH_TOKEN=$token "$PARLEY_BIN" auth enable --endpoints "$(url 1)" >/dev/null
echo "header = \"Authorization: Bearer $token\"" >>"$WORK/.curlrc"
for i in $NODES; do within 10 requires_secret "$i"; done
sends authentication 0
sed -i '$d' "$WORK/.curlrc"

restart() { end TERM "$1"; start "$@"; wait_ready; }
begin
restart 2 --cluster-key-file "$WORK/key" --allow-insecure
sends "a-key-on-the-receiver" 2
for i in 1 3; do restart "$i" --cluster-key-file "$WORK/key" --allow-insecure; done
sends "a-key-on-all" 0

end_all
rm -rf "$WORK/n1"
start 1 --cluster-key-file "$WORK/key"
within 10 curl -so /dev/null "$(url 1)/livez"
same "an empty node with a key serves no peer without it" 403 "$(status "$(url 1)/peer/cluster")"

begin --cluster-key-file "$WORK/key"
sends key 0
before=$(refused)
printf '\002\001%040d' 0 >"/dev/udp/127.0.0.1/$((PORT + 1))"
check "a datagram that is not authentic is dropped and counted" within 5 has_refused "$before"

scheme=https
begin --tls-cert "$certs/NODE.crt" --tls-key "$certs/NODE.key" --tls-client-ca "$certs/ca.crt"
sends tls 0
