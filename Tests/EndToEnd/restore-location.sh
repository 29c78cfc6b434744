#!/usr/bin/env bash
# Restores and lists from the location of scheduled backups: idle, deleted and re-created namespaces, damaged and
# encrypted files, an interrupted restore, and a bucket.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
backups=$WORK/backups

parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)" >/dev/null; }
write() { get -X PUT "$(url 1)/ns/$1/kv/$2[1-$3]" -d v >/dev/null; } # write NAMESPACE PREFIX COUNT
now() { sleep 0.05; date -u +%FT%T.%3NZ; sleep 0.05; }
listed() { "$PARLEY_BIN" backup list "$backups" --json 2>/dev/null | json_holds "$@"; }
# shellcheck disable=SC2016 # jq's variable
reaches() { listed --arg time "$1" '[.items[] | select(.state == "current")] | length > 0 and all(.to > $time)'; }
has_stores() { listed "[.items[] | select(.from)] | length == $1"; }
again() { "$PARLEY_BIN" restore "$@" --name n1 --data-dir "$WORK/restored" 2>&1; }
restore() { rm -rf "$WORK/restored"; again "$@"; }
# Prints the number of keys in each namespace, or the error.
keys() {
    { restore "$@" || true; } | awk '/^parley: [^w]/ { print; next }
        /^namespace / { sub(/[.:].*/, "", $2); sum[$2] += $3 } END { for (name in sum) print name "=" sum[name] }' | sort | xargs -d '\n'
}
refused() { # refused NAME PATTERN RESTORE_ARGUMENT...
    local output code=0
    output=$(restore "${@:3}") || code=$?
    if [ "$code" != 0 ] && grep -q -- "$2" <<<"$output" && [ -z "$(find "$WORK/restored" -type f 2>/dev/null)" ]; then
        ok "$1"
    else
        bad "$1: exit code $code: $output"
    fi
}
copy() { rm -rf "$WORK/copy"; cp -r "$backups" "$WORK/copy"; }

start 1 --backup-to "$backups" --backup-every 3s
wait_ready
parley ns create carts --shards 3
parley ns create idle
parley ns create gone
write idle k 2
write gone k 3
within 30 has_stores 6
write carts k 20
write default k 4
before=$(now)
parley ns delete carts --confirm carts
parley ns delete gone --confirm gone
parley ns create carts
write carts new 5
last=$(now)
check "the spans of idle stores keep growing" within 30 reaches "$last"
check "a list needs a location" exits_with 2 "$PARLEY_BIN" backup list
parley backup "$WORK/archive" >/dev/null
end KILL 1

same "the list has deleted namespaces" "default:current carts:current carts:deleted gone:deleted idle:current" \
    "$("$PARLEY_BIN" backup list "$backups" --json | jq -r '.items[] | "\(.namespace):\(.state)"' | uniq | xargs)"
check "and is a table by default" grep -qE '^carts\.2 +[0-9a-f]{16} +deleted +20' <("$PARLEY_BIN" backup list "$backups")
same "the latest state has the re-created namespace" "carts=5 idle=2" "$(keys "$backups")"
same "the moment before the deletion has the old one" "carts=20 gone=3 idle=2" "$(keys "$backups" --at "$before")"
check "the plan names the files" grep -qE '^idle +[0-9a-f]{16} .*\.n1\.parley' <<<"$(restore "$backups" || true)"
refused "a time after the span" "outside the span: the backups end at" "$backups" --at 2200-01-01T00:00:00Z
refused "a time before it" "outside the span: the backups begin at" "$backups" --at 2020-01-01T00:00:00Z
refused "an unknown history" "is no history" "$backups" --history 1234
mkdir "$WORK/empty"
refused "a directory without backups" "has no scheduled backups" "$WORK/empty"

oldest=$(compgen -G "$backups/ns-carts.0/*.parley" | sort | sed -n 1p)
check "a single file says what it leaves out" grep -q 'leaves out the later changes.*--at latest' <<<"$(restore "$oldest" || true)"
same "and --at latest includes it" "$(restore "$backups" --at "$before" | sed -n 's/^namespace carts.0: //p')" \
    "$(restore "$oldest" --at latest | sed -nE 's/.*serve: ([0-9]+ keys?).*/\1/p')"

