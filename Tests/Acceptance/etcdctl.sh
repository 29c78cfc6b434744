#!/usr/bin/env bash
# etcdctl.sh URL[,URL...]: checks etcd's gRPC interface with the real etcdctl (3.4 or 3.5). Name every member.
#
# Needs on PATH: etcdctl, jq. It starts no server and listens on no port. It compacts the store, moves the leader, and
# turns authentication on and off again, so use a store that is there for testing and has no users yet.
#
#   PERF=0    leaves out "check perf", which takes a minute
#   ETCD_CA, ETCD_CERT, ETCD_KEY   files for https endpoints
#   KEEP=1    keeps the directory with the outputs
#
# The last line is "N passed, N failed". Exit status: 0 all passed, 1 something failed, 2 wrong usage.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
ENDPOINTS=${1:-}
[ -n "$ENDPOINTS" ] || { echo "usage: $0 URL[,URL...]" >&2; exit 2; }
begin etcdctl jq
export ETCDCTL_API=3
IFS=, read -ra URLS <<<"$ENDPOINTS"
TLS=(${ETCD_CA:+--cacert "$ETCD_CA"} ${ETCD_CERT:+--cert "$ETCD_CERT" --key "$ETCD_KEY"})
P=check$RANDOM$RANDOM

e() { timeout 90 etcdctl "${TLS[@]}" --endpoints "${AT:-$ENDPOINTS}" "$@"; }
# line COMMAND...: its output on one line. gives TEXT COMMAND...: that line is TEXT. refused TEXT COMMAND...: it fails so.
line() { e "$@" | xargs; }
gives() { local output; output=$(e "${@:2}") && same "[$(xargs <<<"$output")]" "[$1]"; }
refused() { local said; said=$(e "${@:2}" 2>&1) && { echo "it succeeded: ${said:0:200}"; return 1; }; has "$said" "Error: .*$1"; }
start() { local name=$1; shift; etcdctl "${TLS[@]}" --endpoints "$ENDPOINTS" "$@" >"$T/$name" 2>&1 <"${INPUT:-/dev/null}" & pid[$name]=$!; }
stop() { kill "-${2:-9}" "${pid[$1]}" 2>/dev/null; within 5 is_over "$1" || kill -9 "${pid[$1]}"; wait "${pid[$1]}"; unset "pid[$1]"; } 2>/dev/null
is_over() { ! kill -0 "${pid[$1]}"; }
shows() { has "$(xargs <"$T/$1")" "$2"; }
revision() { e get $P -w json | jq .header.revision; }
grant() { e lease grant "$1" | cut -d' ' -f2; }
txn() { printf '%b\n\n%b\n\n%b\n\n' "$@" | sed '/^-$/d' | e txn 2>&1 | xargs; }

# ---- Cluster

