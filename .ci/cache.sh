# shellcheck shell=bash
# The directory in which .ci/build and .ci/tool keep their results for all checkouts. It can be deleted between runs.
CI_CACHE=$(realpath -m "${CI_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/parley}")
export CI_CACHE

checksum() { sha256sum | cut -c 1-16; }

# lock FILE: waits for other processes that hold it, and holds it until this shell exits.
lock() {
    local max_wait=7200
    mkdir -p "$(dirname "$1")"
    exec 9>"$1"
    flock --wait "$max_wait" 9 || { echo "$0: another process still holds $1" >&2; exit 1; }
}
