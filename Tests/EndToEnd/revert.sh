#!/usr/bin/env bash
# parley revert and export --at: from the history and from backups, across shards, with conflicts and limited permissions.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
start 1 --backup-to "$WORK/backups" --backup-every 1m
wait_ready
P=$(url 1)
export PARLEY_ENDPOINTS=$P PARLEY_TIMEOUT=20s
cd "$WORK"
parley() { "$PARLEY_BIN" "$@"; }
instant() { sleep 0.02; date -u +%FT%T.%3NZ; sleep 0.02; }
put() { get -X PUT "$P/kv/$1" "${@:2}" >/dev/null; }
contents() { parley export "$@" | LC_ALL=C sed 's/,"revision":.*//' | cksum; }
rejects() { # rejects CODE PATTERN ARGUMENT...
    exits_with "$1" parley "${@:3}" </dev/null >/dev/null 2>error && { grep -q -- "$2" error || { cat error; false; }; }
}
lines() { jq -nc --arg value "$3" "range($2) | {key: \"$1\\(.)\", value: \$value}"; } # lines PREFIX COUNT VALUE

# Every kind of key is deleted, or overwritten, or new.
head -c 1572864 /dev/urandom >large
for change in deleted changed; do
    lines "a/$change/" 300 old | parley import - >/dev/null
    put "a/$change-typed" --json '{"a":1}'
    put "a/$change-large" --data-binary @large
    put "a/$change-%FF%FE" --data-binary @<(printf '\0\377')
    put "a/$change-empty" -d ''
    parley txn "{\"then\":[{\"put\":{\"key\":\"a/$change-\\u0000\",\"value\":\"nul\"}}]}" >/dev/null
done
put a/retyped --json 1
put a/rewritten -d same
revision=$(get "$P/kv?count" | jq .revision) before=$(contents --prefix a/) time=$(instant)
parley backup before.parley >/dev/null
damage() {
    parley delete --prefix a/deleted >/dev/null
    get "$P/kv?prefix=a/changed&keys" -H 'Accept: application/x-ndjson' |
        jq -c '{key, key_b64, value: "new"} | with_entries(select(.value))' | parley import - >/dev/null
    lines a/new/ 200 new | parley import - >/dev/null
    put a/retyped -d 1
    put a/rewritten -d same
}
damage
put outside -d kept
damaged=$(contents)
same "export reads a time and a revision" "$before $before" \
    "$(contents --prefix a/ --at "$time") $(contents --prefix a/ --at "$revision")"
parley revert --prefix a/ --to "$time" --dry-run >plan
same "a dry run counts the changes" "305 to add, 306 to change, 200 to delete" "$(tail -1 plan)"
same "and lists them" 3 "$(grep -cxE '\+ a/deleted/7.old|~ a/changed/7.old|- a/new/7.new' plan)"
check "without a terminal, a revert needs --yes" rejects 2 --yes revert --prefix a/ --to "$time"
check "an empty prefix is rejected" rejects 2 'is empty' revert --prefix '' --to "$time" --yes
check "so is a future time" rejects 1 "is in the future" revert --prefix a/ --to 2999-01-01T00:00:00Z --yes
check "a future revision" rejects 1 "is in the future" revert --prefix a/ --to 999999 --yes
check "and a malformed time" rejects 2 "--to yesterday is neither" revert --prefix a/ --to yesterday --yes
same "none of that changes a key" "$damaged" "$(contents)"
same "a revert applies the changes" "reverted 811 keys" "$(parley revert --prefix a/ --to "$revision" --yes | tail -1)"
same "exactly, and only within the prefix" "$before kept" "$(contents --prefix a/) $(parley get outside)"
same "a repetition has nothing to do" "nothing to revert" "$(parley revert --prefix a/ --to "$time" --yes)"

# answering ANSWER COMMAND ARGUMENT...: runs parley on a terminal, and the shell command before it answers the question.
answering() {
    python3 -c 'import os, pty, subprocess, sys
master, terminal = pty.openpty()
child = subprocess.Popen(sys.argv[3:], stdin=terminal, stderr=subprocess.PIPE)
question = b""
while not question.endswith(b"[y/N] ") and (byte := child.stderr.read(1)):
    question += byte
subprocess.run(sys.argv[2], shell=True, check=True, stdout=subprocess.DEVNULL)
os.write(master, sys.argv[1].encode() + b"\n")
child.communicate(timeout=60)
sys.exit(child.returncode)' "$1" "$2" "$PARLEY_BIN" "${@:3}" >output
}
damage
damaged=$(contents)
check "the answer no cancels" exits_with 1 answering n true revert --prefix a/ --to "$time"
same "and changes nothing" "$damaged" "$(contents)"
contested="a/{changed/7,changed-typed,deleted/7,new/7}"
check "concurrent changes are conflicts" \
    exits_with 4 answering y "curl -fsS -X PUT '$P/kv/$contested' -d theirs" revert --prefix a/ --to "$time"
same "which are listed" "a/changed-typed a/changed/7 a/deleted/7 a/new/7" "$(sed -n 's/^conflict //p' output | LC_ALL=C sort | xargs)"
same "and kept" theirstheirstheirstheirs "$(get "$P/kv/$contested")"
same "while all other keys are reverted" "0 to add, 3 to change, 1 to delete" \
    "$(parley revert --prefix a/ --to "$time" --dry-run | tail -1)"
