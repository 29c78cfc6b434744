#!/usr/bin/env bash
# Validates the responses of a live cluster against the OpenAPI document that it serves.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
venv=$(tool jsonschema)/venv
start_all --enable-faults
wait_ready
supports_every_operation() { get "$(url 1)/cluster" | jq -e '.level >= 4 and .level_waits_for == null' >/dev/null; }
check "the cluster has agreed on its format level" within 30 supports_every_operation
check "every response matches the document" \
    "$venv/bin/python" -B "$(dirname "$0")/openapi_scenario.py" "$PORT"
