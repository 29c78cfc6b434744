# shellcheck shell=bash
# Nodes with DNS ports. Sourced in place of lib.sh, or after regressions/namespace.sh.
# shellcheck source=lib.sh
declare -F start >/dev/null || source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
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

# The following change the resolver, so they need regressions/namespace.sh.
use_resolver() { # use_resolver ADDRESS
    printf 'nameserver %s\nsearch service.parley corp.test\noptions attempts:1\n' "$1" >"$WORK/resolv.conf"
    [ "$WORK/resolv.conf" -ef /etc/resolv.conf ] || mount --bind "$WORK/resolv.conf" /etc/resolv.conf
}
# Without --all-servers, dnsmasq leaves a dead server only when a client times out and retries.
start_dnsmasq() {
    local i servers=()
    for i in $NODES; do servers+=("--server=/parley/127.0.0.1#$(dns_port "$i")"); done
    dnsmasq -k -C /dev/null --pid-file= --log-facility=- -R -h -z -a 127.0.0.1 --local=/#/ "${servers[@]}" \
        --all-servers --host-record=db.corp.test,10.0.0.77 2>"$WORK/dnsmasq.log" &
    PID[90]=$!
    use_resolver 127.0.0.1
}
glibc() { getent ahosts "$1" | awk '$2 == "STREAM" { print $1 }' | sort | paste -sd,; }
