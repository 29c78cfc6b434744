# shellcheck shell=bash
# Nodes with DNS ports. Sourced in place of lib.sh.
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
PARLEY_ENDPOINTS=$(endpoints)
export PARLEY_ENDPOINTS PARLEY_TIMEOUT=30s

dns_port() { echo $((PORT + 2 + $1)); }
start_dns() { start "$1" --listen-dns "127.0.0.1:$(dns_port "$1")" "${@:2}"; }
parley() { "$PARLEY_BIN" "$@"; }
quietly() { parley "$@" >/dev/null; }
ask() { dig -r @127.0.0.1 -p "$(dns_port "$1")" +tries=1 +time=10 "${@:2}"; } # ask NODE ARGUMENT...
records() { ask "$@" +short | sort | paste -sd,; }
rcode() { ask "$@" | sed -n 's/.*status: \([A-Z]*\).*/\1/p'; }
prints() { [ "$("${@:2}" 2>/dev/null)" = "$1" ]; }
becomes() { check "$1" within 30 prints "${@:2}"; } # becomes NAME EXPECTED COMMAND...
fails_with() { ! "${@:2}" >"$WORK/error" 2>&1 && grep -qF -- "$1" "$WORK/error"; }
