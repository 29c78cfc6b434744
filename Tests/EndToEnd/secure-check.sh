#!/usr/bin/env bash
# docker/secure.yaml with the image that compose-check.sh has tried: encrypted nodes that let only users in.
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=compose-lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/compose-lib.sh"
compose() { run_compose -p "$PROJECT-secure" -f "$FILES/secure.yaml" "$@"; }

url() { echo "https://127.0.0.1:$((7080 + $1))"; }
s1() { compose exec -T s1 parley "$@" 2>/dev/null; }
as_root() { curl -s -m 10 --cacert "$WORK/ca.crt" -H "Authorization: Bearer $(cat "$WORK/token")" "$@"; }
began=$SECONDS
check "it starts" compose up -d --no-build
has_token() { s1 token create --ttl 1h >"$WORK/token" && [ -s "$WORK/token" ]; }
check "root gets a token" within 60 has_token
s1 ca --secret-file /run/parley/secret >"$WORK/ca.crt"
is_shut() { [ "$(status --cacert "$WORK/ca.crt" "$(url 3)/kv/a")" = 401 ]; }
check "strangers are kept out" within 30 is_shut
say "that took $((SECONDS - began)) s"
same "root writes" 201 "$(as_root -o /dev/null -w '%{http_code}' -X PUT "$(url 1)/kv/a" -d 1)"
same "and reads through another node" 1 "$(as_root "$(url 2)/kv/a")"
same "nothing is told in plain text" 403 "$(status "http://127.0.0.1:7081/kv/a")"
check "once more, in new containers" compose up -d --no-build --force-recreate
reads() { [ "$(as_root "$(url 3)/kv/a")" = 1 ]; }
check "everything is as it was" within 30 reads
compose down -v >/dev/null 2>&1
