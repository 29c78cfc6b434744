#!/usr/bin/env bash
# Makes the packages with .ci/package, or takes those in PACKAGES=FOLDER, and tries each on a clean Debian 12 that boots with
# systemd and has no toolchain: the commands of the archive's README, and the Debian package from its installation to its
# removal. PARLEY_PROGRAMS saves the build, as for .ci/package. Needs root, debootstrap, systemd-nspawn and a Debian mirror;
# says so and passes over it otherwise.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/checks.sh"
leave_out() { skip "$*"; exit 0; }

if [ "${1:-}" != inside ]; then
    [ "$(id -u)" = 0 ] || leave_out "needs root"
    for tool in debootstrap systemd-nspawn; do
        command -v "$tool" >/dev/null || leave_out "needs $tool: bash .ci/setup debootstrap systemd-container"
    done
    mirror=$(cat /etc/apt/sources.list.d/debian.sources /etc/apt/sources.list 2>/dev/null |
        sed -nE 's/^URIs: *//p; s/^deb +(\[[^]]*\] *)?([^ ]+).*/\2/p' | head -1) || true
    curl -fsS -m 20 -o /dev/null "$mirror/dists/bookworm/Release" || leave_out "needs a Debian mirror, and '$mirror' does not answer"
    export MIRROR=$mirror
    TMPDIR=$(mktemp -d "${TMPDIR:-/tmp}/parley-package.XXXXXX")
    export TMPDIR
    groups=$(for tree in /sys/fs/cgroup/{systemd,unified,.}; do [ ! -e "$tree/cgroup.procs" ] || echo "$tree/parley-package.$$"; done)
    namespaces=
    finish() {
        local code=$?
        trap - EXIT
        [ -z "$namespaces" ] || kill -9 "$namespaces" 2>/dev/null || true
        for group in $groups; do
            for _ in $(seq 50); do [ -e "$group" ] || break; find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.1; done
        done
        [ "$code" != 143 ] || rm -rf "$TMPDIR"
        rmdir "$TMPDIR" 2>/dev/null || true # else the log of a failure is there
        exit "$code"
    }
    trap finish EXIT
    trap 'exit 143' TERM INT
    ( # whatever is started and mounted in the namespaces ends with them
        for group in $groups; do mkdir "$group" && echo "$BASHPID" >"$group/cgroup.procs"; done
        exec unshare --mount --pid --fork --kill-child --mount-proc bash "$0" inside
    ) &
    namespaces=$!
    wait "$namespaces"
    exit
fi

. "$here/lib.sh"
mkdir "$WORK/machines" # in memory: that is quicker
mount -t tmpfs -o mode=755 machines "$WORK/machines"
log=$WORK/n-packages.log # its end is told if a check fails

machine() { # machine NAME: a new Debian 12 in the folder $root
    root=$WORK/machines/$1
    cp -a "$WORK/machines/clean" "$root"
}
quietly() { "$@" >>"$log" 2>&1; }
online() { quietly chroot "$root" env TMPDIR=/tmp DEBIAN_FRONTEND=noninteractive "$@"; } # before it boots, with the network of this machine
boot() { # with no network but its own loopback
    systemd-nspawn --directory="$root" --machine=parley-package --boot --private-network --register=no --keep-unit \
        --link-journal=no --console=pipe </dev/null >>"$log" 2>&1 &
    nspawn=$!
    within 20 pgrep -P "$nspawn" -x systemd >/dev/null
    init=$(pgrep -P "$nspawn" -x systemd)
    within 20 quietly inside systemctl is-active multi-user.target
}
inside() { nsenter -t "$init" --mount --uts --ipc --net --pid -- env -i PATH="$PATH" HOME=/root "$@"; }
request() { nsenter -t "$init" --net -- curl -fsS --noproxy '*' -m 5 "$@"; } # the machine has no curl
shut_down() { quietly inside systemctl poweroff; wait "$nspawn" || true; }
serves() { # serves WHAT: the main job, by HTTP and by the command line
    within 10 quietly request http://127.0.0.1:7071/readyz || inside journalctl -u parley --no-pager | tail -20
    same "$1: put over HTTP, get on the command line" hello \
        "$(request -o /dev/null -X PUT http://127.0.0.1:7071/kv/greeting -d hello && inside parley get greeting)"
    same "$1: put on the command line, get over HTTP" again \
        "$(inside parley put greeting again >/dev/null && request http://127.0.0.1:7071/kv/greeting)"
}

root=$WORK/machines/clean
quietly debootstrap --variant=minbase --include=systemd-sysv,man-db,bash-completion bookworm "$root" "$MIRROR" &
if [ -z "${PACKAGES:-}" ]; then
    PACKAGES=$WORK/packages
    "$here/../../.ci/package" "$PACKAGES"
fi
name=$(basename "$PACKAGES"/parley-*.tar.gz .tar.gz)
deb=$(echo "$PACKAGES"/parley_*.deb)
wait $!
online apt-get -q -o Acquire::Languages=none update
mount -t tmpfs -o mode=755 run /run # systemd-nspawn writes there
say "packages and a clean Debian 12 after $SECONDS s"

machine archive
tar -C "$root/opt" -xf "$PACKAGES/$name.tar.gz"
check "archive: its README installs what is missing" online sh -c "$(sed -n 's/^ *\(apt-get install\) \(.*\)/\1 -qy \2/p' "$root/opt/$name/README")"
boot
same "archive: a cluster runs from any folder, and tells six lines to paste" 6 \
    "$(inside sh -c "cd /tmp && timeout --preserve-status -s INT 6 /opt/$name/bin/parley dev" 2>&1 | tee -a "$log" | grep -c '^ *curl ')"
