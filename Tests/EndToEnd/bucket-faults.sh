#!/usr/bin/env bash
# A bucket that cuts its responses, withholds objects, stays silent, or is behind a proxy that answers in its place.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/bucket-lib.sh
. "$(dirname "$0")/bucket-lib.sh"
backups=s3://bucket/b

faults() { get -X PUT "$store/_faults" -d "$*"; }
objects() { get "$store/_keys" | grep -E "$1"; }
parley() { "$PARLEY_BIN" "$@" --endpoints "$(endpoints)" >/dev/null; }
write() { get -X PUT "$(url 1)/ns/app/kv/$1[1-$2]" -d v >/dev/null; } # write PREFIX COUNT
now() { sleep 0.05; date -u +%FT%T.%3NZ; sleep 0.05; }
listed() { "$PARLEY_BIN" backup list "$backups" --json | json_holds "$@"; }
# shellcheck disable=SC2016 # jq's variable
reaches() { listed --arg time "$1" '[.items[] | select(.state == "current")] | length == 2 and all(.to > $time)'; }
saved() { within 30 reaches "$(now)"; }
verify() { "$PARLEY_BIN" backup verify "$backups"; }
restore() { rm -rf "$WORK/restored"; "$PARLEY_BIN" restore "$backups" --name new --data-dir "$WORK/restored"; }
restores() { says "^namespace app: $1 keys" restore; }
fails() { # fails PATTERN COMMAND...
    exits_with 1 "${@:2}" >"$WORK/output" 2>&1 && grep -qE -- "$1" "$WORK/output" && return
    cat "$WORK/output"
    return 1
}
in_time() { local began=$SECONDS; "${@:2}" && [ $((SECONDS - began)) -le "$1" ]; }
check "there is a store" within 10 curl -fs "$store/_keys"

# Only some objects are listed with a size.
faults 'sized:\.marker$'
start_all --backup-to "$backups" --backup-every 1h --backup-incremental-every 1s
wait_ready
parley ns create app
write a 3
check "backups are written" saved
written=$(objects '\.(parley|changes)$')
sleep 5
no_output "a file without a size is not deleted as empty" comm -23 <(echo "$written") <(objects .)
faults page-put
write b 2
check "a proxy's page is no upload" within 30 grep -q "does not confirm the upload" "$WORK"/n[123].log
faults
check "backups continue" saved
before=$(now)
old=$(objects '^b/ns-app/.*\.parley$' | head -1 | cut -d. -f2)
write c 2
saved

faults 'archived:ns-app/.*\.parley$'
check "ns restore fails without any copy" says "backup_unavailable.*InvalidObjectState" parley ns restore app --at "$before" --as none
faults "archived:$(objects '^b/ns-app/.*\.parley$' | tail -1)"
check "but succeeds with another" parley ns restore app --at "$before" --confirm app
within 30 listed 'any(.items[]; .state == "replaced")'
write d 4
saved
faults "archived:$old"
check "an archived history that was replaced does not fail the list" saved
check "nor verify, which notes it" says "replaced.*not verified.*InvalidObjectState" verify
check "and exits with 0" verify
check "nor a restore to a later time" parley ns restore app --at "$(now)" --as later
faults
parley ns delete later --confirm later
for i in $NODES; do end TERM "$i"; done

faults cut-list page-list
check "a cut listing and a proxy's page are retried" restores 9
faults 'short:.'
check "a short range is not the end of a file" restores 9
faults 'short:.' no-content-range
check "not even without Content-Range" restores 9
faults stall-get
check "a silent request is retried within seconds" in_time 15 restores 9
faults trickle
get -X PUT "$store/_events" -d ""
check "a slow one continues" restores 9
slow=$(get "$store/_events" | grep -c ^read)
get -X PUT "$store/_events" -d ""
restore >/dev/null
same "without a retry" "$slow" "$(get "$store/_events" | grep -c ^read)"

used=$(get "$store/_events" | sed -n 's|^read \(b/ns-app/.*\.parley\)$|\1|p' | tail -1)
for fault in cut broken archived denied page-404 page-200; do
    faults "$fault:$used"
    check "$fault: another copy is restored" in_time 20 restores 9
    check "$fault: verify reports it" in_time 20 fails "can't read $(basename "$(dirname "$used")")/" verify
done
faults "archived:\.changes$"
check "unreadable last files fail the restore" fails "InvalidObjectState" restore
faults "page-404:\.marker$"
check "so do markers that a proxy calls missing" fails "later writes may be missing.*--at" restore
faults "denied:\.manifest$"
check "and unreadable manifests" fails "AccessDenied.*later writes may be missing" restore
faults "denied:\.n1\.(final\.)?(marker|manifest)$"
check "unless other nodes have written them too" restores 9
faults cut-lists
check "a listing that is always cut is an error" fails "is cut, or is not XML .ListObjectsV2" restore
backups=s3://absent/b
check "a missing bucket is named" in_time 5 fails NoSuchBucket restore
end KILL 9
check "and so is a store that is down" in_time 10 fails "onnect" restore
