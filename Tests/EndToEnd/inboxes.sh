#!/usr/bin/env bash
# Replicated inboxes, states and steps with TLS, users and shards: at every node, and through failures.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secret-lib.sh
. "$(dirname "$0")/secret-lib.sh"
cd "$WORK"
"$PARLEY_BIN" secret >cluster.secret
chmod 600 cluster.secret
options=(--secret-file cluster.secret --enable-faults)
start_all "${options[@]}"
await_ready 1 2 3
log_in cluster.secret
parley() { "$PARLEY_BIN" "$@"; }
parley ns create app --shards 8 >/dev/null
parley ns create far --nodes n3 >/dev/null
parley role set app --allow 'read,write,acquire=participants' --allow 'read,write=kv:paid' \
    --allow 'read,write,acquire=app/participants' --allow 'read,write,acquire=far/participants' \
    --allow admin=cluster >/dev/null
parley user set app --role app >/dev/null
token=$(parley token create --user app)

call() { curl -sSkN -m 30 -H "Authorization: Bearer $token" "${@:3}" "$(url "$1")$2"; } # call NODE PATH [ARG...]
bodies() { jq -r '(.items[]? // .) | if .gap then "gap" else .body // empty end' | xargs; }
code() { jq -r .code; }

for space in "" /ns/app /ns/far; do
    where=${space:-default}
    call 1 "$space/participants/a?ttl=1h&timeout=20s" -X PUT >/dev/null
    for i in $NODES; do call "$i" "$space/messages/a" -d "m$i" >/dev/null; done
    same "$where: another node serves the inbox" "m1 m2 m3" "$(call 2 "$space/inbox/a" | bodies)"
    same "$where: readers at different nodes get each message once" "m1 m2 m3" \
        "$(for i in 3 2 1 2; do call "$i" "$space/inbox/a?ack=auto&max=1"; done | bodies)"
    call 2 "$space/inbox/a/stream?ack=auto&max=2" >stream &
    streaming=$!
    call 1 "$space/messages" --json '[{"to":"a","body":"1","key":"k1"},{"to":"a","body":"2","key":"k2"}]' >first
    wait "$streaming"
    same "$where: a stream consumes a list" "1 2" "$(bodies <stream)"
    same "$where: a key holds at every node" "$(jq -r '.items[1].id' first)" \
        "$(call 3 "$space/messages" --json '[{"to":"a","body":"2","key":"k2"},{"to":"a","body":"3"}]' | jq -r '.items[0].id')"
    same "$where: so only the new message comes" 3 "$(call 1 "$space/inbox/a?ack=auto" | bodies)"
    call 1 "$space/participants/brief?ttl=2s&timeout=20s" -X PUT >/dev/null
    same "$where: waiting renews a participant" 0 "$(call 2 "$space/inbox/brief?wait=3s" | jq .depth)"
    call 2 "$space/participants/a/state" -X PUT --json 7 >/dev/null
    same "$where: the state is at every node" 7 "$(call 3 "$space/participants/a/state" | jq .state)"
done
for name in b c d e; do call 1 "/ns/app/participants/$name?ttl=1h&timeout=20s" -X PUT >/dev/null; done
same "the participants of all shards are listed in order" "a b c|d e" "$(
    call 2 '/ns/app/participants?limit=3' >page
    call 2 "/ns/app/participants?cursor=$(jq -r .next page)" | cat page - | jq -rs 'map([.items[].participant] | join(" ")) | join("|")'
)"
same "a message cannot span shards" cross_shard "$(call 1 /ns/app/messages --json '{"to":["a","b","c","d","e"],"body":"x"}' | code)"
same "a namespace has no links" bad_request "$(call 1 '/ns/far/messages/a?delivery=reliable' -d x | code)"
same "nor nodes" participant_not_found "$(call 1 /ns/far/messages/n3 -d x | code)"
no_output "nothing that was consumed is left there" sed -n '/^parley_inbox_messages/p' <<<"$(call 1 /ns/far/metrics/work)"
same "a namespace has its own snapshot" '{"a":7}' "$(call 1 /ns/far/state/snapshot -X POST | jq -c '.states | del(.brief) | map_values(.state)')"

