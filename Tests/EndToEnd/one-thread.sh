#!/usr/bin/env bash
# Each API with one thread, which is the default on two cores. The other scripts use four.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
export PARLEY_BIN PORT PARLEY_THREADS=1
for script in smoke etcd consul slow-clients namespace-limits; do
    check "$script passes with one thread" bash "$(dirname "$0")/$script.sh"
done
