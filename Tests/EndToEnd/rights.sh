#!/usr/bin/env bash
# Every request of the interface's description by a user who has just the right that the description names.
# (auth.sh has them by nobody, and by somebody without rights.)
. "$(dirname "$0")/lib.sh"
DOCUMENT=$(cd "$(dirname "$0")/../.." && pwd)/openapi/openapi.json
NODES=1
json() { curl -s -m 20 "$@"; }
bearer() { echo "Authorization: Bearer $1"; }
start 1 --enable-faults
wait_ready
a=$(url 1)
can_begin() { root=$(json -X POST "$a/auth/bootstrap" | jq -er .token); }
check "there is an administrator" within 15 can_begin
R=(-H "$(bearer "$root")")
json "${R[@]}" -o /dev/null -X PUT "$a/auth?enabled=true"
declare -A token=()
while read -r right kind; do
    name=$right-$kind
    json "${R[@]}" -o /dev/null -X PUT "$a/auth/roles/$name" --json "{\"grants\":[{\"resource\":\"$kind\",\"actions\":[\"$right\"]}]}"
    json "${R[@]}" -o /dev/null -X PUT "$a/auth/users/$name" --json "{\"roles\":[\"$name\"]}"
    token["$right $kind"]=$(json "${R[@]}" -X POST "$a/auth/tokens" --json "{\"user\":\"$name\"}" | jq -r .token)
done < <(jq -r '[.paths[][] | objects | .["x-parley-right"] // empty | select(contains(" "))] | unique[]' "$DOCUMENT")

count=0 refused=
while IFS= read -r -d $'\x01' example; do
    eval "$example"
    request=(-s -g --path-as-is -m 1 -o "$WORK/answer" -w '%{http_code}' -H "$(bearer "${token[$right]}")")
    for field in "${headers[@]}"; do request+=(-H "$field"); done
    [ -z "${body+set}" ] || { printf %s "$body" >"$WORK/body"; request+=(--data-binary "@$WORK/body"); }
    if [ "$method" = HEAD ]; then request+=(-I); else request+=(-X "$method"); fi
    code=$(curl "${request[@]}" "$a$target") || true # some wait for what never comes
    case $code in
        401 | 403) refused+=" $id:$(jq -r '"\(.code // .title):\(.action)"' "$WORK/answer")" ;;
    esac
    count=$((count + 1))
done < <(jq -rj '.paths[][] | objects | .["x-parley-right"] as $right | select($right // "" | contains(" ")) | .operationId as $id
    | .["x-parley-examples"] // [] | .[0] // empty
    | @sh "method=\(.method) target=\(.target) id=\($id) right=\($right)",
    "\nheaders=(" + ((.headers // {}) | to_entries | map("\(.key): \(.value)" | @sh) | join(" ")) + ")",
    "\n" + (if has("body") then "body=" + (.body | @sh) else "unset body" end), "\u0001"' "$DOCUMENT")
# These three also read a key, add a task and send a message, which the description says.
# The next two name a sender, which needs its own permission.
# A restore or recovery also needs the administration of its namespace, and a join token that of the cluster.
same "$count requests with the right that each needs" \
    " incrementKey:permission_denied:read putSchedule:permission_denied:write stepParticipant:permission_denied:write\
 sendMessageTo:permission_denied:acquire broadcast:permission_denied:acquire\
 restoreNamespace:permission_denied:admin cancelRestore:permission_denied:admin\
 uploadBackup:permission_denied:admin recoverNamespace:permission_denied:admin\
 makeJoinToken:permission_denied:admin" "$refused"
check "that are all" [ "$count" -gt 130 ]
