#!/usr/bin/env bash
# Three workers in containers, with nothing but curl, share a thousand tasks while nodes and workers are killed: each
# result is counted once. For the cluster that docker/compose.yaml runs, as compose-check.sh.
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
read -ra PORTS <<<"${PORTS:-7071 7072 7073}"
# shellcheck source=compose-lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/compose-lib.sh"
COUNT=1000

url() { echo "http://127.0.0.1:${PORTS[$1 - 1]}"; }
containers() { "$ENGINE" ps -q --filter "label=com.docker.compose.project=$PROJECT" --filter "label=com.docker.compose.service=$1"; }
done_count() { local i; for i in $NODES; do get "$(url "$i")/tasks?kind=square&state=completed&limit=1000" 2>/dev/null | jq '.items | length' && return; done; echo 0; }
reaches() { [ "$(done_count)" -ge "$1" ]; }

jq -nc --argjson count "$COUNT" '{tasks: [range(1; $count + 1) | {kind: "square", payload: ., timeout_ms: 3000, max_attempts: 50}]}' >"$WORK/tasks"
check "$COUNT tasks are added" [ "$(status "$(url 1)/tasks" --json "@$WORK/tasks")" = 201 ]
check "three workers begin" run_compose -p "$PROJECT" -f "$FILES/compose.yaml" -f "$FILES/workers.yaml" \
    up -d --no-deps --no-build --scale worker=3 worker
began=$SECONDS
for victim in worker n1 worker n2; do
    reached=$(done_count)
    check "some are done before a $victim is killed ($reached so far)" within 60 reaches $((reached + 50))
    one=$(containers "$victim" | head -1)
    "$ENGINE" kill "$one" >/dev/null
    sleep 2
    "$ENGINE" start "$one" >/dev/null
done
check "there was work left after the last kill" [ "$(done_count)" -lt "$COUNT" ]
check "all are done" within 180 reaches "$COUNT"
say "in $((SECONDS - began)) s"
get "$(url 3)/tasks?kind=square&state=completed&limit=1000" | jq -r --arg node "$(url 3)" '.items[] | "url = \($node)/tasks/\(.id)"' >"$WORK/ids"
same "each result is counted once" "$(for ((i = 1; i <= COUNT; i++)); do echo $((i * i)); done | md5sum)" \
    "$(curl -s -K "$WORK/ids" | jq -r .result | sort -n | md5sum)"
containers worker | xargs "$ENGINE" rm -f >/dev/null
