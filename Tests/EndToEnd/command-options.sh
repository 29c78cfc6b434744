#!/usr/bin/env bash
# No command accepts an option that nothing reads.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
script=$CHECKOUT/Tests/EndToEnd/command_options.py

check "every declared option is read" python3 "$script" declared "$CHECKOUT/Sources"
check "every command applies or reports the connection options" python3 "$script" shared "$PARLEY_BIN" "$WORK"
