#!/usr/bin/env bash
# A user or namespace gets nothing of an earlier one with its name, and a restore revives no credential.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES="1 2"
certs=$WORK/certs
backups=$WORK/backups
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --client kim >/dev/null
printf 'cacert = "%s"\n' "$certs/ca.crt" >"$WORK/.curlrc"
export CURL_HOME=$WORK PARLEY_CA=$certs/ca.crt
echo long-enough-password >"$WORK/password"
up() {
    start "$1" --tls-cert "$certs/n$1.crt" --tls-key "$certs/n$1.key" --tls-client-ca "$certs/ca.crt" \
        --root-password-file "$WORK/password" "${@:2}"
}
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)"; }
with_token() { status -H "Authorization: Bearer $1" "$(url 1)$2"; }
with_certificate() { status --cert "$1.crt" --key "$1.key" "$(url "$2")$3"; } # FILES NODE PATH
everywhere() { # FILES: in the root group, in a namespace, and through a relay
    echo "$(with_certificate "$1" 1 /kv/k) $(with_certificate "$1" 1 /ns/shop/kv/k) $(with_certificate "$1" 2 /ns/shop/kv/k)"
}
answers() { [ "$(everywhere "$1")" = "$2" ]; }
now() { sleep 0.05; date -u +%FT%T.%3NZ; sleep 0.05; }
# shellcheck disable=SC2016 # jq's variable
reaches() {
    "$PARLEY_BIN" backup list "$backups" --json 2>/dev/null |
        json_holds --arg time "$1" '[.items[] | select(.state == "current")] | length > 0 and all(.to > $time)'
}

for i in $NODES; do up "$i" --backup-to "$backups" --backup-every 2s; done
wait_ready
PARLEY_AUTH_TOKEN=$(parley login root <"$WORK/password")
export PARLEY_AUTH_TOKEN
parley ns create shop --nodes n1 >/dev/null
parley put k v >/dev/null
parley put --ns shop k v >/dev/null

parley role set reader --allow read=kv --allow read=shop/kv >/dev/null
parley user set kim --role reader >/dev/null
check "a certificate from before the first user of its name works" within 5 answers "$certs/kim" "200 200 200"
parley user remove kim >/dev/null
parley user set kim --role reader >/dev/null
for type in crt key; do mv "$certs/kim.$type" "$WORK/old.$type"; done
"$PARLEY_BIN" certs "$certs" --client kim >/dev/null
check "the next user's certificate works at once" within 5 answers "$certs/kim" "200 200 200"
same "the removed user's does not" "401 401 401" "$(everywhere "$WORK/old")"
check "and the error says why" says 'issued before an earlier user' curl -s --cert "$WORK/old.crt" --key "$WORK/old.key" "$(url 1)/kv/k"

parley ns create reports --nodes n1 >/dev/null
parley put --ns reports k draft >/dev/null
parley role set contractor --allow 'admin=reports/*' >/dev/null
parley user set contractor --role contractor >/dev/null
tenant=$(parley token create --user contractor)
scoped=$(parley token create --user root --prefix reports/kv:)
tenants() { echo "$(with_token "$tenant" /ns/reports/kv/k) $(with_token "$scoped" /ns/reports/kv/k)"; }
parley backup --ns reports "$WORK/reports.parley" >/dev/null
parley ns delete reports --confirm reports >/dev/null
parley ns restore reports --from "$WORK/reports.parley" >/dev/null
same "a restored namespace has its grants and tokens" "200 200" "$(tenants)"
parley ns delete reports --confirm reports >/dev/null
parley ns create reports --nodes n1 >/dev/null
parley put --ns reports k confidential >/dev/null
same "a new one of that name does not" "403 401" "$(tenants)"

parley user set ops --role admin >/dev/null
removed=$(parley token create --user ops)
kept=$(parley token create --user kim)
check "the backups have begun" within 30 reaches "$(now)"
at=$(now)
parley user remove ops >/dev/null
check "and record the removal" within 30 reaches "$(now)"
end_all
rm -rf "$WORK"/n[12]
NODES=1
check "a restore to an earlier time names the removed user" says 'stay removed: ops$' \
    "$PARLEY_BIN" restore "$backups" --at "$at" --name n1 --data-dir "$WORK/n1" --cluster "$(cluster)"
up 1
wait_ready
same "whose token stays revoked" "401 401" "$(with_token "$removed" /kv/k) $(with_token "$removed" /ns/shop/kv/k)"
same "unlike the others" "200 200" "$(with_token "$kept" /kv/k) $(with_token "$kept" /ns/shop/kv/k)"
