#!/usr/bin/env bash
# Validates the responses of a live cluster against the OpenAPI document that it serves.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
venv=$(tool jsonschema)/venv
start_all --enable-faults
wait_ready
supports_every_operation() { get "$(url 1)/cluster" | jq -e '.level >= 4 and .level_waits_for == null' >/dev/null; }
check "the cluster has agreed on its format level" within 30 supports_every_operation
# Only a cluster with a secret issues certificates. This one also accepts plain HTTP.
"$PARLEY_BIN" secret >"$WORK/secret"
NODES=4 start 4 --secret-file "$WORK/secret" --allow-insecure
"$PARLEY_BIN" login --secret-file "$WORK/secret" --endpoints "127.0.0.1:$((PORT + 3))" >/dev/null
make_root_token() { SECRET_ROOT_TOKEN=$("$PARLEY_BIN" token create --ttl 1h); }
check "the node creates root, although authentication stays off" within 30 make_root_token
PUBLIC_KEY=$(openssl ecparam -name prime256v1 -genkey | openssl pkey -pubout)
export SECRET_ROOT_TOKEN PUBLIC_KEY
check "every response matches the document" \
    "$venv/bin/python" -B "$(dirname "$0")/openapi_scenario.py" "$PORT"
