#!/usr/bin/env bash
# How a node reaches a bucket: reused connections, equal parts, a proxy, and the credentials of IRSA and EKS Pod
# Identity. The names under .invalid exist only for the mock proxy on loopback.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
unset "${!AWS_@}" {http,https,no}_proxy {HTTP,HTTPS,NO}_PROXY
store=http://127.0.0.1:$((PORT + 50))
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=store -days 1 \
    -addext subjectAltName=DNS:store.invalid,DNS:sts.invalid -keyout "$WORK/key.pem" -out "$WORK/ca.pem" 2>/dev/null
cat "$WORK/key.pem" "$WORK/ca.pem" >"$WORK/tunnel.pem"
TUNNEL_PEM=$WORK/tunnel.pem python3 "$(dirname "$0")/bucket.py" $((PORT + 50)) here-1 KEY SECRET &
PID[9]=$!
export HOME=$WORK AWS_REGION=here-1 AWS_ENDPOINT_URL=$store AWS_ACCESS_KEY_ID=KEY AWS_SECRET_ACCESS_KEY=SECRET

# The proxy variables are meant for the node, and not for this script.
curl() { command curl --noproxy '*' "$@"; }
control() { get -X PUT "$store/_$1" -d "${*:2}"; }
count() { get "$store/_events" | awk -v pattern="$1" '$0 ~ pattern { count++ } END { print count + 0 }'; }
at_least() { [ "$(count "$2")" -ge "$1" ]; }
write_logs() { get -X PUT "$(url 1)/kv/write" -d any >/dev/null && grep -qE "$1" "$WORK/n1.log"; }
serve() { control events; start 1 --backup-to s3://bucket/b --backup-incremental-every 1s; wait_ready; }
newest_has() { get "$store/_object/$(get "$store/_keys" | grep '^b/[^/]*\.changes$' | tail -1)" 2>/dev/null | grep -a "$1" >/dev/null; }
writes=0
backs_up() {
    writes=$((writes + 1))
    get -X PUT "$(url 1)/kv/write" -d "write-$writes." >/dev/null
    within 30 newest_has "write-$writes\."
}
list() { "$PARLEY_BIN" backup list s3://bucket/b; }
check "there is a store" within 10 curl -fs "$store/_keys"

serve
"$PARLEY_BIN" ns create app --shards 4 --endpoints "$(url 1)" >/dev/null
while [ "$(count ^request)" -lt 150 ] && [ "$writes" -lt 30 ]; do backs_up; done
check "shards and files share their connections" test "$(count ^request)" -gt $((5 * $(count ^connection)))
end TERM 1

# The port has no listener, so a request through this proxy would fail.
closed=http://user:proxy-password@127.0.0.1:$((PORT + 51))
check "loopback is never proxied" says current env http_proxy="$closed" "$PARLEY_BIN" backup list s3://bucket/b
AWS_ENDPOINT_URL=http://store.invalid http_proxy=$closed list >"$WORK/output" 2>&1 || true
check "a failing proxy is named" grep -q "with the proxy of http_proxy" "$WORK/output"
AWS_ENDPOINT_URL=http://store.invalid http_proxy="http://user:proxy-password@[" list >>"$WORK/output" 2>&1 || true
check "without its password" no_match proxy-password "$WORK/output"
AWS_ENDPOINT_URL=http://store.invalid http_proxy=$store serve
check "http_proxy applies" backs_up
check "to the bucket" at_least 1 "^proxied store.invalid"
end TERM 1

unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
check "no endpoint is tried unless a variable names it" says "a bucket needs AWS_ACCESS_KEY_ID" list
token() { echo "$1" >"$WORK/token"; control token "$1"; }
rotates() { # rotates NAME VARIABLE=VALUE...
    local "${@:2}"
    export "${@:2}"
    : >"$WORK/n1.log"
    token first-identity-token
    control faults
    serve
    check "$1: backups are written" backs_up
    backs_up
    same "$1: the credentials are cached" 1 "$(count ^issued)"
    token second-identity-token
    control faults expire short-lived
    check "$1: ExpiredToken renews them, with the file's new token" within 15 at_least 2 ^issued
    backs_up
    control events
    check "$1: they are renewed" within 30 at_least 3 ^issued
    same "$1: before they expire" 0 "$(count ^expired)"
    check "$1: no backup has failed" no_match -E "no backup|no credentials" "$WORK/n1.log"
    control token another
    check "$1: a refusal is reported" within 30 write_logs "no credentials from .*400 InvalidIdentityToken"
    check "$1: without any secret" no_match -E "identity-token|role-secret|role-session" "$WORK/n1.log"
    token third-identity-token
    check "$1: backups recover" backs_up
    end TERM 1
}
rotates "IRSA through a tunnel" AWS_ROLE_ARN=arn:aws:iam::1:role/backups AWS_WEB_IDENTITY_TOKEN_FILE="$WORK/token" \
    AWS_ROLE_SESSION_NAME=n1 AWS_ENDPOINT_URL_STS=https://sts.invalid/_sts AWS_ENDPOINT_URL=https://store.invalid \
    HTTPS_PROXY="$store" AWS_CA_BUNDLE="$WORK/ca.pem"
check "STS gets the role and the session's name" at_least 1 "^issued arn:aws:iam::1:role/backups n1$"
rotates "Pod Identity" AWS_CONTAINER_CREDENTIALS_FULL_URI="$store/_container" \
    AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE="$WORK/token" http_proxy="$closed"

export AWS_ACCESS_KEY_ID=KEY AWS_SECRET_ACCESS_KEY=SECRET
rm -rf "$WORK/n1"
control events
control faults slow-upload
# The public key of an identity that nobody has.
start 1 --backup-to s3://bucket/large --backup-every 2s --backup-recipient age1rdczlqnzzgmm5zm3zkdsfz0sjdvlkj6t88a0pvattqj40qvrwayq5qep2d
wait_ready
for i in $(seq 12); do head -c 1000000 /dev/urandom | get -X PUT "$(url 1)/kv/$i" --data-binary @- >/dev/null; done
has_large() { [ "$(get "$store/_object/$(get "$store/_keys" | grep '^large/.*\.parley$' | tail -1)" | wc -c)" -gt 12000000 ]; }
check "an encrypted backup has parts of one size" within 90 has_large
# The slow part may belong to an incremental file, which the full backup does not wait for.
within 60 at_least 1 "^slow upload"
same "a part that drains slowly is not taken for a silent one" 1 "$(count "^slow upload answered")"
