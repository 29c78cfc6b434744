#!/usr/bin/env bash
# Settings mean what they say, secret files are read as people save them, and stored data is private.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
cd "$WORK"
umask 000
export PARLEY_ENDPOINTS
PARLEY_ENDPOINTS=$(url 1)
parley() { "$PARLEY_BIN" "$@"; }
logged() { grep -q -- "$1" n1.log; }
open_to_others() { find "$@" -perm /o=rwx | sort | xargs; }
has_backup() { compgen -G 'backups/*.parley' >/dev/null; }
utf16() { python3 -c 'import sys; sys.stdout.buffer.write((sys.argv[1] + "\r\n").encode("utf-16"))' "$1"; }

# A node as a chart or a settings file configures it.
utf16 00112233445566778899aabbccddeeff >key
PARLEY_ENABLE_FAULTS=false PARLEY_EXIT_WITH_STDIN=No PARLEY_LOGFORMAT=json PARLEY_JOIN='' PARLEY_MEMORY_LIMIT=1Gi \
    PARLEY_PORT=tcp://127.0.0.1:1 PARLEY_0_SERVICE_HOST=127.0.0.1 \
    start 1 --log-level warn --log-level ERROR --log-format json --cluster-key-file key --snapshot-log-size 512MB \
    --audit-log audit --backup-to backups --backup-every 1s
wait_ready
same "false turns faults off" feature_disabled "$(curl -s -X POST "$(url 1)/faults/nodes/n1/pause?for=100ms" | jq -r .code)"
check "a misspelt variable is named, at any log level" within 5 logged 'PARLEY_LOGFORMAT.*did you mean PARLEY_LOG_FORMAT'
check "so is an empty one" logged 'PARLEY_JOIN is empty'
check "and a repeated option" logged '--log-level is given 2 times'
same "service links are not, and the warnings are JSON" 3 "$(jq -s 'map(select(.level == "warning")) | length' n1.log)"
said=$(PARLEY_ALLOW_INSECURE=maybe PARLEY_DATADIR=d parley serve --name n2 --listen "127.0.0.1:$((PORT + 1))" --data-dir n2 2>&1) || said+=" exit $?"
check "a bad boolean is a usage error that names the variable" grep -q 'PARLEY_ALLOW_INSECURE.*true or false.* exit 2' <<<"$said"
check "warnings are also shown if the node does not start" grep -q 'did you mean PARLEY_DATA_DIR' <<<"$said"
check "members in separate options start no cluster" says 'all members in one --cluster' timeout 10 "$PARLEY_BIN" serve \
    --name n2 --listen "127.0.0.1:$((PORT + 1))" --data-dir n2 --cluster "n1=$(url 1)" --cluster "n2=$(url 2)"
check "a client warns, too" grep -q 'did you mean PARLEY_ENDPOINTS' <<<"$(PARLEY_ENDPOINT=x parley put secret hunter2 2>&1)"
same "of repeated endpoints the last are used, with a warning" \
    "parley: warning: --endpoints is given 2 times; only the last value is used hunter2" \
    "$(parley get secret --endpoints "$(url 2)" --endpoints "$(url 1)" 2>&1 | xargs)"
check "a variable behind a byte order mark is reported" grep -q 'did you mean PARLEY_CA' <<<"$(env $'\xef\xbb\xbfPARLEY_CA=x' "$PARLEY_BIN" get secret 2>&1)"
same "the API accepts 1h30m" 5400000 "$(get -X POST "$(url 1)/leases?ttl=1h30m" | jq .ttl_ms)"

# The audit log under logrotate.
write() { get -o /dev/null -X PUT "$(url 1)/kv/$1" -d 1 && within 5 grep -qsa "\"$1\"" audit; }
write before
: >audit
write truncated
same "after copytruncate the audit log begins with the next record" truncated "$(jq -r .name audit)"
mv audit audit.old && : >audit
write renamed
same "after a rename the new file is used" "truncated renamed" "$(jq -r .name audit.old audit | xargs)"

# Private files, with a umask that hides nothing.
: >saved.parley.part
parley backup saved.parley >/dev/null
parley export keys.ndjson >/dev/null
parley export - >redirected.ndjson 2>/dev/null
parley restore saved.parley --name n9 --data-dir restored >/dev/null
check "a scheduled backup is written" within 10 has_backup
end TERM 1
parley recover n1 --backup recovered.parley >/dev/null
no_output "no data, backup, export or audit log is open to other users" open_to_others n1 restored backups ./*.parley ./*.ndjson audit
chmod -R go+rX n1
start 1
wait_ready
same "a data directory of an earlier release is closed at start" "750 " "$(stat -c %a n1) $(open_to_others n1)"

# Secrets as people save them.
echo 'quotas: {q/: {max_bytes: 1MiB}}' >"$WORK/quota.yaml"
check "a dry run names what needs an administrator" says 'quota.*needs an administrator' parley apply -f "$WORK/quota.yaml" --dry-run
root=$(printf '\xef\xbb\xbfroot password\r\n' | parley auth bootstrap --password)
PARLEY_AUTH_TOKEN=$root parley auth enable >/dev/null
printf '%s \n   \n' "$root" >spaces
printf '\xef\xbb\xbf%s\r\n' "$root" >marked
utf16 "$root" >wide
for file in spaces marked wide; do same "token file: $file" hunter2 "$(parley get secret --token-file "$file" 2>&1)"; done
check "a password from a Windows file can be typed" parley login root --token-file token <<<"root password"
get -o /dev/null -X PUT -H "Authorization: Bearer $root" "$(url 1)/auth/users/old" -d '{"password":"old password\r"}'
check "one that was set with its carriage return still works" parley login old --token-file token <<<$'old password\r'

recovery=$(<n1/recovery-token)
PARLEY_TOKEN_FILE=n1/recovery-token parley login root <<<"root password" >token 2>/dev/null
same "a login keeps the node's recovery token" "$recovery" "$(<n1/recovery-token)"
same "and prints its own" hunter2 "$(parley get secret --token-file token)"
for body in 'user=root&password=x' '{"username":"root","password":"x"}' '{"user":"root",}'; do
    check "a login with $body is shown the format" says 'needs the JSON body' curl -s -m 10 "$(url 1)/auth/login" -d "$body"
done
PARLEY_NS=orders check "a token that ignores PARLEY_NS warns" says "warning: .*--prefix 'orders/" parley token create --token-file spaces
parley role set range --allow 'read=kv:[r, t)' --token-file token >/dev/null
parley role grant-permission range read other --token-file token >/dev/null
parley token create --role range --token-file token >ranged
same "a range survives a change of its role" hunter2 "$(parley get secret --token-file ranged)"