check "archive: its README installs the service" \
    quietly inside bash -euc "cd /opt/$name; $(sed -n '/as root:/,$s/^    //p' "$root/opt/$name/README")"
serves archive
check "archive: man finds the pages" quietly inside man --where parley parley-lock
shut_down
say "the archive after $SECONDS s"

machine debian
cp "$deb" "$root/opt/this.deb"
check "deb: apt installs it with what it needs" online apt-get -qy --no-install-recommends install /opt/this.deb
boot
same "deb: no node is started by itself" inactive "$(inside systemctl is-active parley || true)"
no_output "deb: systemd has nothing against the unit" inside sh -c 'systemd-analyze verify parley.service 2>&1'
inside systemctl --quiet enable --now parley
serves deb
check "deb: the simulator finds its library" quietly inside parley simulate --profile placement --seed 1
same "deb: the node listens to its own machine only" 127.0.0.1:7071 \
    "$(nsenter -t "$init" --net -- ss -Hnltu | awk '{ print $5 }' | sort -u)"
no_output "deb: man has no warnings about the pages" \
    inside sh -ec 'for page in /usr/share/man/man1/parley*; do man --warnings "$page" 2>&1 >/dev/null; done'
same "deb: bash completes commands" status "$(inside bash -c '
    . /usr/share/bash-completion/bash_completion
    _completion_loader parley || true # ends with 124: "try again"
    COMP_LINE="parley sta" COMP_POINT=10 COMP_WORDS=(parley sta) COMP_CWORD=1
    _parley parley sta parley
    echo "${COMPREPLY[*]}"')"

# Encrypted, as the settings file says.
settings=$root/etc/default/parley
same "deb: only root can read the settings" "0 600" "$(stat -c '%u %a' "$settings")"
cp "$settings" "$WORK/settings"
check "deb: a secret and certificates for the node" quietly inside sh -euc "cd /srv; parley secret >secret; parley certs . --node alpha=127.0.0.1 --client me; $(sed -n 's/^# *\(install .*\)/\1/p' "$settings")"
sed -i 's/^#\(PARLEY_TLS_[A-Z_]*=.*alpha\)/\1/; s/^#\(PARLEY_TLS_CLIENT_CA=\)/\1/' "$settings"
inside systemctl restart parley
secure() { request --cacert "$root/srv/ca.crt" --cert "$root/srv/me.crt" --key "$root/srv/me.key" https://127.0.0.1:7071/kv/greeting; }
check "deb: it speaks HTTPS" within 10 quietly secure
{ sed 's/^#\(PARLEY_SECRET_FILE=\)/\1/' "$WORK/settings"; echo PARLEY_DATA_DIR=/var/lib/parley/secured; } >"$settings"
inside systemctl restart parley
check "deb: with the secret, root logs in" quietly inside parley login --secret-file /srv/secret --endpoints 127.0.0.1:7071
check "deb: and other clients are rejected" says 401 request --insecure https://127.0.0.1:7071/kv/greeting
inside sh -c 'rm -r ~/.config'
cp "$WORK/settings" "$settings"
inside systemctl restart parley
within 10 quietly request http://127.0.0.1:7071/readyz

# The next version has other settings, and the user has changed them, too.
sed -i 's/^#PARLEY_LOG_LEVEL=.*/PARLEY_LOG_LEVEL=debug/' "$root/etc/default/parley"
chmod 644 "$settings" # as earlier versions installed it
before=$(inside systemctl show -P MainPID parley)
dpkg-deb -R "$deb" "$WORK/next"
sed -i 's/^Version: .*/&+next/' "$WORK/next/DEBIAN/control"
echo '# new' >>"$WORK/next/etc/default/parley"
dpkg-deb --root-owner-group -Znone -b "$WORK/next" "$root/opt/next.deb" >>"$log"
check "deb: upgrade" quietly inside dpkg --force-confdef --force-confold -i /opt/next.deb
check "deb: it could check the stop and the readiness" no_match -E 'warning: (parley|cannot check)' "$log"
check "deb: and has waited for the node" quietly request http://127.0.0.1:7071/readyz
check "deb: changed settings stay" grep -qx PARLEY_LOG_LEVEL=debug "$root/etc/default/parley"
same "deb: and are closed to other users" 640 "$(stat -c %a "$settings")"
check "deb: the node goes on with the new program" omits "^(0|$before)\$" inside systemctl show -P MainPID parley
serves "deb after the upgrade"
before=$(inside systemctl show -P MainPID parley)
printf '#!/bin/sh\nexit 4\n' >"$root/usr/lib/parley/await-node" # package-restart.sh tests the real one
check "deb: an unsafe restart is reported" says "still runs the previous" inside /var/lib/dpkg/info/parley.postinst configure
same "deb: and left out" "$before" "$(inside systemctl show -P MainPID parley)"

check "deb: removal" quietly inside dpkg -r parley
check "deb: it keeps the data" [ -s "$root/var/lib/parley/identity" ]
no_output "deb: and stops the node" nsenter -t "$init" --net -- ss -Hnltu
check "deb: purge" quietly inside dpkg -P parley
same "deb: purge leaves the node's key to root alone" "0:0 640" "$(stat -c '%u:%g %a' "$root/etc/parley/alpha.key")"
rm -r "$root/etc/parley"
no_output "deb: and leaves no other file" find "$root" -path "$root/var/cache/man" -prune -o -name '*parley*' -print
no_output "deb: and no user or group" sed -n /parley/p "$root"/etc/{passwd,group}
shut_down
umount "$WORK/machines"
say "all after $SECONDS s"
