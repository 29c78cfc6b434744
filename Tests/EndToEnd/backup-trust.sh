#!/usr/bin/env bash
# Backups through pipes and from read-only files; a directory that clusters and restores share; nodes that are not current.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
parley() { "$PARLEY_BIN" "$@"; }
put() { get -X PUT "$(url "$1")/kv/$2" -d "$3" >/dev/null; }
now() { date -u +%FT%T.%3NZ; }
metric_is() { [ "$(get "$(url "$1")/metrics" | sed -n "s/^parley_backup_$2 //p")" = "$3" ]; }
holds() { grep -rqs --include="${2#*/}" "$1" "$WORK/${2%/*}"; }
is_found() { [[ $(curl -s -m 10 "$(url "$1")/doctor") == *backup_failed* ]]; }
fails() { exits_with 1 "$@" 2>"$WORK/error"; }

# These run beside the rest. Node 13 will be removed, and node 11 will lose its majority.
NODES="11 12 13"
start 11 --backup-to "$WORK/three" --backup-every 1s --backup-keep 1
start 12
start 13 --backup-to "$WORK/three" --backup-every 1s --backup-keep 1
wait_ready
put 11 a shared-directory
check "two nodes share a directory" within 15 holds shared-directory 'three/*.n11.parley'
check "and each keeps its own backup" within 15 holds shared-directory 'three/*.n13.parley'
within 15 parley members remove n13 --endpoints "$(url 11)" >/dev/null
is_removed() { differs 200 "$(status "$(url 13)/readyz/member")"; }
check "one of them is removed" within 20 is_removed
end KILL 12

NODES=1
export PARLEY_ENDPOINTS
PARLEY_ENDPOINTS=$(url 1)
start 1 --backup-to "$WORK/kept" --backup-every 2s
wait_ready
put 1 config good

parley backup - 2>"$WORK/status" | gzip >"$WORK/piped.gz"
check "the status line of a piped backup is on standard error" grep -q "bytes as of revision" "$WORK/status"
check "it is verified from standard input" parley backup verify - < <(gunzip <"$WORK/piped.gz")
check "and restored from a named pipe" parley restore <(gunzip <"$WORK/piped.gz") --name n1 --data-dir "$WORK/piped"
check "a pipe that ends early is rejected" fails parley backup verify - < <(gunzip <"$WORK/piped.gz" | head -c -1)
check "output that can't be written is a failure" fails bash -c '"$@" >/dev/full' - "$PARLEY_BIN" backup -
ln -s /proc/self/fd/1 "$WORK/stdout"
parley backup --json "$WORK/stdout" >"$WORK/redirected.parley" 2>/dev/null
check "a link to standard output gets the backup alone" parley backup verify "$WORK/redirected.parley"
ln -s target.parley "$WORK/latest"
parley backup "$WORK/latest" >/dev/null
check "links stay, and their target is written" test -L "$WORK/stdout" -a -L "$WORK/latest" -a -s "$WORK/target.parley"
check "two commands do not write one file" fails flock "$WORK/busy.part" "$PARLEY_BIN" backup "$WORK/busy"
if strace -o /dev/null true 2>/dev/null; then
    strace -f -y -o "$WORK/calls" -e trace=fsync,/rename "$PARLEY_BIN" backup "$WORK/synced.parley" >/dev/null
    check "the directory is synced after the rename" grep -q "fsync(.*/${WORK##*/}>" <(sed -n '/rename/,$p' "$WORK/calls")
else
    skip "the directory sync needs strace"
fi
chmod 444 "$WORK/target.parley"
plain=()
[ "$(id -u)" != 0 ] || plain=(setpriv --bounding-set=-dac_override --inh-caps=-dac_override)
check "a read-only backup is restored" "${plain[@]}" "$PARLEY_BIN" restore "$WORK/target.parley" --name n1 --data-dir "$WORK/read-only"

within 15 holds good 'kept/*.parley'
first=$(compgen -G "$WORK/kept/*.parley" | sort | tail -1)
put 1 order first; sleep 0.1; good=$(now); sleep 0.1
many 20 "$(url 1)/kv/config" -X PUT -d mistake
put 1 config last-mistake
within 15 holds last-mistake 'kept/*.changes'
end KILL 1
rm -rf "$WORK/n1"
before=$(ls "$WORK"/kept/*.{parley,changes})
check "a piped backup is brought forward with --changes" \
    parley restore - --at "$good" --changes "$WORK/kept" --name n1 --data-dir "$WORK/n1" < <(cat "$first")
start 1 --backup-to "$WORK/kept" --backup-every 1s --backup-keep 1
wait_ready
for word in one two; do
    put 1 order "restored-$word"
    check "the restored cluster writes to the same directory" within 15 holds "restored-$word" 'kept/*.parley'
done
end KILL 1
same "and deletes nothing of the old history" "$before" "$(xargs ls <<<"$before")"
start 1 --backup-to "$WORK/kept" --backup-every 3s
wait_ready
put 1 order restarted
within 15 holds restarted 'kept/*.parley'
second=$(grep -l restarted "$WORK"/kept/*.parley | head -1)
put 1 order paid; sleep 0.1; paid=$(now); sleep 0.1; put 1 order shipped
within 15 holds shipped 'kept/*.changes'
end KILL 1
rm -rf "$WORK/n1"
check "the old history's backup does not continue into the new one" fails parley restore "$first" --at "$paid" --name n1 --data-dir "$WORK/n1"
check "and says why" grep -q "belong to another history" "$WORK/error"
parley restore "$second" --at "$paid" --name n1 --data-dir "$WORK/n1" >/dev/null
start 1
wait_ready
same "the new history's backup has only its own changes" "good paid" "$(get "$(url 1)/kv/config") $(get "$(url 1)/kv/order")"

for node in 11 13; do
    check "backups of n$node count as failed" within 20 metric_is $node failed 1
    check "its log says why" within 5 grep -q "no backup in .*may not have the cluster's current state" "$WORK/n$node.log"
done
check "and so does the doctor" within 10 is_found 11
check "which on a removed node names the removal" grep -q "was removed from the cluster" <<<"$(curl -s -m 10 "$(url 13)/doctor")"
NODES="11 12 13" start 12
check "they resume with the majority" within 20 metric_is 11 failed 0
