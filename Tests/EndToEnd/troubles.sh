#!/usr/bin/env bash
# Whoever has never seen Parley finds what is wrong in one step: each of these troubles, planted alone, has to be the first thing
# that `parley doctor` and the page tell, in a sentence that names what it is about, with a command to go on with. When it is
# over they have to say that all is well. KEEP names a folder for what the doctor said.
. "$(dirname "$0")/breaking.sh"
. "$(dirname "$0")/browser.sh"
trap 'code=$?; exec {BROWSER[1]}>&-; unmount "$code"' EXIT

# The nodes are open to other machines, which is always reported.
doctor() { { "$PARLEY_BIN" doctor --endpoints "$1" 2>/dev/null || true; } | sed '/(insecure_allowed)$/,/^    \$/d; /^$/d'; }
# The first finding ends with its command.
begins() { doctor "$1" >"$WORK/told"; sed '/^    \$/q' "$WORK/told" | tr '\n' ' ' | grep -qE "^[a-z]+: .*$2.*    \\$ $3"; }
is_well() { get "$1/doctor" | json_holds '([.findings[].code] | unique) == ["insecure_allowed"] and (.unknown | length) == 0'; }
planted=0
# told URL TROUBLE WORDS COMMAND: as the first thing, by the doctor and on the page; words and command are expressions of grep -E
told() {
    planted=$((planted + 1))
    if within 30 begins "$1" "$3" "$4"; then ok "$2"; else bad "$2: $(cat "$WORK/told")"; fi
    [ -z "${KEEP:-}" ] || { mkdir -p "$KEEP"; cp "$WORK/told" "$KEEP/$planted.txt"; echo "$planted: $2" >>"$KEEP/truth.txt"; }
    page go about:blank
    page go "$1/ui/"
    local first="all('.findings li').map((item) => item.textContent).find((text) => !text.includes('--allow-insecure'))"
    check "the page says so, too" page until "/$3.*$4/.test($first)"
}
# well URL: again, within the time that it takes to be sure
well() { if within 30 is_well "$1"; then ok "until it is over"; else bad "it does not end: $(doctor "$1")"; fi; }
write() { get -X PUT --data-binary "@$WORK/value" "$P/kv/large/[1-$1]?timeout=15s" >/dev/null || true; }
make() { curl -fsS -m 10 -o "$WORK/answer" "$@"; }

P=$(url 1)
alone=$(url 9)
fake=$(ls /usr/lib/*/faketime/libfaketimeMT.so.1 2>/dev/null | head -1 || true)
echo +0 >"$WORK/clock"
# The shell has what the preloaded library adds to the environment before the program looks for its arguments there.
THERE+=("LD_PRELOAD=$WORK/slow.so:$fake" "FAKETIME_TIMESTAMP_FILE=$WORK/clock" FAKETIME_DONT_FAKE_MONOTONIC=1
    FAKETIME_CACHE_DURATION=1 sh -c 'exec "$0" "$@"')
# Node 3 is known by its name.
echo 0 >"$WORK/late"
python3 "$(dirname "$0")/names.py" "$(address 1)" "$(address 3)" "$WORK/late" & PID[names]=$!
echo "nameserver $(address 1)" >"$WORK/resolv"
mount --bind "$WORK/resolv" /etc/resolv.conf
THERE_IS=n3.parley
within 5 getent hosts "$THERE_IS" >/dev/null
head -c 300000 /dev/urandom >"$WORK/value"
start_all
NODES=9 start 9
wait_ready
within 30 leads 1 || bad "n1 never leads"
# It takes half a minute until somebody has waited for long.
within 10 make -X POST "$alone/locks/deploy/acquire?owner=alice&ttl=10m"
token=$(jq -r .token "$WORK/answer")
curl -s -m 300 -X POST "$alone/locks/deploy/acquire?owner=bob&wait=5m" >/dev/null &

say "what clients do"
try() { # try HOW: takes a task, and ends it in this way
    make "$alone/tasks" --json '{"kind":"thumb","payload":"x"}'
    read -r task fence < <(get -X POST "$alone/tasks/claim?worker=w&kinds=thumb" | jq -r '"\(.id) \(.token)"')
    make -X POST "$alone/tasks/$task/$1?token=$fence" -d "no such picture"
}
for _ in 1 2 3; do try fail; done
told "$alone" "tasks fail" "tasks of kind 'thumb' failed.*no such picture" "parley task show"
for _ in $(seq 13); do try complete; done
well "$alone"

say "a machine that is bad"
begin slow-disk
curl -s --rate 5/s -X PUT "$P/kv/small/[1-500]" -d 1 >/dev/null & PID[writer]=$!
told "$P" "a slow disk" "The disk of n3 takes" "iostat"
over slow-disk
well "$P"
end TERM writer
begin full-disk
told "$P" "a full disk" "The disk of n3 is full" "df -h"
over full-disk
well "$P"
if [ -n "$fake" ]; then
    echo +2h >"$WORK/clock"
    told "$P" "a wrong clock" "The clock of n3 is .* ahead of" "timedatectl"
    echo +0 >"$WORK/clock"
    well "$P"
else
    skip "the wrong clock needs libfaketime"
fi

say "a line that is bad"
there ip rule add to "$(address 1)" dport "$PORT" blackhole
told "$P" "a link that is cut one way" "(Messages from n3 do not reach n1|n1 receives nothing from n3)" "parley gossip detector"
there ip rule delete to "$(address 1)" dport "$PORT" blackhole
well "$P"
begin thin
write 4
told "$P" "a thin line" "The link from n1 to n3 carries at most" "ping"
over thin
# Only large requests measure the bandwidth, and on a busy machine several writes share one request.
is_well_under_writes() { write 3; is_well "$P"; }
if within 30 is_well_under_writes; then ok "until it is over"; else bad "it does not end: $(doctor "$P")"; fi

# Who does not answer may have moved: its name is looked up again.
echo 1.5 >"$WORK/late"
end KILL 3
start 3
told "$P" "a late name server" "takes .* to resolve n3.parley, the host of n3" "time getent hosts n3.parley"
wait_ready
sleep 3 # until the lookups are over that its absence has caused
echo 0 >"$WORK/late"
check "a name server that is quick again is noticed soon" within 20 omits "to resolve" get "$P/doctor"
well "$P"

say "nodes that are missing"
begin frozen
told "$P" "a node that stands still" "n3 is not responding" "ps -C parley"
over frozen
is_back() { doctor "$P" | grep -q "n3 was paused"; }
check "and then that it did" within 10 is_back
begin dead
told "$P" "a dead node" "n3 is down" "journalctl"
end KILL 2
told "$P" "no quorum" "n2 and n3 do not respond" "sudo systemctl start parley"
start 2
over dead
well "$P"

told "$alone" "a lock that is never given back" "lock 'deploy' has been held by 'alice'" "parley lock show deploy"
make -X POST "$alone/locks/deploy/release?token=$token"
well "$alone"
