#!/usr/bin/env bash
# The checks of containers.sh on a machine without a running engine or an image registry. A tool beside the repository
# starts an engine in a network namespace of its own, and makes the base images. Needs root and about 6 GB.
# Debian's packages of the engine stay installed.
# The image gets the programs beside PARLEY_BIN; without that variable, it compiles them.
# ENGINE is the tool's; with STATE=FOLDER KEEP_IMAGES=1 the next run finds the images there.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd -P)
repository=$(cd "$here/../.." && pwd -P)
tool=$repository/../shared/tools/containers/try-compose.sh
namespace=parley-${ENGINE:-docker}

. "$here/checks.sh"
leave_out() { skip "$*"; exit 0; }
[ -r "$tool" ] || leave_out "needs a running Docker engine"
[ "$(id -u)" = 0 ] || leave_out "needs root"
[ ! -e "/run/netns/$namespace" ] || leave_out "another run of it is under way (network namespace $namespace)"

work=$(mktemp -d "${TMPDIR:-/tmp}/parley-containers.XXXXXX")
state=${STATE:-$work/state}
finish() { # whatever the tool did not get to when it was cut short
    local code=$? pid
    trap - EXIT
    if pid=$(cat "$state/dockerd.pid" 2>/dev/null) && grep -qaF "$state" "/proc/$pid/cmdline" 2>/dev/null; then
        kill "$pid" 2>/dev/null || true
        for _ in $(seq 100); do kill -0 "$pid" 2>/dev/null || break; sleep 0.1; done
    fi
    grep -o " $state/[^ ]*" /proc/mounts | sort -r | xargs -r -n1 umount -l || true
    [ ! -e "/run/netns/$namespace" ] || ip netns del "$namespace" || true
    rm -rf --one-file-system "$work"
    exit "$code"
}
trap finish EXIT
mkdir -p "$state" "$work/tmp"
project=$repository
if [ -n "${PARLEY_BIN:-}" ]; then
    project=$work/project
    mkdir -p "$project"/{.ci,openapi,Sources,Tests}
    cp -r "$repository"/{docker,Package.swift} "$project"
    cp "$(dirname "$PARLEY_BIN")"/{parley,parley-lab,libparley-simulation.so} "$project/Sources"
    cp "$repository/.ci/cache.sh" "$project/.ci"
    echo 'mkdir .build-release && mv Sources .build-release/bin' >"$project/.ci/build"
fi
# Debian 12's Compose predates project names in files, and its Docker has no buildx.
CURRENT_COMPOSE=$(bash "$repository/.ci/tool" compose)/bin/docker-compose
docker-compose() { DOCKER_BUILDKIT=0 "$CURRENT_COMPOSE" "$@"; }
export CURRENT_COMPOSE
export -f docker-compose
# In the background, so that a signal reaches the tool at once and leaves it time to clean up.
checks="export TMPDIR=$(printf %q "$work/tmp"); cd $(printf %q "$here"); bash image-check.sh && bash compose-check.sh && bash workers-check.sh && bash hosts-check.sh && bash secure-check.sh"
CHECK=$checks STATE=$state \
    timeout --kill-after=120 "${LIMIT:-2700}" bash "$tool" "$project" &
tool_pid=$!
trap 'kill "$tool_pid"; wait "$tool_pid"; exit 143' TERM INT
wait "$tool_pid"