copy
rm -r "$WORK/copy/ns-idle"
refused "a namespace without files names the remedy" "no backup.*--without-namespace idle" "$WORK/copy"
same "which restores the others" carts=5 "$(keys "$WORK/copy" --without-namespace idle)"
copy
truncate -s -9 "$WORK"/copy/ns-idle/*.parley
refused "truncated files are named" "ns-idle/.*truncated" "$WORK/copy"

# The restore blocks on a pipe after it has written the first namespace.
rm -rf "$WORK/restored"
mkfifo "$WORK/pipe"
"$PARLEY_BIN" restore "$backups" --namespace "carts=$(compgen -G "$backups/ns-carts/*.parley" | sed -n 1p)" \
    --namespace "idle=$WORK/pipe" --name n1 --data-dir "$WORK/restored" >/dev/null 2>&1 &
PID[8]=$!
within 20 compgen -G "$WORK/restored/groups/*/identity" >/dev/null
check "a second restore into the same directory is rejected" grep -q 'another restore' <<<"$(again "$backups" || true)"
end KILL 8
check "a node refuses the half-restored directory" grep -q 'restore .* has not finished' \
    <<<"$(timeout 20 "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/restored" 2>&1 || true)"
check "a killed restore can be repeated" grep -q 'is ready' <<<"$(again "$backups" || true)"
check "a finished one is not overwritten" grep -q 'contains data' <<<"$(again "$backups" || true)"

age-keygen -o "$WORK/key" 2>/dev/null
age-keygen -o "$WORK/wrong" 2>/dev/null
recipient=$(age-keygen -y "$WORK/key")
copy
while IFS= read -r file; do age -r "$recipient" -o "$WORK/copy/$file" "$backups/$file"; done < <(cd "$backups" && find . -type f)
age -r "$recipient" -o "$WORK/archive.age" "$WORK/archive"
same "encrypted files are restored" "carts=20 gone=3 idle=2" "$(keys "$WORK/copy" --at "$before" --identity "$WORK/key")"
refused "but not without a key" "is encrypted.*--identity" "$WORK/copy"
refused "nor with a wrong one" "no given identity matches" "$WORK/copy" --identity "$WORK/wrong"
check "they are listed" grep -q '^gone .* deleted' <("$PARLEY_BIN" backup list "$WORK/copy" --identity "$WORK/key")
same "an encrypted archive is restored" "carts=5 idle=2" "$(keys - --identity "$WORK/key" <"$WORK/archive.age")"
check "and verified" grep -q '^valid: 4 keys' <("$PARLEY_BIN" backup verify "$WORK/archive.age" --identity "$WORK/key")

unset "${!AWS_@}"
export AWS_ENDPOINT_URL=http://127.0.0.1:$((PORT + 50)) AWS_ACCESS_KEY_ID=KEY AWS_SECRET_ACCESS_KEY=secret
python3 "$(dirname "$0")/bucket.py" $((PORT + 50)) us-east-1 KEY secret &
PID[9]=$!
within 10 curl -fs "$AWS_ENDPOINT_URL/_keys"
rm -r "$WORK/n1"
"$PARLEY_BIN" restore "$backups" --name n1 --data-dir "$WORK/n1" >/dev/null
backups=s3://bucket/site
start 1 --backup-to "$backups" --backup-every 2s
wait_ready
same "the restored node serves the namespaces" v "$(get "$(url 1)/ns/carts/kv/new5")"
get -X PUT "$(url 1)/ns/idle/kv/error" -d '<Error><Code>InternalError</Code></Error>' >/dev/null
head -c 400000 /dev/urandom | get -X PUT "$(url 1)/ns/idle/kv/large" --data-binary @- >/dev/null
end TERM 1
get -X PUT "$AWS_ENDPOINT_URL/_faults" -d slow-get
same "a bucket that throttles is restored" "carts=5 idle=4" "$(keys "$backups")"
get -X PUT "$AWS_ENDPOINT_URL/_faults" -d deny-get
refused "a missing permission is named" "AccessDenied.*GetObject" "$backups"
