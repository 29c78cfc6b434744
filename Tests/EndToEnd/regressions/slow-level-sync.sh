#!/usr/bin/env bash
# A node that records a new format level on a slow disk keeps sending heartbeats meanwhile.
# shellcheck source=../lib.sh
. "$(dirname "$0")/../lib.sh"
# Only the sync of the rewritten identity file is slow: 3 s, which is three times the longest election timeout.
cat >"$WORK/parley" <<END
#!/bin/sh
exec strace -D -f -qq --seccomp-bpf -o "$WORK/\$3.trace" -P "$WORK/\$3/identity.new" \\
    -e trace=fdatasync -e inject=fdatasync:delay_exit=3s "$PARLEY_BIN" "\$@"
END
chmod +x "$WORK/parley"
PARLEY_BIN=$WORK/parley
start_all
for i in $NODES; do
    check "n$i records the level" within 60 grep -qs "now uses data format level" "$WORK/n$i.log"
    check "with a delayed sync" grep -q DELAYED "$WORK/n$i.trace"
done
wait_ready
same "the cluster has had one leader" 1 "$(grep -ho 'leader=n. term=.*' "$WORK"/n?.log | sort -u | wc -l)"
