# shellcheck shell=bash
# Compose for the files in docker/. ENGINE is docker or podman, and PROJECT the name of the Compose project.
: "${ENGINE:=docker}" "${PROJECT:=parley}"
# shellcheck disable=SC2034 # for the scripts that source this file
FILES=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../docker" && pwd)

run_compose() { # with the standalone program, or else with the engine's plugin
    if command -v "$ENGINE-compose" >/dev/null; then "$ENGINE-compose" "$@"; else "$ENGINE" compose "$@"; fi
}
