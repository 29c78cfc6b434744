#!/usr/bin/env bash
# GET /doctor: a cluster that is busy has no findings, and each finding is caused for real, here or in troubles.sh. What takes a
# while to be one goes on beside the rest. Some causes need a C compiler or libfaketime, and are left out without.
. "$(dirname "$0")/lib.sh"

doctor() { curl -fs -m 3 --cacert "$WORK/certs/ca.crt" "$1/doctor"; }
finds() { # finds URL CODE [JQ]: the node tells of it, and what is told is so
    doctor "$1" | jq -e --arg code "$2" "any(.findings[]; .code == \$code and (${3:-true}))" >/dev/null
}
found() { # found URL CODE [JQ]: within the time that it takes to be one
    if within 30 finds "$@"; then ok "$2"; else bad "$2 ${3:-}: $(doctor "$1" | jq -c '[.findings[] | [.code, .nodes, .evidence]]')"; fi
}
make() { curl -sS -m 15 -o /dev/null "$@"; }
fault() { make -X "$1" "$(url 1)/faults$2" --json "${3:-}"; }
"$PARLEY_BIN" certs "$WORK/certs" --node n21=127.0.0.1 --days 2 >/dev/null

start_all --enable-faults
# Its backups go to a store that takes them and never answers.
python3 -c "import signal, socket; s = socket.create_server(('127.0.0.1', $((PORT + 8)))); signal.pause()" & PID[9]=$!
NODES=8 start 8
NODES=8 wait_ready
end TERM 8
NODES=8 AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret start 8 --backup-every 1s --backup-to "http://127.0.0.1:$((PORT + 8))/bucket"
wait_ready

say "a busy cluster"
"$PARLEY_BIN" bench cluster put mixed --endpoints "$(endpoints)" --keys 1000 --duration 2s >"$WORK/bench" 2>&1 & LOAD=$!
(while kill -0 $LOAD; do
    token=$(curl -s -X POST "$(url 2)/locks/busy/acquire?ttl=9s&wait=5s" | jq -r .token)
    make -X POST "$(url 3)/locks/busy/release?token=$token"
done) 2>/dev/null &
for i in $NODES; do curl -sN -m 5 "$(url "$i")/watch?prefix=" >/dev/null & done
while kill -0 $LOAD 2>/dev/null; do
    for i in $NODES; do doctor "$(url "$i")" | jq -c '.findings[], .unknown[]'; done
done >"$WORK/findings"
wait $LOAD || bad "the load ended badly: $(tail -1 "$WORK/bench")"
no_output "it has no findings" sort -u "$WORK/findings"
same "which the command tells" "Nothing is wrong." "$("$PARLEY_BIN" doctor --endpoints "$(url 2)")"

# A machine whose disk takes as many milliseconds as a file says, and a network that loses all datagrams.
if command -v cc >/dev/null; then
    cat >"$WORK/bad.c" <<'C'
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>
int fdatasync(int descriptor) {
    FILE *file = getenv("SLOW") ? fopen(getenv("SLOW"), "r") : NULL;
    int time = 0;
    if (file != NULL && fscanf(file, "%d", &time) == 1) usleep(time * 1000);
    if (file != NULL) fclose(file);
    return 0 * descriptor;
}
ssize_t sendto(int s, const void *bytes, size_t count, int flags, const struct sockaddr *to, socklen_t length) { return count; }
int sendmmsg(int s, struct mmsghdr *all, unsigned count, int flags) { return count; }
C
    cc -shared -fPIC -o "$WORK/bad.so" "$WORK/bad.c"
