#!/usr/bin/env bash
# Sharded namespaces on three voters and a host: routing, merged lists and watches, imports, what is refused, and backups.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
parley() { PARLEY_ENDPOINTS=${AT:-$(url 1)} "$PARLEY_BIN" "$@"; }
call() { curl -s -m 15 "$@"; }
code() { call "$@" | jq -r .code; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
is_created() { [ "$(call "$(url 1)/ns/$1" | jq -r .state)" = ready ]; }
pages() { # pages URL FILTER: applies the jq filter to every page of a list
    local page next=
    while page=$(call "$1${next:+&cursor=$next}"); do
        jq -r "$2" <<<"$page"
        next=$(jq -r '.next // empty' <<<"$page")
        [ -n "$next" ] || break
    done
}
digest() { sha256sum | cut -c1-16; }

start_all
wait_ready
start 4 --join "$(url 1)" --as host
within 30 is_ready 4
S=$(url 4)/ns/s U=$(url 2)/ns/u
same "a sharded namespace is created" 5 "$(call -X PUT "$(url 1)/ns/s" --json '{"shards":5}' | jq .shards)"
parley ns create u --shards 4 --depth 1 >/dev/null
within 30 is_created s
within 30 is_created u
same "it is listed once" "s u" "$(parley ns list | jq -r '.items[].name' | xargs)"
same "and shows its groups" "s.0 s.1 s.2 s.3 s.4" "$(parley ns show s | jq -r '.groups[].name' | xargs)"

# The default namespace gets the same keys, as the reference for merged lists.
{
    for n in $(seq 700); do printf '{"key":"d%d/k%03d","value":"%d"}\n' $((n % 7)) "$n" "$n"; done
    printf '\r\n{"key_b64":"/w==","value":"binary"}\r\nnonsense\n{"key":"top","value":"x"}'
} >"$WORK/keys"
import() { call "$1/kv" -H 'Content-Type: application/x-ndjson' --data-binary "@$WORK/keys"; }
same "an import reports the same lines as without shards" "$(import "$(url 1)" | jq -c 'del(.revision)' | digest)" \
    "$(import "$S" | jq -c 'del(.revision)' | digest)"
import "$U" >/dev/null
same "every shard gets keys" true "$(for i in 0 1 2 3 4; do call "$S.$i/kv?count"; done | jq -s 'length == 5 and all(.count > 80)')"
same "the counts add up" 702 "$(call "$S/kv?count" | jq .count)"
for i in 1 2 3 4; do same "n$i serves any key" "$(seq 7 7 70 | xargs)" "$(for n in $(seq 7 7 70); do call "$(url "$i")/ns/s/kv/d0/k$(printf %03d "$n")"; echo; done | xargs)"; done
entries='(.items[] | .key // .key_b64, .value), .common_prefixes[]?'
for query in limit=100 limit=17 'limit=60&order=desc' 'limit=1000&start=d2/k1&end=d5' 'limit=3&delimiter=/' 'limit=50&prefix=d3/&keys'; do
    for base in "$S" "$U"; do
        same "${base##*/}: the pages of $query match" "$(pages "$(url 1)/kv?$query" "$entries" | digest)" "$(pages "$base/kv?$query" "$entries" | digest)"
    done
done
stream() { call -H 'Accept: application/x-ndjson' "$1/kv" | jq -c '[.key, .value]' | digest; }
same "and so does a stream of all keys" "$(stream "$(url 1)")" "$(stream "$S")"
same "parley export reads them all" 702 "$(parley export --ns s - | wc -l)"
first=$(call "$S/kv?limit=1")
call -X PUT "$S/kv/d9/late" -d 1 >/dev/null
same "later pages are read at the first page's revisions" 701 "$(call "$S/kv?limit=1000&cursor=$(jq -r .next <<<"$first")" | jq .count)"
same "a stale list says so" stale "$(call -o /dev/null -w '%header{parley-consistency}' "$S/kv?consistency=stale")"

# Watches
same "an event ID supersedes a position" 200 "$(status -H 'Last-Event-ID: 1' "$U/watch?prefix=d1/&from=p1.1.1.1&max=1")"
changes() { jq -r '.events[]?.key' | sort | xargs; }
same "a watch continues from a list's position" d9/late "$(call "$S/watch?from=$(jq -r .position <<<"$first")&max=1" | changes)"
call -N "$S/watch?prefix=w/&max=10" >"$WORK/first" &
watcher=$!
within 5 grep -qs position "$WORK/first"
for n in $(seq 10 39); do call -X PUT "$S/kv/w/$n" -d "$n" >/dev/null; done
wait "$watcher"
call "$(url 1)/ns/s/watch?prefix=w/&max=20&from=$(tail -1 "$WORK/first" | jq -r .position)" >"$WORK/second"
same "and from its own, on another node, without a gap or a repetition" "$(seq -f w/%g 10 39 | xargs)" "$(cat "$WORK/first" "$WORK/second" | changes)"
same "a snapshot has all keys, then ends once" "30 1" \
    "$(call "$S/watch?prefix=w/&snapshot&wait=1s" | jq -rs '"\([.[].items[]?] | length) \([.[] | select(.snapshot_end)] | length)"')"
id=$(call -H 'Accept: text/event-stream' "$S/watch?prefix=w/&from=1&max=29" | sed -n 's/^id: //p' | tail -1)
same "server-sent events resume by their ID" 1 \
    "$(call -H 'Accept: text/event-stream' -H "Last-Event-ID: $id" "$S/watch?prefix=w/&from=1&wait=500ms" | grep -c '^event: change')"
same "parley watch follows all shards" 30 "$(parley watch --ns s --prefix w/ --from 1 --max 30 | wc -l)"
same "a prefix is deleted in all shards" 30 "$(call -X DELETE "$S/kv?prefix=w/" | jq .deleted)"

# Locks and queues
same "a lock works, and its command uses the whole namespace" s "$(PARLEY_NS=s parley lock deploy -- printenv PARLEY_NS)"
same "a held lease is granted in the shard of its key" "up s" \
    "$(PARLEY_NS=s parley lease hold --ttl 5s --put held=up -- sh -c "'$PARLEY_BIN' get held; echo; printenv PARLEY_NS" | xargs)"
same "so does an election" leading "$(parley elect --ns s chief -- echo leading)"
for name in a b c d e f; do call -X POST "$S/locks/$name/acquire?owner=me&ttl=1m" >/dev/null; call -X POST "$S/queues/$name" -d "m$name" >/dev/null; done
same "locks are listed in order" "a b c d e f" "$(pages "$S/locks?limit=4" '.items[].name' | xargs)"
same "as are queues" "a b c d e f" "$(pages "$S/queues?limit=4" '.items[].name' | xargs)"
same "a message is received on another node" mc "$(call -X POST "$(url 3)/ns/s/queues/c/receive")"
token=$(call -X POST "$U/locks/d1/acquire?owner=me&ttl=1m" | jq .token)
same "a lock fences the keys of its first segment" 201 "$(status -X PUT "$U/kv/d1/new?fence=d1:$token" -d 1)"
same "a transaction works within a segment" 200 \
    "$(status "$U/txn" --json '{"then":[{"put":{"key":"d1/a","value":"1"}},{"put":{"key":"d1/b","value":"2"}}]}')"
same "and so do sorting and old revisions" "200 200" "$(status "$U/kv?prefix=d1/&sort=value") $(status "$U/kv?prefix=d1/&rev=2")"

# What can't span shards
spanning=$(jq -nc '{then: [range(10) | {put: {key: "t\(.)", value: "1"}}]}')
same "a transaction across shards is refused" cross_shard "$(code "$S/txn" --json "$spanning")"
same "and changes nothing" 1 "$(call "$S/kv?prefix=t&count" | jq .count)"
for path in 'kv?rev=2' 'kv?sort=value' 'kv?after=1&wait=1s' 'diff?from=1' 'watch?from=5' leader tasks; do
    same "so is $path" cross_shard "$(code "$S/$path")"
done
same "and an explicit lease" cross_shard "$(code -X POST "$S/leases?ttl=10s")"
shard=$(curl -s -D - -o /dev/null "$S/kv/leased" | tr -d '\r' | awk 'tolower($1) == "parley-shard:" {print $2}')
lease=$(call -X POST "${S%/s}/$shard/leases?ttl=10s" | jq -r .id)
same "a lease of the shard that a response names holds the key" 201 "$(status -X PUT "$S/kv/leased?lease=$lease" -d 1)"
same "shards generate different lease IDs" 5 "$(for i in 0 1 2 3 4; do call -X POST "$S.$i/leases?ttl=10s" | jq -r '.id | split(".")[1]'; done | sort -u | wc -l)"
call -X DELETE "${S%/s}/$shard/leases/$lease" >/dev/null
same "and takes it along" 404 "$(status "$S/kv/leased")"
same "a fence from another shard" true "$(for n in 2 3 4 5 6 7; do call -X PUT "$U/kv/d$n/x?fence=d1:$token" -d 1; done | jq -s 'any(.code == "cross_shard")')"
same "only one shard accepts a key directly" 1 "$(for i in 0 1 2 3 4; do status -X PUT "$S.$i/kv/direct" -d 1; echo; done | grep -c 201)"
same "a shard has its own leader" 200 "$(status "$S/shards/3/leader")"
same "there is no sixth shard" namespace_not_found "$(code "$S.5/kv/k")"
same "a position of another namespace" compacted "$(code "$S/watch?from=p1.1")"
same "a page token of another list" bad_request "$(code "$S/kv?prefix=d&cursor=$(jq -r .next <<<"$first")")"
same "too many shards" invalid "$(code -X PUT "$(url 1)/ns/v" --json '{"shards":257}')"
same "a change of their number" invalid "$(code -X PATCH "$(url 1)/ns/s" --json '{"shards":6}')"
same "the deletion of one shard" bad_request "$(code -X DELETE "$(url 1)/ns/s.1?confirm=s.1")"

# A shard that is down
parley backup "$WORK/backup" >/dev/null
parley ns set s.2 --nodes n4 >/dev/null
within 30 is_created s.2
call -N "$(url 1)/ns/s/watch" >"$WORK/broken" &
watcher=$!
within 5 grep -qs position "$WORK/broken"
end KILL 4
wait "$watcher"
same "a watch ends with its position and the shard's name" "true 2" "$(jq -rs '"\(.[-2] | has("position")) \(.[-1].error.shard)"' "$WORK/broken")"
same "a list fails and names it" "namespace_unavailable 2" "$(call "$(url 1)/ns/s/kv?timeout=1s" | jq -r '"\(.code) \(.shard)"')"
same "a deletion says that it is incomplete" outcome_unknown "$(code -X DELETE "$(url 1)/ns/s/kv?prefix=d1/&timeout=1s")"
same "the other shards work" 200 "$(status "$(url 1)/ns/s.1/kv")"

end_all
NODES=1
rm -rf "$WORK/n1"
"$PARLEY_BIN" restore "$WORK/backup" --name n1 --data-dir "$WORK/n1" --cluster "$(cluster)" --without-namespace u >/dev/null
start 1
wait_ready
same "a backup restores all shards" "704 7" "$(call "$(url 1)/ns/s/kv?count" | jq .count) $(parley get --ns s d0/k007)"
