#!/usr/bin/env bash
# Five commands give three secured nodes and a logged-in client. Then clients get the CA, and nodes join with tokens.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/join-lib.sh
. "$(dirname "$0")/join-lib.sh"

parley secret >first && mv first secret
for i in $NODES; do run_voter "$i"; done
check "the fifth command logs in" says 'logged in as root' parley login --secret-file secret --endpoints "$(endpoints)"
parley context show >/dev/null # Without a context, the rest would go to the default endpoint.
check "the client writes without options" parley put greeting hello
same "other users can't read the secret" 0 "$(stat -c %a secret | cut -c3)"
check "the login can be repeated" parley login --secret-file secret
same "in the same context" 1 "$(parley context list --json | jq '.items | length')"
parley secret >other
check "another secret is named as the cause" says 'has another secret' parley login --secret-file other
same "and leaves the login as it was" hello "$(parley get greeting)"

parley ca >ca.crt
export CURL_CA_BUNDLE=$WORK/ca.crt
fingerprint=$(parley ca --fingerprint)
same "the fingerprint is that of the CA's key" "$fingerprint" \
    "sha256:$(get "$(url 2)/ca" | openssl x509 -noout -pubkey | openssl pkey -pubin -outform DER | sha256sum | cut -c-64)"
parley role set reader --allow read=kv >/dev/null
echo correct-horse | parley user set alice --role reader --password >/dev/null
as_alice() { XDG_CONFIG_HOME=$WORK/alice parley "$@"; }
log_in_alice() { echo correct-horse | as_alice login alice --endpoints "$(address 2)" --ca-fingerprint "$1"; }
check "a wrong fingerprint is refused" says 'does not have the CA' log_in_alice "$(parley ca --secret-file other --fingerprint)"
check "and saves nothing" test ! -e alice
check "the right one saves the CA and logs in" log_in_alice "$fingerprint"
as_alice context show >/dev/null
same "as that user" hello "$(as_alice get greeting)"
check "only an administrator creates join tokens" says 'no permission' as_alice token create --join

parley login --secret-file secret --context short --endpoints "$(endpoints)" >/dev/null
parley token create --join >join-token
parley token create --join --ttl 1s >expired
parley logout
check "a logout ends the secret's login" exits_with 1 parley get greeting
parley login --secret-file secret >/dev/null
id=$(cut -d- -f2 join-token)
same "a join token lasts an hour" 3600 "$(parley token list --json |
    jq --arg id "$id" '.items[] | select(.id == $id) | [.expires_at, .created_at] | map(.[:19] + "Z" | fromdate) | .[0] - .[1]')"

