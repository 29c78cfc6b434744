#!/usr/bin/env bash
# A restore with authentication but no cluster key or peer certificates: the restored cluster has a new peer secret, yet a
# leftover sole voter from before the restore must recognise it and stop serving. Nothing else may stop that node.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"

up() { # up NODE [FLAG...]
    "$PARLEY_BIN" serve --name "n$1" --listen "127.0.0.1:$((PORT + $1 - 1))" --data-dir "$WORK/n$1" "${@:2}" \
        </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}
root() { curl -s -m 15 -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$@"; }
parley() { "$PARLEY_BIN" "${@:2}" --endpoints "$(url "$1")"; }
tolerates_one() { [ "$(root "$(url 1)/cluster" | jq .fault_tolerance)" = 1 ]; }
serves() { [ "$(root "$(url "$1")/kv/config")" = restored ]; }
is_out() { [ "$(root "$(url "$1")/kv/config?consistency=stale" | jq -r .code 2>/dev/null)" = out_of_service ]; }
finds() { root "$(url "$1")/doctor" | jq -e --arg code "$2" 'any(.findings[]?; .code == $code)' >/dev/null; }
enable_auth() {
    unset PARLEY_AUTH_TOKEN
    PARLEY_AUTH_TOKEN=$(parley 1 auth bootstrap)
    export PARLEY_AUTH_TOKEN
    parley 1 auth enable >/dev/null
    parley 1 put config restored >/dev/null
    within 15 parley 1 verify >/dev/null 2>&1
}
proof_of() { # proof_of TOKEN: what a cluster with the history 1-2-3 would send if the token were an administrator's
    printf '1-2-3,'
    printf 'parley restored history 1-2-3' | openssl dgst -sha256 -mac HMAC -r \
        -macopt "hexkey:$(printf %s "${1##*-}" | sha256sum | cut -c1-64)" | cut -c1-32
}
post_message() { # post_message PROOF BODY: prints the status
    status -H "Parley-Peer-Restore: $1" --data-binary "$2" "$(url 1)/peer/messages"
}

# An unrelated cluster with the same name and address.
up 1
wait_ready
check "a bootstrap without --cluster warns" within 5 grep -q 'warning .* starting a new cluster' "$WORK/n1.log"
enable_auth
unrelated_token=$PARLEY_AUTH_TOKEN
end TERM 1
mv "$WORK/n1" "$WORK/unrelated"

up 1
wait_ready
enable_auth
parley 1 backup "$WORK/first.parley" >/dev/null
same "a wrong proof is rejected before the body is read" 403 "$(post_message "$(proof_of other)" '{')"
same "an administrator's proof gets the body parsed" 400 "$(post_message "$(proof_of "$PARLEY_AUTH_TOKEN")" '{')"
python3 -B "$(dirname "$0")/envelope.py" "$(root "$(url 1)/cluster" | jq -r .id)" 2 1 1 >"$WORK/message"
same "but does not let a message in" 403 "$(post_message "$(proof_of "$PARLEY_AUTH_TOKEN")" "@$WORK/message")"
same "a proof is valid for one history only" 403 "$(post_message "$(proof_of "$PARLEY_AUTH_TOKEN" | sed s/1-2-3/4-5-6/)" '{')"
for route in findings faults; do
    same "and does not open /peer/$route" 403 \
        "$(status -X POST -H "Parley-Peer-Restore: $(proof_of "$PARLEY_AUTH_TOKEN")" "$(url 1)/peer/$route")"
done
end TERM 1
mv "$WORK/n1" "$WORK/leftover"
cp -a "$WORK/leftover" "$WORK/second-leftover"

"$PARLEY_BIN" restore "$WORK/first.parley" --name n1 --data-dir "$WORK/n1" >/dev/null
up 1 --join "$(url 2)"
wait_ready
up 2 --join "$(url 1)"
up 3 --join "$(url 1)"
check "two nodes join the restored cluster" within 40 tolerates_one
end TERM 1
mv "$WORK/n1" "$WORK/restored"

mv "$WORK/unrelated" "$WORK/n1"
up 1
check "an unrelated node rejects the restored cluster" within 20 grep -q "n1 .* status 403" "$WORK/n2.log" "$WORK/n3.log"
PARLEY_AUTH_TOKEN=$unrelated_token check "and keeps serving its own users" within 10 serves 1
check "and the doctor reports that" within 15 finds 2 wrong_node
end TERM 1
rm -rf "$WORK/n1"

mv "$WORK/leftover" "$WORK/n1"
up 1
check "the node from before the restore stops serving" within 20 is_out 1
check "and the others report it" within 15 finds 3 foreign_history
check "while they serve" within 10 serves 2
end TERM 1
rm -rf "$WORK/n1"
mv "$WORK/restored" "$WORK/n1"
up 1 --join "$(url 2)"
check "with the restored directory the node serves again" within 30 serves 1

end_all
rm -rf "$WORK"/n[123]
"$PARLEY_BIN" restore "$WORK/first.parley" --name n1 --data-dir "$WORK/n1" --cluster-name renamed >/dev/null
up 1 --cluster-name renamed --join "$(url 2)"
wait_ready
up 2 --join "$(url 1)"
up 3 --join "$(url 1)"
check "two nodes join a cluster that was restored under another name" within 40 tolerates_one
end TERM 1
rm -rf "$WORK/n1"
mv "$WORK/second-leftover" "$WORK/n1"
up 1
check "the node from before that restore stops serving, too" within 20 is_out 1
check "and its doctor says why" within 15 finds 1 foreign_history
check "and the restored cluster's doctor reports the node" within 15 finds 2 foreign_history
sleep 6
same "its own doctor reports no missing leader" 0 "$(root "$(url 1)/doctor" | jq '[.findings[] | select(.code == "no_leader")] | length')"
end TERM 1
rm -rf "$WORK/n1"
up 1 --cluster-name renamed --join "$(url 2)"
check "it rejoins as the advice says" within 30 serves 1

# The same without authentication.
end_all
rm -rf "$WORK"/n[123]
up 1
wait_ready
parley 1 put config restored >/dev/null
parley 1 backup "$WORK/open.parley" >/dev/null
end TERM 1
mv "$WORK/n1" "$WORK/open-leftover"
"$PARLEY_BIN" restore "$WORK/open.parley" --name n1 --data-dir "$WORK/n1" --cluster-name renamed >/dev/null
up 1 --cluster-name renamed --join "$(url 2)"
wait_ready
up 2 --join "$(url 1)"
up 3 --join "$(url 1)"
check "two nodes join a renamed cluster without authentication" within 40 tolerates_one
end TERM 1
rm -rf "$WORK/n1"
mv "$WORK/open-leftover" "$WORK/n1"
up 1
check "its leftover node stops serving" within 20 is_out 1
check "and the others report it" within 15 finds 3 foreign_history
