#!/usr/bin/env bash
# Who changed what, and who was refused: told by the node that was asked, in memory and in a file, without values or secrets.
. "$(dirname "$0")/lib.sh"
NODES="1 2"
FILE=$WORK/logs/audit.jsonl
mkdir "$WORK/logs"
a=$(url 1)
json() { curl -s -m 10 "$@"; }

head -c 16 /dev/urandom | od -An -tx1 | tr -d ' \n' >"$WORK/key"
start 1 --cluster-key-file "$WORK/key" --audit-log "$FILE" --audit-log-size 1MiB
start 2 --cluster-key-file "$WORK/key"
wait_ready
has_users() { [ "$(get "$a/cluster" | jq .level)" -ge 2 ]; }
within 10 has_users
root=$(json -X POST "$a/auth/bootstrap" | jq -r .token)
R=(-H "Authorization: Bearer $root")
json "${R[@]}" -X PUT "$a/auth/users/zoe" --json '{"password":"sesame open","roles":[]}' >/dev/null
json "${R[@]}" -X PUT "$a/auth?enabled=true" >/dev/null

# last NAME FILTER WANTED: the newest record, as the filter tells it
last() { same "$1" "$3" "$(json "${R[@]}" "$a/audit?here&max=1" | jq -c ".items[0]|$2")"; }

id=$(json -i "${R[@]}" -X PUT "$a/kv/app%2Fd%0Ab" -d 'hidden value' | tr -d '\r' | sed -n 's/^Parley-Request-Id: //p')
last "a write is told with who, from where, what and how it ended" \
    '[.user, .address, .method, .route, .name, .status, .request_id]' "[\"root\",\"127.0.0.1\",\"PUT\",\"/kv/{key...}\",\"app/d\\nb\",201,\"$id\"]"
json "${R[@]}" "$a/kv/app" >/dev/null
last "a read is not" .method '"PUT"'
json "${R[@]}" "$a/txn" --json '{"then":[{"put":{"key":"x","value":"hidden value"}},{"delete":{"key":"y"}},{"get":{"key":"z"}}]}' >/dev/null
last "a transaction with what it changes" '[.route, .items]' '["/txn",["x","y"]]'
json "${R[@]}" -X DELETE "$a/kv?prefix=tmp/" >/dev/null
last "a range with its bounds" '[.route, .parameters]' '["/kv",{"prefix":"tmp/"}]'
json "$a/kv/secret" >/dev/null
last "who says nothing is refused" '[.user, .name, .status, .problem]' '[null,"secret",401,"unauthenticated"]'
json -u 'zoe:wrong guess' "$a/kv/secret" >/dev/null
last "a wrong password names the user" '[.user, .status]' '["zoe",401]'
json -u 'sesame open:zoe' "$a/kv/secret" >/dev/null
last "but not what was typed instead" .user null
json -u 'zoe:sesame open' -X PUT "$a/kv/other" -d 'hidden value' >/dev/null
last "who may not write is refused" '[.user, .method, .status, .problem]' '["zoe","PUT",403,"permission_denied"]'
json -u 'zoe:sesame open' -H 'Accept: text/event-stream' "$a/watch" >/dev/null
last "nor watch, as a browser" '[.user, .route, .status]' '["zoe","/watch",403]'
same "who is no node" 403 "$(status -X POST "$a/peer/messages" -d x)"
last "is refused before he has sent much" '[.address, .route, .name, .problem]' '["127.0.0.1",null,"/peer/messages","unproven_peer"]'
same "nobody without the right reads it" 403 "$(status -u 'zoe:sesame open' "$a/audit")"
same "the other node has a record of its own" 0 "$(get "${R[@]}" "$(url 2)/audit?here" | jq '.items | arrays | length')"

# Many refusals leave the changes in place.
curl -s -o /dev/null "$a/kv/[1-5500]"
kept() { json "${R[@]}" "$a/audit?wait=0s" | jq -sr "[.[]|$1]|length"; }
counted() { [ "$(json "${R[@]}" "$a/audit?wait=0s" | jq -s '[.[]|select(.name|tostring|test("^[0-9]+$"))|1+(.more//0)]|add')" = 5500 ]; }
check "many refusals to one address are counted in few records" within 5 counted
check "which are few" [ "$(kept 'select(.problem)')" -lt 500 ]
same "and push no change out" 1 "$(kept 'select(.route=="/auth/bootstrap")')"

