#!/usr/bin/env bash
# Backups that a node keeps in a bucket: URL styles, shared prefixes, narrow policies, throttling, failed uploads and
# rotating credentials.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
unset "${!AWS_@}"
store=http://127.0.0.1:$((PORT + 50))
python3 "$(dirname "$0")/bucket.py" $((PORT + 50)) here-1 KEY secret/with+signs &
PID[9]=$!
export AWS_REGION=here-1 AWS_ENDPOINT_URL=$store AWS_SHARED_CREDENTIALS_FILE=$WORK/credentials
credentials() { printf '[default]\naws_access_key_id=%s\naws_secret_access_key=%s\naws_session_token=%s\n' "$1" "$2" "${3:-}" >"$WORK/credentials"; }
faults() { get -X PUT "$store/_faults" -d "$*"; }
kept() { get "$store/_keys" | grep -x "$1/[^/]*\.parley" || true; }
count_is() { [ "$(kept "$1" | wc -l)" = "$2" ]; }
metric_is() { [ "$(get "$(url 1)/metrics" | sed -n "s/^parley_backup_$1 //p")" = "$2" ]; }
logged() { grep -q "$1" "$WORK/n1.log"; }
serve() { : >"$WORK/n1.log"; start 1 --backup-every 1s --backup-keep 2 --backup-to "$1"; wait_ready; }
newest_has() { local name; name=$(kept "$1" | tail -1); [ -n "$name" ] && get -o "$WORK/kept.parley" "$store/_object/$name" && grep -q "$2" "$WORK/kept.parley"; }
writes=0
# backs_up PREFIX: a new write reaches a valid backup there
backs_up() {
    writes=$((writes + 1))
    get -X PUT "$(url 1)/kv/write" -d "write-$writes." >/dev/null
    within 20 newest_has "$1" "write-$writes\." && "$PARLEY_BIN" backup verify "$WORK/kept.parley" >/dev/null
}
check "there is a store" within 10 curl -fs "$store/_keys"
credentials KEY secret/with+signs

serve "http://bucket.localhost:$((PORT + 50))/a/staging"
check "a virtual-host URL works" backs_up a/staging
end KILL 1
faults virtual-host
serve "$store/a/staging"
check "also where the host does not show it" backs_up a/staging
end KILL 1
staging=$(get "$store/_keys")

faults deny-list-uploads
serve s3://bucket/a/
check "an s3 URL works, without the permission to list uploads" backs_up a
backs_up a; backs_up a
check "the two newest stay" within 5 count_is a 2
same "and so does everything below the prefix" "$staging" "$(get "$store/_keys" | grep /staging/)"

get -X PUT "$store/_credentials" -d "NEXT other-secret token/1=="
check "expired credentials are a failure" within 10 metric_is failed 1
check "that names the request" within 10 logged "no backup in s3://bucket/a/: 403 SignatureDoesNotMatch Refused (ListObjectsV2)"
credentials NEXT other-secret token/1==
check "rotated ones are read from the file" backs_up a

faults deny-delete
check "refused deletions do not stop backups" backs_up a
check "they have a metric of their own" within 5 metric_is retention_failed 1
check "and are no failed backup" within 5 metric_is failed 0
check "the log names the request" logged "can't be deleted: 403 AccessDenied Refused (DeleteObject)"
faults deny-list
check "a refused listing does not stop them either" backs_up a

faults deny-parts deny-delete deny-list-uploads
for i in $(seq 6); do # more than the first part has room for
    head -c 900000 /dev/zero | tr '\0' "$i" | get -X PUT "$(url 1)/kv/large$i" --data-binary @- >/dev/null
done
check "a failed upload is reported" within 15 logged "no backup in .*(UploadPart)"
faults slow-down slow-down too-many error-in-200 lose-response deny-list-uploads
within 20 logged "are succeeding again" || true
no_uploads() { local uploads; uploads=$(get "$store/_uploads") && [ -z "$uploads" ]; }
check "throttling, an error in a 200 and a lost response are survived" backs_up a
same "all of them happened" deny-list-uploads "$(get "$store/_faults")"
no_output "and none counted as a failure" sed -nE '/SlowDown|: 429|InternalError|Complete/p' "$WORK/n1.log"
check "uploads that could not be aborted at once are aborted later" within 10 no_uploads

faults deny-parts deny-delete
get -X PUT "$(url 1)/kv/write" -d interrupted >/dev/null
two_uploads() { [ "$(get "$store/_uploads" | wc -l)" -ge 2 ]; }
check "uploads are left when the node is killed" within 15 two_uploads
end KILL 1
faults
serve "$store/bucket/a"
check "a path-style URL works" backs_up a
check "and they are found and aborted" within 10 no_uploads
check "retention catches up" within 10 count_is a 2
end KILL 1

rm -rf "$WORK/n1"
serve_daily() { start 1 --backup-every 24h --backup-to s3://bucket/final; wait_ready; get -X PUT "$(url 1)/kv/write" -d "$1" >/dev/null; }
has_final() { get "$store/_keys" | sed -n "s|^final/|$store/_object/&|p" | xargs curl -fsS -m 10 | grep -a "$1" >/dev/null; }
faults deny-list
serve_daily before-the-stop
end TERM 1
check "SIGTERM uploads the last writes, even without the permission to list" has_final before-the-stop
signal STOP 9
serve_daily not-uploaded
began=$SECONDS
end TERM 1
check "a store that hangs delays the exit only briefly" test "$STATUS" = 0 -a $((SECONDS - began)) -lt 20
check "and the log says so" logged "may lack the last writes.*has not finished"

start 1 --backup-to "http://127.0.0.1/a b"
check "what is no bucket is rejected" within 5 logged "a bucket URL must be https://host/bucket/prefix"
