#!/usr/bin/env bash
# .ci/build reuses a build exactly if its inputs are the same. Runs on a tiny package with a fake `swift`.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
mkdir -p "$WORK"/{bin,first/{.ci,openapi,Sources/Manual,Tests/UnitTests}}
cd "$WORK/first"
cp "$CHECKOUT"/.ci/{build,cache.sh} .ci
touch Package.swift openapi/openapi.json Sources/{main.swift,Manual/README.md}
echo '"revision"' >Package.resolved
install /dev/stdin "$WORK/bin/swift" <<'SWIFT'
#!/bin/sh -e
[ "$1" = build ] || exec echo "Swift ${TOOLCHAIN:-6}"
echo compiled
for product in parley parley-lab libparley-simulation.so parleyPackageTests.xctest; do
    [ "$product" = "${OMITTED_TARGETS:-}" ] || install -D /bin/true "$3/release/$product"
done
${MEANWHILE:-}
SWIFT
install /bin/true "$WORK/bin/clang"
export PATH=$WORK/bin:$PATH CI_CACHE=$WORK/cache
build() {
    local programs
    if programs=$(bash .ci/build "$@" 2>"$WORK/output") && "$programs/parley"; then cut -d' ' -f1 "$WORK/output"; else echo failed; fi
}

same "an empty cache works, whatever the debug build omits" compiled "$(OMITTED_TARGETS=parley-lab build)"
cp -r "$WORK/first" "$WORK/second checkout"
cd "$WORK/second checkout"
rm -r .build-release
echo text >Sources/Manual/README.md
same "another checkout with another manual reuses the build" reusing "$(build)"
same "the planted build is separate" compiled "$(build planted)"
touch Tests/UnitTests/New.swift
same "only that one contains unit tests" "compiled reusing" "$(build planted) $(build)"
same "another toolchain builds again" compiled "$(TOOLCHAIN=7 build)"
for file in Sources/main.swift Sources/new.js openapi/openapi.json Package.swift Package.resolved .ci/build; do
    echo '# "revision"' >>"$file"
    same "$file is an input" compiled "$(build)"
done
same "three builds are kept" 3 "$(find "$CI_CACHE/builds/release" -name parley | wc -l)"
truncate -s 10 "$CI_CACHE"/builds/release/*/parley
same "a damaged build is replaced" "compiled reusing" "$(build) $(build)"
export TOOLCHAIN=8
same "a failed build is not kept" "failed compiled" "$(MEANWHILE=false build) $(build)"
TOOLCHAIN=9
same "nor one whose sources changed meanwhile" "failed compiled" "$(MEANWHILE='touch Sources/late' build) $(rm Sources/late; build)"