# Followed, by the command line too.
after=$(json "${R[@]}" "$a/audit?here&max=1" | jq -r '.items[0].id')
json "${R[@]}" -N "$a/audit?after=$after&max=1&wait=5s&user=root" >"$WORK/followed" & following=$!
sleep 0.3
json "${R[@]}" -X PUT "$a/kv/new" -d 1 >/dev/null
wait "$following"
same "what comes is told at once" '"new"' "$(jq -c .name "$WORK/followed")"
export PARLEY_AUTH_TOKEN=$root
check "the command line shows a table" eval '"$PARLEY_BIN" audit --table --user root --max 3 --endpoints "$a" | grep "PUT .*/kv/{key...} *new" >/dev/null'
same "another node says who changed a key" root "$("$PARLEY_BIN" audit --key new --json --endpoints "$(url 2)" | jq -r '.items[].user')"
warnings() { { "$PARLEY_BIN" audit --key new --json --endpoints "$a" >/dev/null; } 2>&1; }
no_output "without a warning" warnings
json "${R[@]}" "$a/kv" -H 'Content-Type: application/x-ndjson' -d '{"key":"new","value":"1"}' >/dev/null
no_output "also after an import" warnings
json "${R[@]}" -X PUT "$(url 2)/kv/new" -d 2 >/dev/null
end TERM 2
start 2 --cluster-key-file "$WORK/key"
wait_ready
check "but with one once a restart has lost the last change" \
    says "no record has the key's last change" warnings
"$PARLEY_BIN" audit --follow --key followed --endpoints "$a" >"$WORK/lines" & following=$!
for i in 2 1; do
    json "${R[@]}" -X PUT "$(url "$i")/kv/followed" -d 1 >/dev/null
    check "the command follows the records of n$i" within 10 grep -q " n$i root .* followed" "$WORK/lines"
done
kill "$following"
same "each of them once" 2 "$(wc -l <"$WORK/lines")"

# The file.
check "the file has it all" grep -q '"name":"new"' "$FILE"
same "and nobody else can read it" 600 "$(stat -c %a "$FILE")"
check "every line is JSON" json_holds . "$FILE"
many 270 "$a/kv/$(printf %04000d 0)" "${R[@]}" -X PUT -d 1
full() { [ -s "$FILE.1" ] && [ "$(stat -c %s "$FILE.1")" -le 1048576 ]; }
check "it begins anew when it is full" within 5 full
# Records that are still queued would also be counted as lost.
json "${R[@]}" -X PUT "$a/kv/flushed" -d 1 >/dev/null
within 5 grep -q '"flushed"' "$FILE"
mv "$WORK/logs" "$WORK/away"
for i in 1 2 3; do json "${R[@]}" -X PUT "$a/kv/unseen$i" -d 1 >/dev/null; done
lost() { [ "$(json "$a/metrics" | sed -n 's/^parley_audit_lost_total //p')" -ge 3 ]; }
check "what can't be written is counted, and holds up nobody" within 5 lost
is_diagnosed() { json "${R[@]}" "$a/doctor" | json_holds '.findings[] | select(.code == "audit_records_lost")'; }
check "the doctor reports it" within 5 is_diagnosed
mkdir "$WORK/logs"
json "${R[@]}" -X PUT "$a/kv/seen" -d 1 >/dev/null
told() { [ "$(head -1 "$FILE" 2>/dev/null | jq .lost)" = 3 ] && grep -q '"seen"' "$FILE"; }
check "and the file tells of it" within 5 told
check "the log says why" within 5 grep -q "cannot write the audit log .*No such file" "$WORK/n1.log"
secrets="hidden value|sesame open|wrong guess|${root##*-}"
check "no value and no secret is in any file" no_match -rE "$secrets" "$WORK/logs" "$WORK/away" "$WORK/followed" "$WORK"/n?.log
check "nor in a response" omits "$secrets" get "${R[@]}" "$a/audit?wait=0s"

end TERM 1
same "the last lines are there when the node has stopped" '"seen"' "$(tail -1 "$FILE" | jq -c .name)"
"$PARLEY_BIN" serve --name x --data-dir "$WORK/x" --listen "127.0.0.1:$((PORT + 9))" --audit-log "$WORK" 2>"$WORK/said" && STATUS=0 || STATUS=$?
same "a folder is no file" 2 "$STATUS"
check "and the answer says so" grep -q -- "--audit-log $WORK" "$WORK/said"
