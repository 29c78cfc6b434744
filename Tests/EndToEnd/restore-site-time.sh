#!/usr/bin/env bash
# How long a lost site with 48 shards and 1 GB takes to serve again from a distant bucket, beside release 0.4.0.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/seaweed-lib.sh
. "$(dirname "$0")/seaweed-lib.sh"
# shellcheck source=Tests/EndToEnd/releases-lib.sh
. "$(dirname "$0")/releases-lib.sh"

# The last release with the slow restore. The target is a ratio, so that it holds on any machine.
install_release 74077b7 "$WORK/old-parley"
install_release 4e1e1e2 "$WORK/writer"
start_seaweed
python3 "$(dirname "$0")/production/site_restore.py" "$WORK" $((PORT + 20)) "$PARLEY_BIN" "$WORK/old-parley" "$WORK/writer" >"$WORK/figures.json"
say "$(<"$WORK/figures.json")"
check "the site serves" json_holds .new.serves <"$WORK/figures.json"
check "every process stays within the memory limit" json_holds '.new.peak_mib < 1024' <"$WORK/figures.json"
check "the site serves in a third of 0.4.0's time" json_holds '.new.seconds * 3 <= .old.seconds' <"$WORK/figures.json"
