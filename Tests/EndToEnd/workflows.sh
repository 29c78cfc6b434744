#!/usr/bin/env bash
# The GitHub workflows pass actionlint, and the release's chart and wheel build. TOOLS names a directory with actionlint and helm.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
version=$("$PARLEY_BIN" --version)
image=registry.example/parley
cd "$(dirname "$0")/../.."
PATH=$PATH:${TOOLS:-$(tool actionlint)/bin:$(tool kubernetes)/bin}

check "the workflows pass actionlint" actionlint .github/workflows/*.yml
check "the nightly run uses the oldest Swift that the manifest accepts" \
    grep -qF "swift:$(sed -n 's|^// swift-tools-version: ||p' Package.swift)-bookworm" .github/workflows/nightly.yml
check "a tag that is not the sources' version is rejected" exits_with 1 bash .ci/package-portable 0.0.0 "$image" "$WORK/dist"
check "the chart and the wheel build" bash .ci/package-portable "$version" "$image" "$WORK/dist"
helm template parley "$WORK/dist/parley-$version.tgz" >"$WORK/manifests"
check "the chart uses the release's image" grep -qF "$image:$version" "$WORK/manifests"
check "the wheel has the release's version" test -s "$WORK/dist/parley_client-$version-py3-none-any.whl"