for text in "$(cat join-token)" "$(cut -d. -f1 join-token)"; do
    for request in 'GET /kv/greeting' 'GET /members' 'GET /snapshots/latest' 'GET /auth/tokens' 'POST /auth/login' \
        'POST /auth/join-tokens' 'POST /members' 'DELETE /members/n3' 'GET /ns/default/kv/greeting'; do
        same "a join token is refused at $request" 401 \
            "$(status -H "Authorization: Bearer $text" -X "${request% *}" "$(url 1)${request#* }")"
    done
done
same "and as a peer" 403 "$(status -H "Authorization: Bearer $(cat join-token)" "$(url 1)/peer/cluster")"

run_host 4 2 --token-file join-token
check "a node joins with only the token, after its creator's logout" await_ready 4
same "it serves the data" hello "$(parley get greeting --context short --endpoints "$(url 4)")"
run_host 5 4 --token-file join-token
check "the next joins with the same token, through a node without the secret" await_ready 5
check "neither has the secret, and no log has the token" \
    no_match -rlE "$(cut -d- -f4 secret)|$(cut -d- -f3 join-token | cut -d. -f1)" n4 n5 n?.log
same "a certificate has only the member's host" "IP Address:127.0.0.1" \
    "$(openssl x509 -in n4/tls/node.crt -noout -ext subjectAltName | tail -1 | xargs)"
check "such a node is never promoted" says 'can only be a host' parley members promote n4

seed=(--join "$(address 1)")
check "nor does it join as a voter" refuses 'a voter needs --secret-file' n6 6 "${seed[@]}" --token-file join-token --as voter
check "it takes no member's name" refuses "'n4' already exists" n4 6 "${seed[@]}" --token-file join-token
check "and replaces none" refuses 'may not replace' n6 6 "${seed[@]}" --token-file join-token --replace n4
check "an expired token is refused" refuses 'has expired' n6 6 "${seed[@]}" --token-file expired
check "so is a missing file" refuses "can't read the token" n6 6 "${seed[@]}" --token-file missing
check "the token never travels without TLS" refuses 'only HTTPS' n6 6 --join "http://$(address 1)" --token-file join-token
echo "$(cut -d. -f1,2 join-token).$(parley ca --secret-file other --fingerprint | cut -d: -f2)" >foreign
check "nor to another cluster" refuses 'does not have the CA' n6 6 "${seed[@]}" --token-file foreign
join_status() { status -H "Authorization: Bearer $(cat join-token)" "$(url 1)/join" --json "$1"; }
same "a request without a key is invalid" 422 "$(join_status '{"name":"n6","peer_url":"https://127.0.0.1:1"}')"
same "so is one for a wildcard" 422 "$(join_status "$(key_request n6/tls/node.key | jq '.name = "n6" | .peer_url = "https://*.example:1"')")"
same "and a large one" 413 "$(join_status "$(printf '{"name":"%020000d"}' 0)")"
parley token create --join --replace n3 >voter-token
check "a host does not replace a voter" refuses 'joins with --secret-file' n6 6 "${seed[@]}" --token-file voter-token --replace n3
check "a host with a busy port does not join" says 'in use' \
    timeout 40 "$PARLEY_BIN" serve --name n6 --data-dir n6 --listen "$(address 5)" "${seed[@]}" --token-file join-token
same "none of these has changed the members" "n1 n2 n3 n4 n5" "$(names)"

parley token revoke "$id" >/dev/null
check "a revoked token is refused" refuses 'was revoked' n6 6 "${seed[@]}" --token-file join-token
end TERM 4
end TERM 5
run_host 4 2 --token-file join-token
run_host 5 2
check "members restart with a revoked token, and with none" await_ready 4 5

renewal() { status "$(url 1)/join/certificate" --json "$(key_request "$1")"; }
same "a member's key gets a certificate" 200 "$(renewal n5/tls/node.key)"
end KILL 5
mv n5 old5
parley token create --join --replace n5 >join-token
run_host 5 1 --token-file join-token --replace n5
check "a token for its replacement gives the name to a new node" await_ready 5
same "the old key then gets none" 404 "$(renewal old5/tls/node.key)"
check "that token works once" refuses 'may not replace' n6 6 "${seed[@]}" --token-file join-token --replace n5
parley token create --join >join-token
check "a host can fail after it has joined" refuses 'in use' n6 6 "${seed[@]}" --token-file join-token --listen-etcd "$(address 5)"
parley token create --join --replace n6 >join-token
run 6 --listen "$(address 7)" "${seed[@]}" --token-file join-token --replace n6
check "and then replaces itself on another port" await_ready 7
parley members remove n4 >/dev/null
same "a removed node gets none" 404 "$(renewal n4/tls/node.key)"
end_all

# A cluster with its users' own certificates.
parley context use --none >/dev/null
parley certs own --node n7=127.0.0.1 --node n8=127.0.0.1 >/dev/null
echo correct-horse >password
run_own() { run "$1" --listen "$(address "$1")" --tls-cert "own/n$1.crt" --tls-key "own/n$1.key" --tls-ca own/ca.crt "${@:2}"; }
run_own 7 --root-password-file password --orchestrated
await_ready 7
export PARLEY_ENDPOINTS PARLEY_CA=$WORK/own/ca.crt
PARLEY_ENDPOINTS=$(url 7)
parley login root --token-file root-token <password
parley token create --join --token-file root-token >join-token
run_own 8 --join "$(url 7)" --token-file join-token
check "there a join token adds a node with its own certificate" await_ready 8
export PARLEY_TOKEN_FILE=$WORK/root-token
is_voter() { [ "$(member "$1" role)" = voter ]; }
check "as a voter" within 20 is_voter n8
end_all

# A cluster with authentication, but without TLS.
export SCHEME=http
PARLEY_ENDPOINTS=$(url 9)
run 9 --listen "$(address 9)" --root-password-file password --orchestrated
await_ready 9
parley login root <password
parley token create --join >join-token
run_host 10 9 --token-file join-token
check "a join token also works without TLS" await_ready 10
check "and adds a voter" within 20 is_voter n10
