#!/usr/bin/env bash
# py-consul's own tests of the supported endpoints, against Consul and Parley, in a private network.
# CONSUL_TOOLS names a directory with bin/consul, venv and py-consul's source archive.
CONSUL_TOOLS=${CONSUL_TOOLS:-$(bash "$(dirname "$0")/../../.ci/tool" py-consul)} || exit
# shellcheck source=Tests/EndToEnd/regressions/namespace.sh
. "$(dirname "$0")/regressions/namespace.sh"
export no_proxy='*' LC_ALL=C
tar -xf "$CONSUL_TOOLS/py_consul-1.8.0.tar.gz" -C "$WORK" --strip-components 1
cp "$(dirname "$0")/py_consul_fixtures.py" "$WORK/conftest.py"

run_suite() { # run_suite NAME SERVER_COMMAND...: lists the tests that pass in NAME.passed
    env -C "$WORK" SERVER="${*:2}" "$CONSUL_TOOLS/venv/bin/python" -m pytest -o addopts= -v --tb=short tests/test_aio.py \
        tests/api/test_{agent,catalog,health,kv,session,status,txn}.py >"$WORK/$1.log" || true
    awk '$2 == "PASSED" { print $1 }' "$WORK/$1.log" | sort >"$WORK/$1.passed"
    say "$1: $(tail -n 1 "$WORK/$1.log")"
}
run_suite consul "$CONSUL_TOOLS/bin/consul" agent -dev -bind 127.0.0.1 -enable-script-checks -hcl disable_update_check=true
run_suite parley "$(realpath "$PARLEY_BIN")" serve --name server --listen "127.0.0.1:$PORT" --data-dir data \
    --listen-consul 127.0.0.1:8500 --check-networks 127.0.0.0/8

# The manual lists these differences.
deliberate=(
    TestAgent::test_agent_checks                           # script checks
    TestAgent::test_agent_service_connect                  # Connect
    TestAgent::test_agent_token_permission_denied          # ACL management
    TestAgent::test_agent_leave                            # control of the agent
    TestAgent::test_agent_monitor_rejects_invalid_loglevel # the same
    TestAgent::test_agent_reload                           # the same
    TestSession::test_session                              # a session's node need not exist
)
printf '%s\n' "${deliberate[@]}" | sort >"$WORK/deliberate"
unexpected() { comm -23 "$WORK"/{consul,parley}.passed | cut -d: -f3- | sort | comm -23 - "$WORK/deliberate"; }
shared=$(comm -12 "$WORK"/{consul,parley}.passed | wc -l)
check "Parley passes $shared of the $(wc -l <"$WORK/consul.passed") tests that Consul passes" test "$shared" -ge 48
no_output "each other one is a deliberate difference" unexpected