check "a key that another client has reverted meanwhile is no conflict" \
    answering y "curl -fsS -X PUT $P/kv/a/changed/7 -d old" revert --prefix a/ --to "$time"
damage
parley revert --prefix a/ --to "$time" --yes --json | true
same "a closed pipe does not stop a revert" "$before" "$(contents --prefix a/)"

put 'leased/old?ttl=1h' -d 1
leased=$(instant)
parley delete leased/old >/dev/null
put 'leased/new?ttl=1h' -d 1
same "keys with a lease are skipped" "nothing to revert; 2 skipped" "$(parley revert --prefix leased/ --to "$leased" --yes | tail -1)"

parley ns create carts --shards 3 --depth 1 >/dev/null
{ lines '' 200 old; lines ann/ 5 old; } | parley import --ns carts - >/dev/null
sharded=$(contents --ns carts) sharded_time=$(instant)
parley backup sharded.parley >/dev/null
damage_shards() {
    parley delete --ns carts --prefix 1 >/dev/null
    { lines 2 150 new; lines ann/ 9 new; } | parley import --ns carts - >/dev/null
}
damage_shards
same "export reads a time across shards" "$sharded" "$(contents --ns carts --at "$sharded_time")"
check "but no revision" rejects 2 "no common revision" export --ns carts --at 2
check "and neither does revert" rejects 2 "no common revision" revert --ns carts --all --to 2 --yes
same "unless the prefix is in one shard" "0 to add, 0 to change, 9 to delete" \
    "$(parley revert --ns carts --prefix ann/ --to 1 --dry-run | tail -1)"
parley revert --ns carts.1 --all --to "$sharded_time" --yes >/dev/null
check "one shard can be reverted alone" differs "$sharded" "$(contents --ns carts)"
parley revert --ns carts --all --to "$sharded_time" --yes >/dev/null
same "a time reverts all shards" "$sharded" "$(contents --ns carts)"

damage
parley compact --keep 1 >/dev/null
check "a compacted time suggests a backup" rejects 1 "was compacted.*--from" revert --prefix a/ --to "$time" --yes
parley revert --prefix a/ --from before.parley --yes >/dev/null
same "a backup file reverts the keys" "$before kept" "$(contents --prefix a/) $(parley get outside)"
same "a revision is read from the file's history" "0 to add, 0 to change, 612 to delete" \
    "$(parley revert --prefix a/ --from before.parley --to 1 --dry-run | tail -1)"
head -c 100000 before.parley >truncated.parley
check "a truncated backup is rejected" rejects 1 truncated.parley revert --prefix a/ --from truncated.parley --yes
damage_shards
parley revert --ns carts --all --from sharded.parley --yes >/dev/null
same "an archive reverts all shards" "$sharded" "$(contents --ns carts)"
parley backup --ns carts.0 shard.parley >/dev/null
check "the file of one shard does not" rejects 2 "only one shard" revert --ns carts --all --from shard.parley --yes
scheduled_time=$(instant)
damage_shards
from_directory() { parley revert --ns carts --all --from backups --to "$scheduled_time" --yes >/dev/null 2>&1; }
check "scheduled backups reach the time" within 30 from_directory
same "and revert all shards" "$sharded" "$(contents --ns carts)"

damage_shards
parley auth bootstrap --token-file root.token >/dev/null
admin() { parley "$@" --token-file root.token; }

# A quota interrupts the revert after it has restored the small keys, which take other requests than the large one.
for source in history backup compacted; do
    lines "$source/" 4 old | parley import - >/dev/null
    head -c 300000 large | put "$source/large" --data-binary @-
    again=(revert --prefix "$source/" --yes --to "$(instant)")
    if [ $source != history ]; then
        parley backup "$source.parley" >/dev/null
        again=(revert --prefix "$source/" --yes --from "$source.parley")
    fi
    parley delete --prefix "$source/" >/dev/null
    admin quota set "$source/" --bytes 10000 >/dev/null
    check "a revert from the $source fails halfway" rejects 1 incomplete "${again[@]}"
    admin quota delete "$source/" >/dev/null
    put "$source/0" -d newer
    put "$source/new" -d newer
    same "after it has restored a key" old "$(parley get "$source/1")"
    parley delete "$source/1" >/dev/null
    expected="0 2 3 large new"
    if [ $source = compacted ]; then
        parley compact --keep 1 >/dev/null
        put outside -d kept
        parley compact --keep 1 >/dev/null
        expected="0 2 3 new"
    fi
    check "its repetition reports the later writes" rejects 4 "after the revert began" "${again[@]}"
    same "and keeps them" "$expected newer" \
        "$(get "$P/kv?prefix=$source/&keys" | jq -r '.items[].key' | cut -d/ -f2 | xargs) $(parley get "$source/0")"
    parley "${again[@]}" >/dev/null
    same "but a new revert includes them" oldold "$(get "$P/kv/$source/{0,1}")"
done

admin auth enable >/dev/null
admin role set clerk --allow 'read,write=carts/kv:1*' --allow 'read=carts/kv:2*' >/dev/null
admin user set clerk --role clerk >/dev/null
PARLEY_AUTH_TOKEN=$(admin token make --user clerk)
export PARLEY_AUTH_TOKEN
same "permissions on the prefix are enough" "reverted 111 keys" \
    "$(parley revert --ns carts --prefix 1 --to "$sharded_time" --yes | tail -1)"
check "reading is not" rejects 1 permission_denied revert --ns carts --prefix 2 --to "$sharded_time" --yes
