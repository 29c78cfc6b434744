#!/usr/bin/env bash
# long-soak.sh [DURATION]: the soak that qualifies a release; see production/long_soak/__init__.py. It needs root.
# DURATION is a number with s, m or h, 2h by default. The package is built from the programs beside PARLEY_BIN, or else
# from those of .ci/build. OLD_BIN is the previous release.
programs=${PARLEY_BIN:+$(dirname "$PARLEY_BIN")}
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=releases-lib.sh
. "$(dirname "$0")/releases-lib.sh"
# An interrupted run keeps its logs too.
trap 'exit 143' HUP INT TERM

declare -A unit_seconds=([s]=1 [m]=60 [h]=3600)
# The quiet phase needs several samples.
MIN_SECONDS=120
seconds=0
if [[ ${1:-2h} =~ ^([1-9][0-9]*)([smh])$ ]]; then seconds=$((BASH_REMATCH[1] * unit_seconds[${BASH_REMATCH[2]}])); fi
if [ "$seconds" -lt "$MIN_SECONDS" ]; then
    bad "the duration must be a number with s, m or h, and at least ${MIN_SECONDS}s"
    exit
fi

PARLEY_PROGRAMS=$programs bash "$CHECKOUT/.ci/package" "$WORK/packages" >/dev/null
if [ -z "${OLD_BIN:-}" ]; then
    OLD_BIN=$WORK/old-parley
    install_release "$PREVIOUS_RELEASE" "$OLD_BIN"
fi
python3 -m venv "$WORK/venv"
"$WORK/venv/bin/pip" install --quiet --disable-pip-version-check "$CHECKOUT/openapi/clients/python"
tools=$(tool kubernetes)/bin:$(tool nomad)/bin:$(tool promtool)/usr/bin

# The package is installed on overlays, and an empty /run hides this machine's systemd. package.sh tests the unit.
install_and_run() { # install_and_run WORK COMMAND...
    local directory
    ip link set lo up
    mount -t tmpfs -o mode=755 run /run
    for directory in /etc /usr /var; do
        mkdir -p "$1"/{upper,work}"$directory"
        mount -t overlay -o "lowerdir=$directory,upperdir=$1/upper$directory,workdir=$1/work$directory" overlay "$directory"
    done
    dpkg --install "$1"/packages/*.deb >"$1/dpkg.log"
    exec "${@:2}"
}
export -f install_and_run

ulimit -n "$(ulimit -Hn)"
# All processes and mounts end with these namespaces, and nothing can reach another machine.
PATH=$tools:$PATH PYTHONPATH=$CHECKOUT/Tests/EndToEnd:$CHECKOUT/Tests/EndToEnd/production \
    unshare --mount --net --pid --fork --kill-child --mount-proc bash -ec 'install_and_run "$@"' isolated "$WORK" \
    "$WORK/venv/bin/python" -B -m long_soak "$seconds" "$OLD_BIN" /usr/bin/parley "$WORK/logs" &
PID["soak"]=$!
check "all checks of the soak hold" wait "${PID[soak]}"
unset "PID[soak]"
