#!/usr/bin/env bash
# Imports of JSON documents, transaction files, prefix deletion and certificate renewal.
. "$(dirname "$0")/lib.sh"
NODES=1
start 1 --etcd-max-request-bytes 3MiB --audit-log "$WORK/audit" --audit-log-size 0
wait_ready
P=$(url 1) file=$WORK/input.json
parley() { PARLEY_ENDPOINTS=$P "$PARLEY_BIN" "$@"; }
values() { get "$P/kv?prefix=$1" | jq -c '[.items[] | .value // .value_b64]'; }
# reports CODE TEXT ARGUMENT...: parley exits with the code and prints the text.
reports() {
    local code=0
    parley "${@:3}" >"$WORK/output" 2>&1 || code=$?
    [ "$code" = "$1" ] && grep -qF -- "$2" "$WORK/output"
}

printf '\xef\xbb\xbf[\r\n{"key":"a/1",\r\n"value":"YQ=="},{"key":"a/2"},{"key":"a/../b","value":"b"}]\r\n' >"$file"
check "a bad item of an array is reported" reports 1 "item 2" import "$file"
same "the others are stored as text" '["b","YQ=="]' "$(values a/)"
same "encoded slashes address a key with dot segments" b "$(get "$P/kv/a%2F..%2Fb")"
echo '[{"key":"c/","flags":0,"value":""},{"key":"c/1","flags":7,"value":"YQ=="}]' >"$file"
check "Consul's export is imported" reports 0 "2 of 2" import - <"$file"
same "with its flags" '[null,7]' "$(parley export --prefix c/ | jq -sc 'map(.consul_flags)')"
same "its values are decoded" '["","a"]' "$(values c/)"
echo '{"header":{},"kvs":[{"key":"ZS8x","value":"/w=="},{"key":"ZS8y"},{"key":"ZS8z","lease":7}]}' >"$file"
check "a truncated file is rejected" reports 1 "nothing was imported" import <(head -c 70 "$file")
same "as a whole" '[]' "$(values e/)"
check "a key with an etcd lease is reported" reports 1 "item 3: the key has an etcd lease" import "$file"
check "keys without values are rejected" reports 1 --keys-only import <(jq 'del(.kvs[].value)' "$file")
same "etcd's binary and empty values are kept" '["/w==",""]' "$(values e/)"

printf '\xef\xbb\xbf{"then":\r\n[{"put":{"key":"..","value":"t"}}]}' >"$file"
check "a transaction is read from a file" reports 0 '"succeeded":true' txn "$file"
check "UTF-16 without a byte order mark is named" reports 1 UTF-16 txn <(echo '{}' | iconv -t UTF-16LE)
for encoding in UTF-8 UTF-16LE UTF-16BE; do
    windows() { printf '\xef\xbb\xbf%s\r\n' "$1" | sed '$!s/$/\r/' | iconv -f UTF-8 -t "$encoding"; }
    parley import <(windows $'{"key":"w/1","value":"é"}\n{"key":"w/2","value":"Ċ"}') >/dev/null
    parley import <(windows $'[\n{"key":"w/3","value":"€"}]') >/dev/null
    windows $'{"then":\n[{"put":{"key":"w/4","value":"😀"}}]}' | parley txn - >/dev/null
    same "files that Windows saved as $encoding are read like clean ones" '["é","Ċ","€","😀"]' "$(values w/)"
    parley delete --prefix w/ >/dev/null
done
check "a missing file is named" reports 1 missing.json txn "$WORK/missing.json"

check "an empty prefix is rejected" reports 2 "is empty" delete --prefix ''
check "so is a key with a prefix" reports 2 either delete a/1 --prefix c/
check "a stale fence prevents the deletion" reports 4 token delete --prefix a/ --fence l:1
same "a prefix is deleted" "deleted 2 keys" "$(parley delete --prefix a/)"
same "and nothing else" 5 "$(values '' | jq length)"

parley export --prefix c/ | jq '.key |= "p" + .' >"$file"
printf '{\n"key": "pc/2",\n{\n"key": "pc/3", "value":\n12345678901234567890.10\n}' >>"$file"
check "a truncated object fails alone, with its line" reports 1 "line $(($(wc -l <"$file") - 4)):" import "$file"
same "pretty-printed and numeric values are imported unchanged" '["","a","12345678901234567890.10"]' "$(values pc/)"
check "a nested object is no record" reports 1 "0 of 1 line" import <(jq -n '{key: "t", value: [{key: "u", value: "v"}]}')
check "an item's line is named" reports 1 "(line 3)" import <(printf '[\n{"key":"n","value":1e999},\n{}]')
same "an array keeps its numbers too" 1e999 "$(parley get n)"
check "so is the line of a syntax error" reports 1 "(line 2)" txn <(printf '{"then":\n[,]}')
check "and that of an invalid field" reports 1 "(line 3)" task batch <(printf '{"tasks":[\n{"kind":"a"},\n{"kind":""}]}')

