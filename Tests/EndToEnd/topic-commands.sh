#!/usr/bin/env bash
# `parley topic`, and topics in `parley apply` and `export-settings`.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=releases-lib.sh
. "$(dirname "$0")/releases-lib.sh"
PARLEY_ENDPOINTS=$(endpoints)
export PARLEY_ENDPOINTS
cd "$WORK"
parley() { "$PARLEY_BIN" "$@"; }
topic() { parley topic "$@"; }
quietly() { "$@" >/dev/null; }
bodies() { topic read "$@" | jq -r .body | xargs; }
settings() { topic show "$@" | jq -r '"\(.retention_ms) \(.max_bytes)"'; }
lag() { topic subscribers "$1" | jq --arg name "$2" '.items[] | select(.name == $name).lag'; }
has_lines() { [ "$(wc -l <"$1")" -ge "$2" ]; }
# fails CODE PATTERN COMMAND...: the command exits with the code, and its errors match the pattern.
fails() { exits_with "$1" "${@:3}" >/dev/null 2>errors && grep -qE -- "$2" errors; }
# reap NAME: waits for a background command, and sets STATUS.
reap() { STATUS=0; wait "${PID[$1]}" || STATUS=$?; unset "PID[$1]"; }

start_all
wait_ready

say "publishing and reading"
quietly topic subscribe orders billing
first=$(topic publish orders a | jq .offset)
printf b | quietly topic publish orders -
printf c | quietly topic publish orders
same "an argument and standard input are published" "a b c" "$(bodies orders)"
same "--after and --max select messages" b "$(bodies orders --after "$first" --max 1)"
same "reading does not move a cursor" "a b c 3" "$(bodies orders --subscriber billing) $(lag orders billing)"
same "--ack covers what was printed" "a 2" "$(bodies orders --subscriber billing --max 1 --ack) $(lag orders billing)"
into_full_disk() { topic read orders --subscriber billing --ack >/dev/full; }
check "a failed write is an error" fails 1 'cannot write to standard output' into_full_disk
same "and acknowledges nothing" 2 "$(lag orders billing)"
quietly topic ack orders billing "$(topic show orders | jq .last_offset)"
no_output "ack is cumulative" topic read orders --subscriber billing --wait 100ms
quietly topic subscribe orders billing --after "$first"
quietly topic subscribe orders late --start next
same "subscribe places a cursor" "2 0" "$(lag orders billing) $(lag orders late)"
check "subscribers are a table" says '^billing +[0-9]+ +2 +no ' topic subscribers orders --table
check "so are topics" says '^orders +3 ' topic list --table
quietly topic unsubscribe orders late
check "a missing subscriber is not found" fails 3 subscriber_not_found topic read orders --subscriber late
check "nor is a missing topic" fails 3 topic_not_found topic read absent
check "an offset beyond the end is an error" fails 1 compacted topic read orders --after 999999999999999 --follow
check "--ack skips no message" fails 2 --after topic read orders --subscriber billing --ack --after "$first"
quietly topic publish 'a/b c' $'\xff\n'
same "bytes and names arrive unchanged" /wo= "$(topic read 'a/b c' | jq -r .body_b64)"
quietly topic delete 'a/b c'
check "a topic is deleted" fails 3 topic_not_found topic show 'a/b c'
for _ in 1 2 3 4 5 6 7 8; do head -c 250000 /dev/zero | tr '\0' x | get -o /dev/null "$(url 1)/topics/large" --data-binary @-; done
same "all pages are read" 8 "$(topic read large | wc -l)"

say "settings and gaps"
quietly topic set small --retention 24h
quietly topic set small --max-bytes 1KiB
same "setting the size keeps the retention" "86400000 1024" "$(settings small)"
quietly topic set small --retention 1h
same "and the other way round" "3600000 1024" "$(settings small)"
check "create does not replace a topic" fails 4 'already exists' topic create small
quietly topic subscribe small slow
many 20 "$(url 1)/topics/small" -d m
topic read small --subscriber slow --ack >items 2>errors
check "a gap is the first item" json_holds -s '.[0].gap and .[1].body == "m"' items
check "and a warning" grep -q 'warning: gap' errors
check "it is acknowledged like a message" json_holds '.items[0] | .lag == 0 and .gap == false' <(topic subscribers small)

quietly topic subscribe replayed s
quietly topic publish replayed one
"$PARLEY_BIN" topic read replayed --subscriber s --follow --ack --max 2 >followed &
PID[follower]=$!
within 10 has_lines followed 1
quietly topic subscribe replayed s --after 0
within 10 has_lines followed 2
reap follower
same "a running consumer follows a cursor that is moved back" "one one" "$(jq -r .body followed | xargs)"

