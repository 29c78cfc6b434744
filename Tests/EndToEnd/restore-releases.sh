#!/usr/bin/env bash
# The scheduled backups that earlier releases wrote can be listed and restored from their location.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/fixtures-lib.sh
. "$(dirname "$0")/fixtures-lib.sh"
backups=$WORK/backups
NODES=1

restore() {
    rm -rf "$WORK/restored"
    "$PARLEY_BIN" restore "$backups" --name n1 --data-dir "$WORK/restored" "$@" 2>&1
}
has_keys() { restore "${@:2}" | grep "serve: $1 keys" >/dev/null; }

for archive in "$fixtures"/*/backups.tar.xz; do
    release=$(basename "$(dirname "$archive")")
    unpack "$release/backups"
    between=$(<"$WORK/between")
    check "$release: its full backups and incremental files are restored" has_keys 15
    check_digest "$release" backups-latest "$WORK/restored"
    # Releases before 0.4.0 wrote no markers, so their idle stores end early.
    check "$release: also to an earlier time" has_keys 10 --at "$between" --assume-idle
    check_digest "$release" backups-between "$WORK/restored"
    check "$release: they are listed" grep -q '^default .* current' <("$PARLEY_BIN" backup list "$backups")
    if [ "$release" != 41f90cc ]; then
        same "$release: with its shards" 5 "$(restore | awk '/^namespace shop/ { sum += $3 } END { print sum }')"
    fi
    check "$release: no empty cluster starts beside them" says "starts no empty one" timeout 60 "$PARLEY_BIN" serve \
        --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" --cluster "$(cluster)" --backup-to "$backups"
    rm -rf "$WORK/n1"
    start_all --cluster-name later
    wait_ready
    end TERM 1
    start_all --backup-to "$backups" --backup-every 2s --cluster-name later
    wait_ready
    get -X PUT "$(url 1)/kv/other[1-5]" -d v >/dev/null
    check "$release: a later cluster in the same location can be chosen" \
        within 30 has_keys 5 --history "$(get "$(url 1)/cluster" | jq -r .history)"
    check "$release: but does not hide it" grep -q 'choose one with --history' <<<"$(restore || true)"
    check "$release: and the earlier times stay" has_keys 10 --at "$between" --assume-idle
    end_all
    rm -rf "$WORK/n1" "$backups"
done
