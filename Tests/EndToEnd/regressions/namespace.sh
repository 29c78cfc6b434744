# shellcheck shell=bash
# Sourced in place of lib.sh by cases that change routes or name resolution. The script restarts in network, mount and PID
# namespaces of its own, so the machine is left untouched and every process ends with the script.
# shellcheck source=../checks.sh
source "$(dirname "${BASH_SOURCE[0]}")/../checks.sh"
if [ -z "${INSIDE:-}" ]; then
    isolate=(unshare --mount --net --pid --fork --kill-child --mount-proc)
    if command -v ip >/dev/null && "${isolate[@]}" true 2>/dev/null; then INSIDE=1 exec "${isolate[@]}" bash "$0"; fi
    skip "needs root and iproute2"
    exit 0
fi
# shellcheck source=../lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
ip link set lo up

echo "127.0.0.1 localhost" >"$WORK/hosts"
mount --bind "$WORK/hosts" /etc/hosts
set_hosts() { printf '%s\n' "127.0.0.1 localhost" "$@" >"$WORK/hosts"; } # set_hosts "ADDRESS NAME"...
