#!/usr/bin/env bash
# The public interfaces of the Swift and Python libraries still offer everything that those of the previous release did.
# Each comparison is repeated with a name that only the release has, to show that it can fail.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=releases-lib.sh
source "$(dirname "$0")/releases-lib.sh"
export_release "$PREVIOUS_RELEASE" "$WORK/old"
# Deprecated names are not promised.
rm -f "$WORK"/old/Sources/*/*/Deprecated.swift
mkdir "$WORK/new"
cp -r "$repository"/{Package.swift,Sources,Tests,openapi} "$WORK/new"
cd "$WORK"

python_sources=openapi/clients/python/src
python_changes() { venv/bin/python -B "$repository/Tests/Compatibility/python_diff.py" {old,new}/"$python_sources"; }
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check httpx
no_output "the Python interface of $PREVIOUS_RELEASE is kept" unannounced "$PREVIOUS_RELEASE" python_changes
echo 'def planted(): ...' >>"old/$python_sources/parley/txn.py"
same "a removed Python name is found" "parley.txn.planted has been removed" \
    "$(unannounced "$PREVIOUS_RELEASE" python_changes)"

dump_swift() { # dump_swift old|new
    local build=$1/.build/debug c_modules
    swift build --quiet --package-path "$1" --target ParleyClient -debug-info-format none
    mapfile -t c_modules < <(find "$build"/C*.build "$1/Sources" -name module.modulemap -printf '-I%h\n')
    swift api-digester -dump-sdk -abort-on-module-fail -module ParleyClient -module JSON -module Primitives \
        -I "$build/Modules" "${c_modules[@]}" -o "$WORK/dump.json"
    # The dump includes declarations with package access, which a user cannot call.
    jq 'del(.. | objects | select(.isInternal))' dump.json >"$1.json"
}
swift_changes() {
    # The server shares JSON and Primitives. Of their types, only those that ParleyClient mentions or extends are public.
    jq '[.. | objects | select(.moduleName == "ParleyClient") | .. | .usr? // empty] as $mentioned
        | .ABIRoot.children |= map(select(.kind != "Import" and any(.. | objects | select(.declKind);
            .moduleName == "ParleyClient" or (.kind == "TypeDecl" and (.usr | IN($mentioned[]))))))' old.json >public.json &&
        swift api-digester -diagnose-sdk -input-paths public.json -input-paths new.json -o "$WORK/changes" &&
        sed '/^\/\*.*\*\/$/d; /^$/d' changes
}
dump_swift old
dump_swift new
no_output "the Swift interface of $PREVIOUS_RELEASE is kept" unannounced "$PREVIOUS_RELEASE" swift_changes
echo 'extension ClusterClient { public func planted() {} }' >old/Sources/Client/ParleyClient/Planted.swift
dump_swift old
check "a removed Swift name is found" grep -F "ClusterClient.planted() has been removed" <(swift_changes)
