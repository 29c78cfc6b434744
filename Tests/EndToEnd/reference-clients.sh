#!/usr/bin/env bash
# The manual's reference clients pass their linters, and the libraries' scenarios with TLS and a token.
# reference-clients.sh [javascript|go|java [SCENARIO...]] runs only one client, or only some scenarios.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
export PARLEY_BIN PORT
clients=$CHECKOUT/Tests/EndToEnd/clients
sources=$CHECKOUT/Sources/Manual/reference-clients
tools=$(tool reference-clients)
command -v javac >/dev/null || bash "$CHECKOUT/.ci/setup" openjdk-17-jdk-headless

# Each needs a feature that "Write a client" does not teach.
left_out=(
    keys_transactions_and_queues lists_have_all_pages retry_after_is_honoured
    tls_and_token_rotation # waits for a new token after a 401
    worker_is_listed_and_obeys_time_limits
    # Several slots, and the isolation of tasks.
    bad_tasks_harm_only_themselves isolated_attempt_counts_only_once_it_has_started
    isolated_task_waits_for_its_first_heartbeat
)
mapfile -t names < <(
    sed -n '/^@scenario/{n;s/^def \([a-z_]*\).*/\1/p}' \
        "$clients"/scenarios/{requests,watches,locks,stopping,tasks,examples}.py |
        grep -vxF -f <(printf '%s\n' "${left_out[@]}")
)
[ $# -lt 2 ] || names=("${@:2}")

# Each of these checks a client, and sets `driver`.
build_javascript() {
    local deno=(env NO_COLOR=1 DENO_NO_UPDATE_CHECK=1 DENO_DIR="$WORK/deno" "$tools/venv/bin/deno")
    check "deno lint" "${deno[@]}" lint --no-config "$sources/parley.mjs"
    check "the JSDoc types" "${deno[@]}" check --no-config "$sources/parley.mjs"
    driver="$tools/bin/node $clients/reference/driver.mjs"
}
build_go() {
    local go=(env -C "$WORK/go" CGO_ENABLED=0 GOTOOLCHAIN=local GOFLAGS=-trimpath "$tools/bin/go")
    install -D -t "$WORK/go/parley" "$sources/parley.go"
    cp "$clients/reference/driver.go" "$WORK/go"
    "${go[@]}" mod init driver
    no_output "gofmt" "$tools/bin/gofmt" -d "$WORK/go"
    check "go vet" "${go[@]}" vet ./...
    "${go[@]}" build
    driver=$WORK/go/driver
}
build_java() {
    check "javac" javac --release 17 -Xlint:all -Werror -d "$WORK/java" \
        "$sources/Parley.java" "$clients/reference/Driver.java"
    driver="java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp $WORK/java Driver"
}

for language in ${1:-javascript go java}; do
    "build_$language"
    example="python3 $clients/reference/examples.py '$driver'"
    check "the scenarios in $language" python3 -B "$clients/run.py" --secure --without lease,list \
        --driver "$driver" --leader "$example leader" --config "$example config" --worker "$example worker" \
        "${names[@]}"
done