fi
bad=$([ ! -e "$WORK/bad.so" ] || echo "$WORK/bad.so")
fake=$(ls /usr/lib/*/faketime/libfaketimeMT.so.1 2>/dev/null | head -1 || true)
[ -n "$bad" ] || skip "the stalled disk and the lost datagrams need a C compiler"
[ -n "$fake" ] || skip "the late schedule needs libfaketime"
# The shell has what the preloaded library adds to the environment before the program looks for its arguments there.
printf '#!/bin/sh\nexec "%s" "$@"\n' "$PARLEY_BIN" >"$WORK/parley" && chmod +x "$WORK/parley"
export FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_CACHE_DURATION=1
clocked() { FAKETIME_TIMESTAMP_FILE=$WORK/$1 LD_PRELOAD=$fake PARLEY_BIN=$WORK/parley start "${@:2}"; }

# Beside the other nodes: single ones on bad machines, and a cluster in bad company.
elsewhere() {
    local alone=https://127.0.0.1:$((PORT + 20)) connection connections=() places n old greeting
    echo 0 >"$WORK/slow"; echo +0 >"$WORK/clock"; touch "$WORK/file"
    (ulimit -n 256; SLOW=$WORK/slow LD_PRELOAD=$bad exec "$PARLEY_BIN" serve --name n21 --listen "127.0.0.1:$((PORT + 20))" \
        --cluster "n21=$alone" --data-dir "$WORK/n21" --backup-every 5s --backup-to "$WORK/file/backups" \
        --tls-cert "$WORK/certs/n21.crt" --tls-key "$WORK/certs/n21.key" </dev/null >>"$WORK/n21.log" 2>&1) & PID[21]=$!
    NODES="31 32"; start 31; LD_PRELOAD=$bad start 32
    NODES="11 12 13"; start_all
    NODES=22; clocked clock 22 --memory-limit 160MiB
    wait_ready
    if [ -n "$fake" ]; then
        make -X PUT "$(url 22)/schedules/hourly" --json '{"cron":"0 * * * *","task":{"kind":"tick"}}'
        echo +2h >"$WORK/clock"
    fi
    found "$alone" certificate_ends '.severity == "warning"'
    found "$alone" backup_failed
    # Most places are kept for other nodes.
    places=$(grep -o '[0-9]* clients can connect' "$WORK/n21.log" | cut -d' ' -f1)
    for ((n = 0; n < places * 7 / 8; n++)); do exec {connection}<>"/dev/tcp/127.0.0.1/$((PORT + 20))"; connections+=("$connection"); done
    found "$alone" descriptors_low
    for connection in "${connections[@]}"; do exec {connection}>&-; done
    if [ -n "$bad" ]; then
        secretly() { make --cacert "$WORK/certs/ca.crt" -X PUT "$alone/kv/slow" -d 1 "$@"; }
        echo 20000 >"$WORK/slow"
        secretly -m 1 2>/dev/null || true
        found "$alone" disk_stalled
    fi

    make "$(url 11)/members" --json '{"name":"n14","peer_url":"http://nobody.invalid:1","role":"learner"}'
    make "$(url 11)/members" --json "{\"name\":\"n15\",\"peer_url\":\"$(url 22)\",\"role\":\"learner\"}"
    found "$(url 11)" name_not_found '.nodes | index("n14") != null'
    found "$(url 11)" wrong_node '.nodes == ["n15"]'
    # One that says it is n14, and of an earlier release.
    read -ra greeting < <(get "$(url 11)/cluster" | jq -r '(.members | map({(.name): .id}) | add) as $ids | "\(.id) \($ids.n14) \($ids.n11)"')
    python3 -B "$(dirname "$0")/envelope.py" "${greeting[@]}" 1 >"$WORK/greeting"
    exec {old}<>"/dev/tcp/127.0.0.1/$((PORT + 10))"
    printf 'POST /peer/messages HTTP/1.1\r\nHost: n11\r\nParley-Level: 5\r\nParley-Version: 0.9\r\nContent-Length: %s\r\n\r\n' \
        "$(stat -c %s "$WORK/greeting")" | cat - "$WORK/greeting" >&"$old"
    found "$(url 11)" versions_differ '.evidence["0.9"] == "n14"'

    # There are some megabytes between little memory and none.
    uses() { get "$(url 22)/metrics" | awk '$1 == "parley_memory_bytes" {printf "%d", $2 / 1048576}'; }
    for ((n = 0; n < 300 && $(uses) < 110; n++)); do make -X PUT "$(url 22)/kv/film/$n" --data-binary "@$WORK/film"; done
    found "$(url 22)" memory_low
    # Whoever goes on writing keeps it full: the node gives up history, and has room again for a moment.
    (while :; do curl -s -m 20 "$(url 22)/kv/film/$RANDOM-[1-10]" -X PUT --data-binary "@$WORK/film"; done) >/dev/null & FILLER=$!
    found "$(url 22)" memory_full '.severity == "critical"'
    kill $FILLER
    [ -z "$fake" ] || found "$(url 22)" schedule_late '.evidence.schedule == "hourly"'
    [ -z "$bad" ] || found "$(url 31)" datagrams_lost '.nodes | index("n32") != null'
}
leave() { local n; for n in "${!PID[@]}"; do [ "$n" -lt 10 ] || kill -9 "${PID[$n]}" 2>/dev/null || true; done; }
head -c 1000000 /dev/zero | tr '\0' x >"$WORK/film"
(failed=0; trap leave EXIT; trap 'exit 1' TERM; elsewhere; exit "$failed") & ELSEWHERE=$!
trap '[ $? = 0 ] || [ "$failed" != 0 ] || failed=1; kill $ELSEWHERE 2>/dev/null || true; wait $ELSEWHERE || true; finish' EXIT

say "what clients do"
(while sleep 0.1 && kill -0 "${PID[2]}"; do curl -s -m 5 -X POST "$(url 2)/queues/mail" -d x || true; done) >/dev/null 2>&1 & MAILER=$!
make -X PUT "$(url 1)/queues/small" --json '{"max_length":10}'
many 10 "$(url 1)/queues/small" -X POST -d x
found "$(url 1)" queue_full '.evidence.queue == "small"'
# So slow that what the kernel takes for it does not matter.
curl -sN --limit-rate 100k -m 300 "$(url 1)/watch?prefix=film/" >/dev/null & WATCHER=$!
many 30 "$(url 1)/kv/film/1" -X PUT --data-binary "@$WORK/film"
found "$(url 3)" big_values '.evidence.bytes == 1000000'
found "$(url 1)" watchers_behind
heat() { # a slow machine needs several rounds
    "$PARLEY_BIN" bench cluster put --endpoints "$(endpoints)" --prefix counter/ --keys 1 --duration 3s >/dev/null
    finds "$(url 1)" hot_key '.evidence.key | startswith("counter/")'
}
check hot_key within 40 heat

say "faults"
l=$(leader); f=$((l % 3 + 1)); g=$((f % 3 + 1))
fault PUT "/links/n$l/n$f" '{"block":true,"ttl":"60s"}'
make -X PUT "$(url "$g")/kv/a" -d 1
found "$(url "$g")" faults_act
found "$(url "$g")" node_behind ".nodes == [\"n$f\"]"
fault DELETE ""
fault PUT "/links/*/n$f" '{"delay_ms":400,"ttl":"60s"}'
found "$(url "$g")" link_slow ".nodes | index(\"n$f\") != null"
found "$(url 2)" queue_grows '.evidence.queue == "mail"'
kill $WATCHER $MAILER 2>/dev/null || true
fault PUT "/links/*/*" '{"delay_ms":3000,"ttl":"60s"}'
found "$(url "$g")" no_leader '.severity == "critical"'
fault DELETE ""
wait_ready

say "nodes that are missing"
# A transfer can fail while the delayed messages still arrive.
for n in 2 3 1 2 3; do within 20 make -f -X POST "$(url 1)/leader/transfer?to=n$n"; done
found "$(url 1)" leader_changes '.evidence.changes >= 4'
end KILL 3
end KILL 2
began=$(date +%s%N)
same "it needs nobody else" no_quorum "$(doctor "$(url 1)" | jq -r '.findings[0].code')"
took=$((($(date +%s%N) - began) / 1000000))
check "and is there within two seconds ($took ms)" test $took -lt 2000
STATUS=0; "$PARLEY_BIN" doctor --endpoints "$(url 1)" >/dev/null 2>&1 || STATUS=$?
same "the command exits with 1" 1 "$STATUS"
curl -s -m 30 -Z --parallel-immediate "$(url 1)/kv/lost[1-12]?timeout=300ms" >/dev/null 2>&1 || true
found "$(url 1)" clients_refused
rm -rf "$WORK/n3"
start 3
found "$(url 1)" no_vote '.nodes == ["n3"]'

found "$(url 8)" backup_overdue
STATUS=0; wait $ELSEWHERE || STATUS=$?
same "what was not found elsewhere" 0 "$STATUS"
