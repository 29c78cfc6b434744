# shellcheck shell=bash
# The sources and programs of earlier releases, each named by its commit. Sourced after lib.sh.
# RELEASE_CACHE keeps the programs that were built, and BUILD_JOBS limits the compiler's parallelism.
repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd -P)
: "${RELEASE_CACHE:=$repository/.build-releases}" "${RELEASE_ARCHIVES:=$repository/../shared/compat}"
# shellcheck disable=SC2034 # for the scripts that source this file
PREVIOUS_RELEASE=4e1e1e2

export_release() { # export_release RELEASE DIRECTORY: writes its sources there
    if ! git -C "$repository" cat-file -e "$1^{commit}"; then
        say "release $1 is not in the git history; a shallow clone needs 'git fetch --unshallow'" >&2
        return 1
    fi
    mkdir -p "$2" && git -C "$repository" archive "$1" | tar -C "$2" -x
}

build_release() { # build_release RELEASE
    local sources=$WORK/sources-$1 program=$RELEASE_CACHE/$1/parley
    say "building release $1 from the git history"
    export_release "$1" "$sources" || return
    # Static, so that the cached program outlives this toolchain. The rename publishes only a complete file.
    swift build --package-path "$sources" -c release --product parley --static-swift-stdlib \
        -debug-info-format none --jobs "${BUILD_JOBS:-$(nproc)}" &&
        install -D "$sources/.build/release/parley" "$program.$$" &&
        mv "$program.$$" "$program" &&
        rm -rf "$sources"
}

is_release_built() { [ -e "$RELEASE_ARCHIVES/$1/parley.xz" ] || [ -x "$RELEASE_CACHE/$1/parley" ]; }

install_release() { # install_release RELEASE FILE: copies its program there, after building it if necessary
    is_release_built "$1" || build_release "$1" || return
    if [ -x "$RELEASE_CACHE/$1/parley" ]; then
        install "$RELEASE_CACHE/$1/parley" "$2"
    else
        xz -dc "$RELEASE_ARCHIVES/$1/parley.xz" >"$2" && chmod +x "$2"
    fi
}

unannounced() { # unannounced RELEASE COMMAND...: the differences that it prints, without the deliberate ones
    local differences
    differences=$("${@:2}") || return
    awk 'FILENAME != "-" { known[$0]; next } NF && !($0 in known)' "$repository/Tests/Compatibility/$1/changed.txt" - <<<"$differences"
}
