# shellcheck shell=bash
# The data that earlier releases wrote. Tests/Compatibility/README.md describes them. Sourced after lib.sh.
fixtures=$CHECKOUT/Tests/Compatibility
current=$PARLEY_BIN
faketime=$(compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' | sed -n 1p)

# Schedules become due and tokens expire, so the program's clock is set to an hour after the fixture was made.
unpack() { # unpack FIXTURE
    local archive=$fixtures/$1.tar.xz made
    # The listing comes with the extraction, because decompressing the logs' zeros takes seconds.
    made=$(tar -C "$WORK" --utc -xvvJf "$archive" | awk '{ print $4, $5 }' | sort | tail -n 1)
    clock_offset=$(($(date -d "$made UTC + 1 hour" +%s) - $(date +%s)))
    PARLEY_BIN=$WORK/backdated-parley
    # The preloaded library changes the environment, which a shell must pass on before the program reads its arguments.
    cat >"$PARLEY_BIN" <<END
#!/bin/sh
export LD_PRELOAD=$faketime FAKETIME=$(printf %+d "$clock_offset") FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1
exec sh -c 'exec "\$@"' parley "$current" "\$@"
END
    chmod +x "$PARLEY_BIN"
}

# A backup is the checkpoint encoding of every namespace, so its hash covers the whole replicated state.
state_digest() { # state_digest DIRECTORY...
    rm -f "$WORK/state.parley"
    "$PARLEY_BIN" recover "$@" --backup "$WORK/state.parley" >/dev/null && sha256sum <"$WORK/state.parley" | cut -c 1-32
}
check_digest() { # check_digest RELEASE NAME DIRECTORY...
    local recorded
    recorded=$(awk -v name="$2" '$1 == name { print $2 }' "$fixtures/$1/digests.txt")
    same "$1: $2 has the recorded digest" "${recorded:-none}" "$(state_digest "${@:3}")"
}
