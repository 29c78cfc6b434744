#!/usr/bin/env bash
# A client that openapi-python-client makes from /openapi.json has every operation, and works.
. "$(dirname "$0")/lib.sh"
venv=$(tool openapi-generator)/venv
start_all
wait_ready
get "$(url 2)/openapi.json" >"$WORK/openapi.json"
(cd "$WORK" && "$venv/bin/openapi-python-client" generate --path openapi.json --output-path parley_client --meta none) >"$WORK/said" 2>&1
same "operations" "$(jq '[.paths[][] | objects | select(.operationId)] | length' "$WORK/openapi.json")" \
    "$(find "$WORK/parley_client/api" -name '*.py' ! -name __init__.py | wc -l)"
same "all modules are sound, and used" "a key, a lock and a task" \
    "$(PYTHONPATH=$WORK "$venv/bin/python" "$(dirname "$0")/generated-client.py" "$(url 2)" 2>&1 | tail -n 1)"
