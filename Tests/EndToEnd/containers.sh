#!/usr/bin/env bash
# Builds docker/Dockerfile as parley:dev, and tests the Compose files with this machine's Docker engine.
# They publish the ports 7071 to 7073 and 7081 to 7083. If no engine runs, containers-offline.sh takes over.
here=$(dirname "$0")
timeout 30 "${ENGINE:-docker}" info >/dev/null 2>&1 || exec bash "$here/containers-offline.sh"
# A project of its own, because the clean-up deletes the project's volumes.
export PROJECT=parley-test-$$
# shellcheck source=lib.sh
. "$here/lib.sh"
# shellcheck source=compose-lib.sh
. "$here/compose-lib.sh"

compose() { run_compose -p "$PROJECT" -f "$FILES/compose.yaml" "$@"; }
clean_up() { # clean_up EXIT_CODE
    check "the cluster is removed" compose -f "$FILES/hosts.yaml" -f "$FILES/workers.yaml" down -v
    check "and the secured one" run_compose -p "$PROJECT-secure" -f "$FILES/secure.yaml" down -v
    finish "$1"
}
is_healthy() { [ "$("$ENGINE" inspect --format '{{.State.Health.Status}}' "$(compose ps -q "$1")")" = healthy ]; }
trap 'clean_up $?' EXIT
trap 'exit 143' TERM INT

compose build n1
compose up -d --no-build
for i in $NODES; do check "n$i passes the image's health check" within 60 is_healthy "n$i"; done
check "the image" bash "$here/image-check.sh"
check "three nodes" bash "$here/compose-check.sh"
check "workers" bash "$here/workers-check.sh"
check "hosts" bash "$here/hosts-check.sh"
check "TLS and authentication" bash "$here/secure-check.sh"