say "a failover, with a follower of messages and a waiting request"
old_leader=$(leader)
leader_first=$(url "$old_leader"),$(endpoints)
quietly topic subscribe feed tail
"$PARLEY_BIN" topic read feed --subscriber tail --follow --ack --max 12 --endpoints "$leader_first" >followed 2>follower.log &
PID[follower]=$!
"$PARLEY_BIN" topic read rpc --follow --max 1 >asked 2>/dev/null &
PID[server]=$!
"$PARLEY_BIN" topic request rpc ping --wait 60s --endpoints "$leader_first" >reply 2>requester.log &
PID[requester]=$!
for n in 1 2 3 4 5 6; do quietly topic publish feed "$n"; done
check "--follow prints messages as they arrive" within 10 has_lines followed 6
check "and waits for a topic's first one" within 10 has_lines asked 1
end KILL "$old_leader"
for n in 7 8 9 10 11 12; do quietly topic publish feed "$n" --timeout 30s; done
within 20 has_lines followed 12
reap follower
same "the follower loses and repeats nothing" "0 $(seq -s ' ' 12) 0" "$STATUS $(jq -r .body followed | xargs) $(lag feed tail)"
check "though its node was killed" grep -q 'connection lost' follower.log
printf 'pong\xff' | quietly topic reply rpc "$(jq .offset asked)"
reap requester
same "the reply's bytes are printed" "0 cG9uZ/8=" "$STATUS $(base64 <reply)"
same "the request was published once" ping "$(bodies rpc)"
check "a second reply is a duplicate" json_holds .duplicate <(topic reply rpc "$(jq .offset asked)" late)
check "a request without a reply fails" fails 3 'no reply within 200ms.*offset [1-9]' topic request rpc ping --wait 200ms
start "$old_leader"
wait_ready

say "apply and export-settings"
cat >shop.yaml <<'YAML'
owner: platform
namespace: {name: shop, shards: 2}
topics: {a: {retention_ms: 60000, max_bytes: 1MiB}, b: {}, c: {}, d: {}}
YAML
check "apply creates topics" says '^5 to create' parley apply -f shop.yaml
same "with their settings" "60000 1048576" "$(settings a --ns shop)"
same "and finds their owner on each shard" "no changes" "$(parley apply -f shop.yaml)"
many 20 "$(url 1)/ns/shop/topics/a" -d m
sed s/60000/1000/ shop.yaml >brief.yaml
check "a shorter retention needs a confirmation" fails 2 'messages of the topic a' parley apply -f brief.yaml </dev/null
sed -i 's/1MiB/1KiB/; s/, b: {}//' shop.yaml
check "a size that drops messages needs a confirmation" fails 2 'messages of the topic a' parley apply -f shop.yaml --prune </dev/null
quietly parley apply -f shop.yaml --prune --yes
same "an omitted topic is not pruned" "60000 1024 a b c d" "$(settings a --ns shop) $(topic list --ns shop | jq -r '.items[].name' | xargs)"
check "another owner cannot change a topic" fails 4 "belongs to 'platform'" parley apply -f - <<<'{owner: x, namespace: shop, topics: {c: {}}}'
parley export-settings --json >export.json
check "the export has the topics of all namespaces" json_holds \
    '.[0].topics.small == {retention_ms: 3600000, max_bytes: 1024} and (.[1].topics | length) == 4' export.json
same "and applies as it is" "no changes" "$(parley apply -f export.json)"

# act_as GRANT...: enables authentication, and continues as a user with these permissions.
act_as() {
    local token
    PARLEY_AUTH_TOKEN=$(get -X POST "$(url 1)/auth/bootstrap" | jq -r .token)
    export PARLEY_AUTH_TOKEN
    quietly parley role set ci "${@/#/--allow=}"
    quietly parley user set ci --role ci
    token=$(parley token create --user ci)
    quietly parley auth enable
    PARLEY_AUTH_TOKEN=$token
}
# start_alone [FLAG...]: replaces the cluster with one new node.
start_alone() {
    end_all
    rm -r n1
    unset PARLEY_AUTH_TOKEN
    NODES=1 PARLEY_ENDPOINTS=$(url 1)
    start 1 "$@"
    wait_ready
}
act_as read=cluster read=shop/topics:c
check "a change of a topic needs write" fails 1 'needs write=topics:c' \
    parley apply -f - <<<'{owner: platform, namespace: shop, topics: {c: {max_bytes: 1MiB}}}'

say "a cluster at level 5, and a user whose grants predate topics"
start_alone --max-level 5
check "a topic waits for the upgrade" fails 1 upgrade_unfinished parley apply -f - <<<'{topics: {t: {}}}'
act_as read,write=queues read=schedules read=cluster read=auth
check "queues are applied" quietly parley apply -f - --prune <<<'{owner: ci, queues: {q: {}}}'
parley export-settings --json >export.json 2>errors
check "and exported" json_holds '.[0].queues.q' export.json
check "with a warning about topics" grep -q 'warning: .* needs read=topics' errors

if ! is_release_built "$PREVIOUS_RELEASE" && [ -z "${BUILD_RELEASES:-}" ]; then
    skip "a cluster without topics needs the release's program, which .ci/extended upgrades builds"
    exit
fi
say "a cluster without topics"
install_release "$PREVIOUS_RELEASE" old-parley
PARLEY_BIN=$WORK/old-parley start_alone
check "a file with a topic is rejected" fails 1 'has no topics' parley apply -f - <<<'{queues: {early: {}}, topics: {t: {}}}'
check "others are applied" quietly parley apply -f - <<<'{queues: {q: {}}}'
check "and exported" json_holds '.[0].queues | keys == ["q"]' <(parley export-settings --json)