contents() { parley export --prefix r/ | jq -c '[.key, .value, .consul_flags]' | cksum; }
jq -nc '{key: "r/large", value: ("x" * 2500000)}, {key: "r/\(1, 2)", value: "v", consul_flags: 7}' >"$file"
check "an import takes values as large as the etcd API does" reports 0 "3 of 3" import "$file"
revision=$(get "$P/kv?count" | jq .revision) before=$(contents)
{ parley put r/large v && parley put r/1 v && parley delete r/2; } >/dev/null
check "such values and Consul's flags are reverted" reports 0 "reverted 3 keys" revert --prefix r/ --to "$revision" --yes
same "exactly" "$before" "$(contents)"
same "a size of 0 turns the audit log's rotation off" "$WORK/audit" "$(echo "$WORK"/audit*)"

parley ns create burst --shards 4 --depth 1 --max-bytes 8MiB >/dev/null
sleep 2 # The shards get their shares.
check "an import waits until its shard's share has grown" reports 0 "2000 of 2000" import --ns burst \
    <(jq -nc 'range(2000) | {key: "a/\(.)", value: ("v" * 1000)}')

PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
for resource in user role queue 'barrier --parties 2' 'semaphore --permits 2' 'limit --requests 9' 'quota --bytes 9' 'schedule @daily k'; do
    read -ra words <<<"$resource"
    noun=${words[0]}
    check "$noun create" parley "$noun" create x "${words[@]:1}"
    check "does not replace" reports 4 "already exists" "$noun" create x "${words[@]:1}"
    check "$noun show" reports 0 '"x"' "$noun" show x
done

parley role grant-permission x readwrite app/ --prefix >/dev/null
parley role grant-permission x read app/ --prefix=true >/dev/null
same "a grant replaces that of its prefix" '[["read","watch"]]' "$(parley role show x | jq -c '[.grants[].actions]')"
for change in grant:admin grant:x revoke:admin; do parley user "${change%:*}-role" x "${change#*:}" >/dev/null; done
same "roles are granted and revoked one by one" '["x"]' "$(parley user show x | jq -c .roles)"
lease=$(parley lease grant 5)
check "a lease is kept alive" exits_with 124 timeout 6 "$PARLEY_BIN" lease keep-alive "$lease" --endpoints "$P"
check "beyond its TTL" parley lease show "$lease"

certs=$WORK/certs
names() { openssl x509 -in "$1" -noout -subject -ext subjectAltName; }
changed() { { diff -rq "$WORK/old" "$certs" || true; } | grep -oE '\w+\.crt' | sort -u | xargs; }
parley certs "$certs" --node 'n1=10.0.0.1,::1,*.example' --node n2=n2 --client alice >/dev/null
parley certs "$WORK/other" --node n3=n3 >/dev/null
cp "$WORK/other/n3.crt" "$certs"
cp -r "$certs" "$WORK/old"
parley certs "$certs" --renew --node n2 >/dev/null
same "one node is renewed by name" n2.crt "$(changed)"
check "a client is not renewed as a node" reports 1 alice.crt certs "$certs" --renew --node alice
check "another authority's certificate is skipped" reports 0 "skipped $certs/n3.crt" certs "$certs" --renew
same "all nodes are renewed" "n1.crt n2.crt" "$(changed)"
same "with their hosts" "$(names "$WORK/old/n1.crt")" "$(names "$certs/n1.crt")"
(
    cd "$certs"
    printf '[ca]\ndatabase=index.txt\ncertificate=ca.crt\nprivate_key=ca.key\ndefault_md=sha256\n' >ca.cnf && touch index.txt
    openssl ca -config ca.cnf -name ca -revoke n2.crt && openssl ca -config ca.cnf -name ca -gencrl -crldays 1 >>ca.crt
) 2>/dev/null
rm -r "$WORK/old" && cp -r "$certs" "$WORK/old"
check "a revoked node is not renewed by name" reports 1 "revokes $certs/n2.crt" certs "$certs" --renew --node n2
check "and is skipped among all" reports 0 "n2.crt: ca.crt revokes it" certs "$certs" --renew
same "which renews the others" n1.crt "$(changed)"
check "a mistyped name is pointed out" reports 0 "alcie.crt is new" certs "$certs" --renew --client alcie
