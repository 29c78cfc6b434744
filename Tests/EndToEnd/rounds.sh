#!/usr/bin/env bash
# Rounds of lost disks, late starts and power cuts while clients write. In each one node is away first, then the power of
# all fails, at most a minority's disks come back empty or with a log that is cut short, and the nodes start in any order,
# some of them late. Afterwards every acknowledged write must be on every node, at the revision that was told.
#   ROUNDS  how many (4)    SEED  chooses what happens in them (1)    SIZE  nodes (3)
. "$(dirname "$0")/lib.sh"
ROUNDS=${ROUNDS:-4}
SIZE=${SIZE:-3}
NODES=$(seq -s ' ' "$SIZE")
RANDOM=${SEED:-1}
HERE=$(cd "$(dirname "$0")" && pwd)
pick() { REPLY=$((RANDOM * $1 / 32768)); } # Into a variable: a subshell would begin its own numbers.
shuffle() { # Into ORDER: all nodes in some order.
    local i n swap
    read -ra ORDER <<<"$NODES"
    for ((n = SIZE; n > 1; n--)); do
        pick "$n"
        i=$REPLY swap=${ORDER[n - 1]}
        ORDER[n - 1]=${ORDER[i]} ORDER[i]=$swap
    done
}

# What was not synced is lost with the power, if a library can be built that keeps an account of it.
if command -v cc >/dev/null; then
    cc -shared -fPIC -o "$WORK/unsynced.so" "$HERE/unsynced.c"
    cc -o "$WORK/unsynced" "$HERE/unsynced.c"
else
    skip "losing unsynced writes needs a C compiler"
fi
run() { # run NODE
    mkdir -p "$WORK/notes$1"
    if [ -e "$WORK/unsynced" ]; then UNSYNCED=$WORK/notes$1 LD_PRELOAD=$WORK/unsynced.so start "$1"; else start "$1"; fi
}
power_cut() { # power_cut NODE...: all at the same moment
    local i
    for i; do kill -9 "${PID[$i]}"; done
    for i; do end KILL "$i"; done
    [ -e "$WORK/unsynced" ] || return 0
    for i; do
        LOST=$((LOST + $(UNSYNCED=$WORK/notes$i "$WORK/unsynced" $RANDOM "$WORK/n$i"/log/*.log)))
    done
}
damage() { # damage NODE: its disk is new, or its log cut short
    local segment
    pick 3
    if [ "$REPLY" = 0 ]; then
        segment=$(find "$WORK/n$1/log" -name '*.log' | sort | tail -1)
        pick 4000
        truncate -s $((4096 * REPLY)) "$segment"
        STORY="$STORY, n$1's log cut after $REPLY pages"
    else
        rm -rf "$WORK/n$1" "$WORK/notes$1"
        STORY="$STORY, n$1's disk lost"
    fi
}

# writer NODE NAME: new keys through one node. The answers tell key and revision.
writer() {
    exec curl -sN -m 5 --rate 100/s -X PUT -d x "$(url "$1")/kv/r$round/$2-[1-100000]" >>"$WORK/answers"
}
# Large values, so that logs are cut and a node with a new disk needs a snapshot.
filler() {
    local n urls=()
    for ((n = 0; n < 200; n++)); do urls+=("$(url "$1")/kv/large/[1-20]"); done
    exec curl -s -m 5 --rate 5/s -X PUT --data-binary "@$WORK/value" "${urls[@]}" >/dev/null
}
head -c 300000 /dev/urandom >"$WORK/value"

# Every node tells the same, and it holds what was acknowledged in this round.
listed() { get -H 'Accept: application/x-ndjson' "$(url "$1")/kv?prefix=$2" | jq -r 'select(.key) | "\(.key) \(.revision)"' | sort; }
agree() {
    local i
    for i in $NODES; do listed "$i" "$1" >"$WORK/found$i" || return 1; done
    for i in $NODES; do cmp -s "$WORK/found1" "$WORK/found$i" || return 1; done
}
all_there() {
    sort "$WORK/acked" >"$WORK/wanted"
    LACKING=$(comm -23 "$WORK/wanted" "$WORK/found1" | tee "$WORK/lacking" | wc -l)
    [ "$LACKING" = 0 ] && [ -s "$WORK/wanted" ]
}

for i in $NODES; do run "$i"; done
wait_ready
for ((round = 1; round <= ROUNDS; round++)); do
    LOST=0 STORY=
    rm -f "$WORK/answers"
    for i in $NODES; do
        writer "$i" "a$i" & PID[a$i]=$!
        writer "$i" "b$i" & PID[b$i]=$!
        filler "$i" & PID[filler$i]=$!
    done
    sleep 0.5
    # As many as may fail are away while the others write on.
    shuffle
    pick $((SIZE / 2 + 1))
    away=("${ORDER[@]:0:REPLY}") rest=("${ORDER[@]:REPLY}")
    [ ${#away[@]} = 0 ] || { power_cut "${away[@]}"; STORY=", away: ${away[*]}"; sleep 1.5; }
    power_cut "${rest[@]}"
    shuffle
    pick $((SIZE / 2))
    for i in "${ORDER[@]:0:REPLY+1}"; do damage "$i"; done
    shuffle
    STORY="$STORY, started: ${ORDER[*]}"
    for i in "${ORDER[@]}"; do
        run "$i"
        pick 4
        sleep "$((REPLY / 2)).$((REPLY % 2 * 5))"
    done
    wait_ready
    sleep 0.5
    for i in $NODES; do end TERM "a$i"; end TERM "b$i"; end TERM "filler$i"; done
    sed -nE 's/.*"key":"([^"]*)","revision":([0-9]+).*/\1 \2/p' "$WORK/answers" >"$WORK/acked"
    check "round $round: all nodes tell the same$STORY, $LOST unsynced bytes lost" within 10 agree "r$round/"
    if all_there; then ok "all of $(wc -l <"$WORK/wanted") acknowledged writes are there"; else bad "$LACKING acknowledged writes are not there, see $WORK/lacking"; fi
    cat "$WORK/wanted" >>"$WORK/ever"
    [ "$failed" = 0 ] || break
    get -X POST "$(url 1)/compact?keep=1" >/dev/null
done
check "in the end all nodes tell the same" within 10 agree r
mv "$WORK/ever" "$WORK/acked"
check "and all $(wc -l <"$WORK/acked") acknowledged writes of all rounds are there" all_there