# Steps.
call 1 '/participants/b?ttl=1h' -X PUT >/dev/null
id=$(call 1 /messages/a -d 10 | jq -r .id)
step() { call "$1" /participants/a/step --json "$2" "${@:3}"; } # step NODE JSON [ARG...]
pay='"take":["'$id'"],"state":8,"send":[{"to":"b","body":"9"}]'
same "a step needs permission for its keys" permission_denied "$(step 1 "{$pay,\"then\":[{\"incr\":{\"key\":\"other\"}}]}" | code)"
same "and its guards must hold" txn_failed "$(step 2 "{$pay,\"if\":[{\"key\":\"paid\",\"exists\":true}]}" | code)"
same "and its recipients exist" participant_not_found "$(step 3 '{"state":0,"send":[{"to":"b","body":"1"},{"to":"nobody","body":"1"}]}' | code)"
summary_of() { call "$1" /state/snapshot -X POST | jq -c '[.complete, .states.a.state, (.channels | map_values(map(.body)))]'; }
same "or it changes nothing" '[true,7,{"n1->a":["10"]}]' "$(summary_of 2)"
before=$(call 1 /participants/a/state | jq -r .hlc)
for i in $NODES; do step "$i" "{$pay,\"then\":[{\"incr\":{\"key\":\"paid\"}}]}" -H 'Idempotency-Key: s1'; done >steps
same "a repeated step has one result" 1 "$(jq -c 'select(.taken == 1) | [.sent, .results, .lamport]' steps | sort | uniq -c | awk '$1 == 3' | wc -l)"
same "and one effect" '[true,8,{"a->b":["9"]}] 1' "$(summary_of 3) $(call 2 /kv/paid)"
same "the backlog is a metric" 'parley_inbox_messages{participant="b"} 1' "$(call 1 /metrics/work | grep '^parley_inbox_messages')"
same "a message is consumed once" message_not_found "$(step 2 "{$pay}" | code)"
same "an earlier state can be read" 7 "$(call 3 "/participants/a/state?at=$before" | jq .state)"
same "but not one from before the participant" state_forgotten "$(call 3 '/participants/a/state?at=2020-01-01T00:00:00Z' | code)"

# The largest messages, with the most escapes.
head -c 65536 /dev/zero | tr '\0' '\1' >large
call 1 '/participants/large?ttl=1h' -X PUT >/dev/null
for _ in $(seq 12); do call 1 /messages/large --data-binary @large >/dev/null; done
same "the largest messages stream" 12 "$(call 2 '/inbox/large/stream?ack=auto&max=12' | jq -s 'map(select(.id)) | length')"

# Each node is restarted in turn, and one loses its disk.
call 1 '/broadcast?abstraction=atomic' -d read >/dev/null
call 1 '/broadcast?abstraction=atomic' -d unread >/dev/null
call 3 "/inbox/n3/ack?id=$(call 3 '/inbox/n3?max=1' | jq -r '.items[0].id')" -X POST >/dev/null
for i in $NODES; do
    end KILL "$i"
    same "without n$i, the others serve" 9 "$(call $((i % 3 + 1)) '/inbox/b?timeout=20s' | bodies)"
    [ "$i" != 2 ] || rm -r n2
    start "$i" "${options[@]}"
    await_ready 1 2 3
done
same "inbox and state have survived" "9 8" "$(call 2 /inbox/b | bodies) $(call 2 /participants/a/state | jq .state)"
same "so have the nodes' cursors in the atomic broadcasts" "read unread|unread" "$(call 2 /inbox/n2 | bodies)|$(call 3 /inbox/n3 | bodies)"

# Messages from links.
call 2 '/participants/%C3%A9?ttl=1h' -X PUT >/dev/null
call 2 '/participants/e%CC%81?ttl=1h' -X PUT >/dev/null
call 2 '/messages?delivery=reliable' --json '{"to":"\u00e9","body":"composed"}' >/dev/null
same "names that differ only in their Unicode form have separate inboxes" "composed|" \
    "$(call 2 '/inbox/%C3%A9?wait=5s' | bodies)|$(call 2 '/inbox/e%CC%81' | bodies)"
call 2 '/participants/away?ttl=1h' -X PUT >/dev/null
end KILL 2
call 1 '/messages/away?delivery=reliable&ttl=1s&channel=orders' -d lost >/dev/null
same "a message that does not reach the home leaves a gap" gap \
    "$(call 3 '/inbox/away?channel=pings&ack=auto&wait=20s&timeout=20s' | bodies)"
same "for each channel" gap "$(call 1 '/inbox/away?channel=orders&wait=20s' | bodies)"
same "but once" 0 "$(call 1 '/inbox/away?channel=pings' | jq '.items | length')"
start 2 "${options[@]}"
await_ready 1 2 3

# A node that is cut off shows no message that the others have consumed.
call 2 '/faults/partition?ttl=1m' --json '{"groups":[["n1"],["n2","n3"]]}' >/dev/null
is_consumed() { call 2 '/inbox/b?ack=auto' | json_holds '.depth == 0'; }
check "the majority consumes" within 30 is_consumed
same "the minority refuses to read" 503 "$(call 1 '/inbox/b?timeout=1s' | jq .status)"
check "and to take a step" json_holds '.status >= 503' <<<"$(call 1 '/participants/a/step?timeout=1s' --json '{"state":8}')"
