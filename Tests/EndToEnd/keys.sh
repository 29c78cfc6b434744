#!/usr/bin/env bash
# Nodes that know each other by the cluster's key, which is changed while they run; and a user who is known by a certificate.
. "$(dirname "$0")/lib.sh"
key() { od -An -N16 -tx1 /dev/urandom | tr -d ' \n'; }
old=$(key) new=$(key)
write_keys() { printf '%s\n' "$@" >"$WORK/key.new"; mv "$WORK/key.new" "$WORK/key"; }
code() { curl -s -m 5 "$@" | jq -r .code; }
write_keys "$old"
start_all --cluster-key-file "$WORK/key"
wait_ready
is_shut() { [ "$(code -X POST "$(url 1)/peer/messages" -d x)" = unproven_peer ]; }
check "who does not show the key is no node" within 15 is_shut
took() { [ "$(grep -h "the cluster keys have changed" "$WORK"/n?.log | wc -l)" = "$1" ]; }
round=0
for keys in "$old $new" "$new $old" "$new"; do
    round=$((round + 1))
    # shellcheck disable=SC2086
    write_keys $keys
    check "the nodes take up the keys of step $round" within 10 took $((3 * round))
    sleep 1
    for i in 1 2 3; do get -o /dev/null -X PUT "$(url "$i")/kv/a" -d "$round"; done
    same "and write on" "$round" "$(get "$(url 2)/kv/a")"
done
check "no node was refused" omits "rejected messages with status 403" cat "$WORK"/n?.log
end_all

start 1; start 2; start 3 --cluster-key-file "$WORK/key"
reports() { curl -s -m 5 "$(url 3)/doctor" | jq -e --arg text "$1" 'any(.findings[]; .detail | contains($text))' >/dev/null; }
check "the only node with a key names it as the cause" within 15 reports "n3 has a cluster key and rejects the requests of n1 and n2"
end_all

rm -rf "$WORK"/n? "$WORK"/n?.log
NODES=1
"$PARLEY_BIN" certs "$WORK/certs" --node n1=127.0.0.1 --client alice --client bob >/dev/null
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
export CURL_HOME=$WORK PARLEY_CA=$WORK/certs/ca.crt
echo "cacert = \"$WORK/certs/ca.crt\"" >"$WORK/.curlrc"
as() { local name=$1; shift; curl -s -m 5 --cert "$WORK/certs/$name.crt" --key "$WORK/certs/$name.key" "$@"; }
start 1 --tls-cert "$WORK/certs/n1.crt" --tls-key "$WORK/certs/n1.key" --tls-client-ca "$WORK/certs/ca.crt"
wait_ready
can_begin() { token=$(as alice -X POST "$(url 1)/auth/bootstrap" | jq -er .token); }
check "there is an administrator" within 15 can_begin
A=(-H "Authorization: Bearer $token")
as alice "${A[@]}" -X PUT "$(url 1)/auth/roles/app" --json '{"grants":[{"resource":"kv:app/*","actions":["read","write"]}]}' >/dev/null
as alice "${A[@]}" -X PUT "$(url 1)/auth/users/alice" --json '{"roles":["app"]}' >/dev/null
as alice "${A[@]}" -X PUT "$(url 1)/auth?enabled=true" >/dev/null
same "a certificate names its user" alice "$(as alice "$(url 1)/auth/whoami" | jq -r .user)"
same "who may do what his role says" 201 "$(as alice -o /dev/null -w '%{http_code}' -X PUT "$(url 1)/kv/app/a" -d 1)"
same "and nothing else" permission_denied "$(as alice -X PUT "$(url 1)/kv/b" -d 1 | jq -r .code)"
same "a certificate of nobody's is not enough" unauthenticated "$(as bob "$(url 1)/kv/app/a" | jq -r .code)"
same "a token is, without a certificate" 1 "$(curl -s -m 5 "${A[@]}" "$(url 1)/kv/app/a")"
as alice "${A[@]}" -X PUT "$(url 1)/auth/users/n1" --json '{"roles":["admin"]}' >/dev/null
same "nor is a node's, though a user is called like it" unauthenticated "$(as n1 "$(url 1)/kv/app/a" | jq -r .code)"
