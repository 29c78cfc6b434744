#!/usr/bin/env bash
# Replaces the CA under a namespace and its relay, and then recovers the namespace from its last replica.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES="1 2 3 4"
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
for name in old new; do
    "$PARLEY_BIN" certs "$WORK/$name" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 --node n4=127.0.0.1 >/dev/null
done
certs=$WORK/certs
cp -r "$WORK/old" "$certs"
printf 'cacert = "%s"\n' "$certs/ca.crt" >"$WORK/.curlrc"
export CURL_HOME=$WORK PARLEY_CA=$certs/ca.crt
up() { start "$1" --tls-cert "$certs/n$1.crt" --tls-key "$certs/n$1.key" --tls-ca "$certs/ca.crt" "${@:2}"; }
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 4)"; }
is_on() { [ "$(get "$(url 4)/ns/o/cluster" | jq -r '[.members[] | select(.role == "voter") | .name] | sort | join(",")')" = "$1" ]; }
move() { parley ns set o --nodes "$1" >/dev/null && within 60 is_on "$1"; }
reloads=0
has_reloaded() { [ "$(grep -c SIGHUP: "$WORK/n$1.log")" -ge "$reloads" ]; }
reload() {
    local i
    reloads=$((reloads + 1))
    for i in $NODES; do signal HUP "$i" && within 20 has_reloaded "$i"; done
    check "a relayed write succeeds $1" parley put --ns o "k$reloads" v
}

for i in $NODES; do up "$i"; done
wait_ready
parley ns create o --nodes n1,n2,n3 >/dev/null
cat "$WORK/new/ca.crt" >>"$certs/ca.crt"
reload "with both CAs"
cp "$WORK"/new/n?.* "$certs"
reload "with the new certificates"
cp "$WORK/new/ca.crt" "$certs"
reload "without the old CA"
for i in 1 2 3; do end TERM "$i" && up "$i" && wait_ready; done
check "and over new connections" parley put --ns o k4 v
check "a replica moves to the node that was not restarted" move n2,n3,n4

end_all
check "one replica's directory becomes a backup" "$PARLEY_BIN" recover "$WORK"/n4/groups/* --backup "$WORK/o.parley"
NODES=4
rm -r "$WORK/n4"
"$PARLEY_BIN" restore "$WORK/o.parley" --name n4 --data-dir "$WORK/n4" --cluster "$(cluster)" --cluster-name second >/dev/null
up 4 --cluster-name second
wait_ready
same "which has every key" 4 "$(get "$(url 4)/kv?count" | jq .count)"
