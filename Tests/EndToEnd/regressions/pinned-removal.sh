#!/usr/bin/env bash
# A pin passes only to a node's replacement.
# shellcheck source=../dns-lib.sh
. "$(dirname "$0")/../dns-lib.sh"
PARLEY_ENDPOINTS=$(url 1)
placement() { get "$(url 1)/ns/kept" | jq -c '[.state, .pinned, .nodes]'; }
join() {
    "$PARLEY_BIN" serve --name "n$1" --listen "127.0.0.1:$((PORT + $1 - 1))" --data-dir "$WORK/n$1" \
        --join "$(url 1)" --as host "${@:2}" </dev/null >>"$WORK/n$1.log" 2>&1 &
    # shellcheck disable=SC2034 # lib.sh ends these processes
    PID[$1]=$!
    NODES=$1 wait_ready
}

start_all
wait_ready
join 4
within 30 quietly ns create kept --nodes n1,n2,n4
quietly put --ns kept k v
for command in "remove n4" "drain n4" "set n1 n2 n3" "set n1 n2 n3 --dry-run"; do
    read -ra words <<<"$command"
    check "members $command is refused" fails_with "'kept' is pinned to n4" parley members "${words[@]}"
done
quietly placement set --repair-after 1s --remove-after 2s
end KILL 4
sleep 8
same "no repair moves the pin" '["ready",true,["n1","n2","n4"]]' "$(placement)"
quietly placement set --repair-after 1h --remove-after 1h
join 5 --replace n4
becomes "the replacement takes it over" '["ready",true,["n1","n2","n5"]]' placement
quietly ns set kept --replicas 3
check "without the pin, the node can be removed" quietly members remove n5