check "endpoint health" e endpoint health || exit
check "the URLs of the member list answer" e endpoint health --cluster
members() { same "$(e member list | grep -c ', started, ')" ${#URLS[@]}; }
check "member list" members
leaders() { e endpoint status | awk -F', ' -v wanted="$1" '$5 == wanted { print $1, $2 }'; }
status() {
    same "$(leaders true | wc -l)" 1 && e endpoint status -w json |
        jq -e '[.[].Status] | (map(.header.cluster_id) | unique | length) == 1 and all(.dbSize > 0 and .raftTerm > 0)'
}
check "endpoint status: one cluster, one leader" status
check "alarm list" gives '' alarm list

# ---- Keys

R=$(revision)
keys() { e put $P/k/b 1 && e put $P/k/a 3 && e put $P/k/c 2 && gives "OK $P/k/b 1" put $P/k/b 4 --prev-kv && same "$(revision)" $((R + 4)); }
check "put: one revision each" keys
numbers() { same "$(e get $P/k/b -w json | jq -c '.kvs[0] | [.create_revision, .mod_revision, .version]')" "[$((R + 1)),$((R + 4)),2]"; }
check "get: revisions and version" numbers
check "get a prefix" gives '3 4 2' get --prefix $P/k/ --print-value-only
check "get sorted by creation, descending" gives '2 3' get --prefix $P/k/ --sort-by CREATE --order DESCEND --limit 2 --print-value-only
check "get keys only, serializable" gives "$P/k/a $P/k/b" get $P/k/a $P/k/c --keys-only --consistency s
counted() { same "$(e get --prefix $P/k/ --limit 1 --rev $((R + 2)) -w json | jq -c '[.header.revision, .count, .more]')" "[$((R + 4)),2,true]"; }
check "get the past: the header has the present revision, the count ignores the limit" counted
check "get the future" refused 'required revision is a future revision' get $P/k/a --rev $((R + 9999))
binary() {
    head -c 1500000 /dev/urandom >"$T/blob"
    e put $P/blob <"$T/blob" && e get $P/blob -w json | jq -r '.kvs[0].value' | base64 -d | cmp - "$T/blob"
}
check "a binary value of 1.5 MB" binary
too_large() { head -c 1600000 /dev/zero | refused 'etcdserver: request is too large' put $P/blob; }
check "a value of 1.6 MB is refused" too_large
long_key() { local key; key=$P/$(head -c 10000 /dev/zero | tr '\0' k); e put "$key" v && gives 1 del "$key"; }
check "a key of 10,000 bytes" long_key
check "del with previous values" gives "2 $P/k/a 3 $P/k/b 4" del $P/k/a $P/k/c --prev-kv

# ---- Transactions

branches() {
    same "$(txn "create(\"$P/t\") = \"0\"" "put $P/t one\nget $P/t" -)" "SUCCESS OK $P/t one" &&
        same "$(txn "value(\"$P/t\") = \"two\"" "del $P/t" "get $P/t")" "FAILURE $P/t one" &&
        same "$(txn "version(\"$P/t\") > \"1\"" "del $P/t" -)" FAILURE
}
check "txn: both branches, and a read sees the write before it" branches
twice() { has "$(txn - "put $P/t 1\nput $P/t 2" -)" 'duplicate key given in txn request'; }
check "txn: two puts of one key are refused" twice
overlapping() { same "$(txn - "del $P/t\ndel --prefix $P/t" -)" 'SUCCESS 1 0'; }
check "txn: deletions may overlap" overlapping
puts() { seq -f "put $P/many/%g v" "$1"; }
limit() { has "$(txn - "$(puts 128)" "$(puts 128)")" ^SUCCESS && has "$(txn - "$(puts 129)" -)" 'too many operations in txn request'; }
check "txn: 128 operations in each branch, and no more" limit

# ---- Watches and compaction

watching() {
    R=$(revision); start watch watch --prefix $P/w/ --prev-kv --rev $((R + 1))
    e put $P/w/a 1 && e put $P/w/a 2 && e del $P/w/a &&
        within 5 shows watch "^PUT $P/w/a 1 PUT $P/w/a 1 $P/w/a 2 DELETE $P/w/a 2 $P/w/a$"
}
check "watch with previous values" watching; stop watch
ordered() {
    start watch watch --prefix $P/o/ --rev $(($(revision) + 1)); txn - "put $P/o/b 1\nput $P/o/a 2" -
    within 5 shows watch "^PUT $P/o/b 1 PUT $P/o/a 2$"
}
check "watch: the events of a txn come in the order of its operations" ordered; stop watch
progress() {
    mkfifo "$T/input"; exec 7<>"$T/input"; INPUT=$T/input start watch watch -i
    echo "watch $P/idle" >&7; sleep 1; e put $P/elsewhere 1; sleep 0.5; echo progress >&7
    within 5 shows watch "progress notify: $(revision)"
}
check "watch: progress on request" progress; stop watch; exec 7>&-
compaction() {
    e compaction $((R + 2)) && gives 2 get $P/w/a --rev $((R + 2)) --print-value-only &&
        refused 'required revision has been compacted' get $P/w/a --rev $((R + 1)) &&
        refused 'required revision has been compacted' compaction $((R + 2))
}
check "compaction" compaction
check "watch from below the compact revision" refused 'canceled by the server' watch $P/w/a --rev $((R + 1))
start watch watch $P/w/a --rev $((R + 2))
check "watch from the compact revision itself" within 5 shows watch "^PUT $P/w/a 2 DELETE"; stop watch

# ---- Leases, locks and elections

leases() {
    local id before; before=$(revision); id=$(grant 200000)
    same "$(revision)" "$before" && e put $P/l 1 --lease "$id" && e put $P/l 2 --ignore-lease && has "$(line lease list)" "$id" &&
        has "$(e lease timetolive "$id" --keys)" "TTL\(200000s\), remaining\((200000|1999..)s\), attached keys\(\[$P/l\]\)" &&
        e lease revoke "$id" && gives '' get $P/l && has "$(e lease timetolive "$id")" 'already expired' &&
        refused 'requested lease not found' put $P/l 1 --lease "$id"
}
check "lease: grant for over a day, attach, list, revoke" leases
kept() {
    local id; id=$(grant 3); e put $P/l kept --lease "$id"; start keeper lease keep-alive "$id"; sleep 6
    gives kept get $P/l --print-value-only && stop keeper && within 6 gives '' get $P/l
}
check "lease: lives while it is kept alive, and no longer" kept
exclusive() (
    echo 0 >"$T/n"
    for _ in 1 2 3 4 5 6; do e lock $P/lock -- sh -c "n=\$(cat $T/n); sleep 0.2; echo \$((n + 1)) >$T/n" & done
    wait; same "$(cat "$T/n")" 6 && gives '' get --prefix $P/lock
)
check "lock: six holders, one at a time" exclusive
abandoned() { start holder lock --ttl 3 $P/lock; within 5 shows holder $P/lock/ && stop holder && gives mine lock $P/lock echo mine; }
check "lock: passes on after kill -9 of its holder" abandoned
election() {
    start first elect $P/office ann; within 5 shows first ann || return
    start observer elect -l $P/office; start second elect $P/office bob; sleep 1
    no_match . "$T/second" && stop first INT && within 5 shows second bob && within 5 shows observer 'ann .* bob$'
}
check "elect: the second candidate follows when the first resigns" election
for name in "${!pid[@]}"; do stop "$name" INT; done

# ---- Maintenance

hashes() { e endpoint hashkv --rev "$(revision)" >"$T/hashes" && same "$(cut -d, -f2 "$T/hashes" | sort -u | wc -l)" 1; }
check "endpoint hashkv is the same on all members" within 5 hashes
check "defrag" e defrag
snapshot() { AT=${URLS[0]} e snapshot save "$T/snapshot" && [ "$(stat -c %s "$T/snapshot")" -gt 1500000 ]; }
check "snapshot save" snapshot
leads() { same "$(leaders true)" "$1"; }
moved() { local to; to=$(leaders false | head -1); e move-leader "${to#* }" && within 5 leads "$to"; }
[ ${#URLS[@]} = 1 ] || check "move-leader" moved

# ---- Authentication

ROOT=(--user root:secret); ANN=(--user ann:pw)
enabled() {
    refused 'root user does not exist' auth enable && e user add root:secret && e role add root && e user grant-role root root &&
        e role add app && e role grant-permission app --prefix readwrite $P/app/ && e role grant-permission app read $P/a $P/m &&
        e user add ann:pw && e user grant-role ann app && e auth enable
}
check "auth: users, roles, enable" enabled
if [ -z "${ETCD_CERT:-}" ]; then check "auth: no user" refused 'user name is empty' get $P/app/x
else check "auth: the certificate names an unknown user" refused 'permission denied' get $P/app/x; fi
check "auth: wrong password" refused 'authentication failed, invalid user ID or password' --user ann:no get $P/app/x
check "auth: a write within a prefix" gives OK "${ANN[@]}" put $P/app/x 1
check "auth: a read within a range" gives "$P/k/c 2" "${ANN[@]}" get --prefix $P/k/
check "auth: a write where only reading is allowed" refused 'permission denied' "${ANN[@]}" put $P/k/c 1
check "auth: a read that reaches beyond the range" refused 'permission denied' "${ANN[@]}" get $P/a $P/n
check "auth: rights to keys are enough for leases and locks" gives mine "${ANN[@]}" lock $P/app/lock echo mine
start watch "${ANN[@]}" watch $P/app/x --rev "$(e "${ANN[@]}" get $P/app/x -w json | jq '.kvs[0].mod_revision')"
check "auth: who may read may watch" within 5 shows watch "^PUT $P/app/x 1"; stop watch
role() { has "$(line "${ROOT[@]}" role get app)" "KV Read: \[$P/a, $P/m\) .*prefix $P/app/"; }
check "auth: role get" role
disabled() { e "${ROOT[@]}" auth disable && e user delete ann && e user delete root && e role delete app && e role delete root; }
check "auth: disable, delete users and roles" disabled

e del --prefix $P >/dev/null 2>&1
perf() { local said; said=$(e check perf --load s --prefix $P/perf/ | tr '\r' '\n' | grep -E 'PASS|FAIL'); echo "$said"; same "${said##*$'\n'}" PASS; }
[ "${PERF:-1}" = 0 ] || check "check perf" perf
