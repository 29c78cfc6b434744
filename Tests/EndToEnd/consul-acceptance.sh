#!/usr/bin/env bash
# The suite in Tests/Acceptance, through a follower: Consul's command line, Prometheus, Traefik, OpenTofu, Vault, py-consul
# and Patroni. CONSUL_TOOLS names a directory with those programs in bin, and the Python packages in venv.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/consul-lib.sh
. "$(dirname "$0")/consul-lib.sh"
suites=$(dirname "$0")/../Acceptance
tools=${CONSUL_TOOLS:-$(tool clients)}

for i in $NODES; do start_consul "$i" --check-networks 127.0.0.1/32; done
wait_ready
follower=$(consul_url $(($(leader) % 3 + 1)))
run_suite() {
    env PATH="$tools/venv/bin:$PATH:$tools/bin" PORT=$((PORT + 80)) bash "$suites/consul-clients.sh" "$follower" | tee "$WORK/suite.log"
}
check "the suite passes" run_suite
same "no part was left out" "69 passed, 0 failed" "$(tail -n 1 "$WORK/suite.log")"
