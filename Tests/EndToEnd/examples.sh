#!/usr/bin/env bash
# Every example of the OpenAPI document, run with curl against a live cluster in the order of the document, each by
# a node of another role; and the document that is served is the one in the repository.
# SECURED=auth runs them with TLS and authentication, each as a user with the x-parley-right of its operation.
. "$(dirname "$0")/lib.sh"
SECURED=${SECURED:-}
[ -z "$SECURED" ] || . "$(dirname "$0")/secured.sh"
DOCUMENT=$(cd "$(dirname "$0")/../.." && pwd)/openapi/openapi.json

if [ -n "$SECURED" ]; then start_secured --enable-faults; else start_all --enable-faults; wait_ready; fi
[ "$SECURED" != auth ] || enable_authentication
check "the served document is the repository's" cmp -s "$DOCUMENT" <(get "$(url 1)/openapi.json")

# holds WANTED GOT: every member of WANTED has that value in GOT
holds() { jq -e --argjson got "$2" '. as $want | all(paths(scalars); . as $p | ($got | getpath($p)) == ($want | getpath($p)))' <<<"$1" >/dev/null 2>&1; }

# begins HEADER...: each header of the answer begins so
begins() {
    local header
    for header in "$@"; do tr -d '\r' <"$WORK/head" | awk -v h="$header" 'index($0, h) == 1 { found = 1 } END { exit !found }' || return 1; done
}

# Every example as assignments, ended by a byte that no text has: one jq for all of them.
examples() {
    jq -rj '.paths[][] | objects | .["x-parley-right"] as $right | .["x-parley-examples"] // [] | .[]
        | def fields: (. // {}) | "(" + (to_entries | map("\(.key): \(.value)" | @sh) | join(" ")) + ")";
        @sh "right=\($right) method=\(.method) target=\(.target) summary=\(.summary // "") codes=\(.status | map(tostring) | join(" "))",
        "\nheaders=" + (.headers | fields), "\nanswer_headers=" + (.answer_headers | fields),
        "\nanswer=" + (if has("answer") then .answer | tojson else "" end | @sh),
        "\n" + (if has("body") then "body=" + (.body | @sh) else "unset body" end), "\u0001"' "$DOCUMENT"
}
# The operation's permission, and those that depend on what the example asks for.
granted=
permit() {
    local grants=()
    [[ $right != *' '* ]] || grants=("${right/ /=}")
    case "$method $target" in
        'POST /txn'*) grants+=(read,write=kv) ;;
        [PD]*' /kv'*) grants+=(read=kv) ;;
        'PUT /schedules/'*) grants+=(write=tasks) ;;
        *' /requests/'*) grants+=(read,write=requests) ;;
        *' /ns/'*/restore* | *' /ns/'*/recover*) grants+=("admin=$(cut -d/ -f3 <<<"$target")/cluster") ;;
        'POST /participants/'*/step) grants+=(write=participants) ;;
    esac
    local request="$target ${headers[*]} ${body:-}"
    [[ ! $request =~ [?\&\"]lease[=\"] ]] || grants+=(acquire=leases)
    [[ ! $target =~ ^/(messages|broadcast).*[?\&]from=([^\&]+) ]] || grants+=("acquire=participants:${BASH_REMATCH[2]}")
    [[ ! $request =~ [Ff]ence|\"lock\" ]] || grants+=(read=locks read=elections)
    [ "x${grants[*]}" != "$granted" ] || return 0
    granted=x${grants[*]}
    grant reader "${grants[@]}"
    act_as reader
}
count=0
run_example() { # run_example NODE: the one whose parts are set
    local name="$method $target on n$1 ($summary)" code arguments=() field got
    if [ "$SECURED" = auth ]; then
        # These show the responses of a cluster without users.
        [[ $target != /auth* && $target != /audit* ]] || return 0
        permit
    fi
    for field in "${headers[@]}"; do arguments+=(-H "$field"); done
    if [ -n "${body+set}" ]; then
        printf %s "$body" >"$WORK/body"
        arguments+=(--data-binary "@$WORK/body")
    fi
    if [ "$method" = HEAD ]; then arguments+=(-I); else arguments+=(-X "$method"); fi
    code=$(curl -s -g --location-trusted --path-as-is -m 20 -D "$WORK/head" -o "$WORK/answer" -w '%{http_code}' "${arguments[@]}" "$(url "$1")$target")
    got=$(tr -d '\0' <"$WORK/answer")
    if [[ " $codes " != *" $code "* ]]; then
        bad "$name: status $code, wanted $codes: ${got:0:300}"
    elif [ -n "$answer" ] && ! holds "$answer" "$got"; then
        bad "$name: the answer lacks $answer: ${got:0:300}"
    elif ! begins "${answer_headers[@]}"; then
        bad "$name: the answer lacks ${answer_headers[*]}: $(cat "$WORK/head")"
    else
        count=$((count + 1))
    fi
}
# On a node other than the leader first, then everywhere; what may only happen once has its own statuses.
[ "$SECURED" != auth ] || act_as root
l=$(leader)
node=$((l % 3 + 1))
examples >"$WORK/examples"
while IFS= read -r -d $'\x01' example; do eval "$example"; run_example "$node"; done <"$WORK/examples"
check "$count examples on follower n$node" [ "$count" -ge 100 ]
