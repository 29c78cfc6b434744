#!/usr/bin/env bash
# A namespace stays linearizable while its replicas move among six nodes, moves are abandoned, nodes are killed and
# replica directories are lost. SEED chooses the sequence.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
RANDOM=${SEED:-1}
DURATION=${DURATION:-60}
up() { if [ "$1" -le 3 ]; then start "$1"; else start "$1" --join "$(url 1),$(url 2)" --as learner; fi; }
parley() { "$PARLEY_BIN" "$@"; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
is_settled() { [ "$(parley ns show a | jq -r .state)" = ready ]; }
is_whole() {
    local node
    is_settled || return 1
    for node in $(parley ns show a | jq -r '.nodes[]'); do
        [ "$(status "$(url "${node#n}")/ns/a/readyz")" = 200 ] || return 1
    done
}
count_directories() { find "$WORK"/n?/groups -mindepth 1 -maxdepth 1 | wc -l; }
has_three_directories() { [ "$(count_directories)" = 3 ]; }
move() {
    local first=$((RANDOM % 6)) step=$((RANDOM % 2 + 1))
    parley ns set a --nodes "n$((first + 1)),n$(((first + step) % 6 + 1)),n$(((first + 2 * step) % 6 + 1))" >/dev/null
}

for i in 1 2 3; do up "$i"; done
wait_ready
for i in 4 5 6; do up "$i"; done
for i in 4 5 6; do within 30 is_ready "$i"; done
PARLEY_ENDPOINTS=$(NODES="1 2 3 4 5 6" endpoints)
export PARLEY_ENDPOINTS
parley ns create a >/dev/null
within 15 is_whole
PARLEY_NS=a "$PARLEY_BIN" check --json --exclusive --out "$WORK/history.jsonl" --clients 6 --duration "${DURATION}s" >"$WORK/verdict" &
checker=$!

moves=0 kills=0 losses=0 until=$((SECONDS + DURATION - 5))
while [ "$SECONDS" -lt "$until" ]; do
    victim=$((RANDOM % 6 + 1))
    case $((RANDOM % 4)) in
    0) move; moves=$((moves + 1)) ;;
    1) move; move; moves=$((moves + 2)) ;;
    2)
        move
        end KILL "$victim"
        sleep 1
        up "$victim"
        moves=$((moves + 1)) kills=$((kills + 1))
        ;;
    3)
        end KILL "$victim"
        rm -rf "$WORK/n$victim/groups"
        up "$victim"
        losses=$((losses + 1))
        ;;
    esac
    within 30 is_ready "$victim"
    within 30 is_whole || { bad "the namespace does not recover: $(parley ns show a)"; break; }
done
wait "$checker" || true
say "$moves moves, $kills kills, $losses lost directories: $(jq -c '{operations, answered, refused, unknown}' "$WORK/verdict")"
same "the history is linearizable" linearizable "$(jq -r .verdict "$WORK/verdict")"
same "most operations succeed" true "$(jq '.operations > 1000 and .answered > .operations * 0.8' "$WORK/verdict")"
check "the replicas agree" parley verify --ns a
check "only the current replicas have a directory" within 15 has_three_directories
