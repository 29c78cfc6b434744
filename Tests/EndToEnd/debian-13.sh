#!/usr/bin/env bash
# The scripts that depend most on libcurl, OpenSSL, nghttp2 and glibc, with Debian 13's versions of those libraries.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
debian=$(tool debian-13)
install -D -t "$WORK/bin" "$PARLEY_BIN" "$PARLEY_BIN-lab"
"$debian/relink" "$WORK/bin/parley"
export PARLEY_BIN=$WORK/bin/parley PORT

NODES=1 start 1
wait_ready
for library in libc libcurl libssl libnghttp2 libyaml-0; do
    check "a node loads Debian 13's $library" grep -q "$debian/.*/$library\.so" "/proc/${PID[1]}/maps"
done
end_all
for script in smoke bucket encryption certificates etcd services namespaces-secured; do
    check "$script passes" bash "$(dirname "$0")/$script.sh"
done
