#!/usr/bin/env bash
# One of ten busy namespaces, with 12 shards and 1 GB, is deleted and restored from SeaweedFS, with TLS and users.
# MEGABYTES sets the size, and RESTORE_OPTIONS adds options such as --from. It checks the others' latencies.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
# shellcheck source=Tests/EndToEnd/seaweed-lib.sh
. "$(dirname "$0")/seaweed-lib.sh"
limit=$((2 << 30))
start_seaweed
start_secured --backup-to s3://backups/parley --memory-limit "$limit"
enable_authentication
PARLEY_AUTH_TOKEN=$(<"$WORK/root.token") PARLEY_ENDPOINTS=$(endpoints) PARLEY_BIN=$PARLEY_BIN \
    python3 -B "$(dirname "$0")/online_restore_load.py" "${MEGABYTES:-1000}" "$limit" "${PID[1]}" "${PID[2]}" "${PID[3]}" >"$WORK/result"
say "$(<"$WORK/result")"
check "the contents are exact" json_holds .exact "$WORK/result"
same "the other namespaces saw no error" 0 "$(jq .errors "$WORK/result")"
check "their p99 stayed below 250 ms" json_holds '.during_ms.p99 < 250' "$WORK/result"
check "every node stayed within its memory limit" json_holds .within_limit "$WORK/result"
same "no new replica warns of lost data" 0 "$(cat "$WORK"/n[123].log | grep -c 'has lost data' || true)"
