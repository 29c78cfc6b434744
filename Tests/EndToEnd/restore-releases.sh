#!/usr/bin/env bash
# The scheduled backups that earlier releases write can be listed and restored from their location.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/releases-lib.sh
. "$(dirname "$0")/releases-lib.sh"
old=$WORK/old-parley

write() { get -L -X PUT "$(url 1)${2:-}/kv/$1[1-5]" -d v >/dev/null; }
restore() {
    rm -rf "$WORK/restored"
    "$PARLEY_BIN" restore "$backups" --name n1 --data-dir "$WORK/restored" "$@" 2>&1
}
has_keys() { restore "${@:2}" | grep "serve: $1 keys" >/dev/null; }

# The first release had no backups.
for release in 41f90cc c806835 74077b7; do
    install_release "$release" "$old"
    backups=$WORK/backups-$release
    PARLEY_BIN=$old start_all --backup-to "$backups" --backup-every 1m
    wait_ready
    if [ "$release" != 41f90cc ]; then
        within 20 "$old" ns create shop --shards 2 --endpoints "$(url 1)" >/dev/null
        write shop /ns/shop
    fi
    write first
    check "$release: its first full backups are restored" within 60 has_keys 5
    write second
    sleep 0.1
    between=$(date -u +%FT%T.%3NZ)
    sleep 0.1
    write third
    check "$release: and its incremental files" within 30 has_keys 15
    end_all
    # Releases before 0.4.0 write no markers, so their idle stores end early.
    check "$release: also to an earlier time" has_keys 10 --at "$between" --assume-idle
    check "$release: they are listed" grep -q '^default .* current' <("$PARLEY_BIN" backup list "$backups")
    if [ "$release" != 41f90cc ]; then
        same "$release: with its shards" 5 "$(restore | awk '/^namespace shop/ { sum += $3 } END { print sum }')"
    fi
    rm -rf "$WORK"/n?
    start_all --backup-to "$backups" --backup-every 2s --cluster-name later
    wait_ready
    write other
    check "$release: a later cluster in the same location can be chosen" \
        within 30 has_keys 5 --history "$(get "$(url 1)/cluster" | jq -r .history)"
    check "$release: but does not hide it" grep -q 'choose one with --history' <<<"$(restore || true)"
    check "$release: and the earlier times stay" has_keys 10 --at "$between" --assume-idle
    end_all
    rm -rf "$WORK"/n?
done
