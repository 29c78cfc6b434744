#!/usr/bin/env bash
# A cluster that is secured by one secret: its start, its administrator, bad settings, and nodes that join or lose a disk.
. "$(dirname "$0")/lib.sh"
. "$(dirname "$0")/secret-lib.sh"
cd "$WORK"
"$PARLEY_BIN" secret | publish secret
"$PARLEY_BIN" secret >other
"$PARLEY_BIN" ca --secret-file secret >ca.crt
export CURL_CA_BUNDLE=$WORK/ca.crt
run() { # run NODE FLAG...: with the shortest options
    "$PARLEY_BIN" serve --name "n$1" --data-dir "n$1" "${@:2}" </dev/null >>"n$1.log" 2>&1 &
    PID[$1]=$!
}
members=n1=$(address 1),n2=$(address 2),n3=$(address 3)
refuses() { says "$1" timeout 20 "$PARLEY_BIN" serve --name n1 --data-dir refused "${@:2}"; }

head -c 60 secret >short
check "a truncated secret stops the start" refuses 'short: it is truncated' --secret-file short
check "so does an empty one" refuses 'it is empty' --secret-file /dev/null
check "so does an http URL" refuses 'serves only HTTPS' --secret-file secret --cluster "n1=http://$(address 1)"

echo correct-horse >password
run 5 --root-password-file password --listen "$(address 5)" --join "$(address 6)"
refuses_stranger() { [ "$(status "http://$(address 5)/peer/cluster")" = 403 ]; }
check "a node with only a root password, and without data, refuses a stranger" within 20 refuses_stranger
end KILL 5
run 5 --root-password-file password --listen "$(address 5)"
call_as_leader() {
    for _ in 1 2 3 4 5; do
        status -X POST -H "Parley-Peer-Url: http://$(address 6)" "http://$(address 5)/peer/messages" >/dev/null
        sleep 0.05
    done
    grep -q "can't verify" n5.log
}
check "if it is called as a member, it neither follows nor starts a new cluster" within 20 call_as_leader
end KILL 5

run 1 --secret-file secret --cluster "$members" --allow-host parley.example --listen-etcd "$(address 7)"
check "a node without data listens" within 20 get -o /dev/null "$(url 1)/livez" 2>/dev/null
for path in cluster secret messages; do
    same "and refuses a stranger at /peer/$path" 403 "$(status "$(url 1)/peer/$path")"
done
run 2 --secret-file secret --cluster "$members"
run 3 --secret-file secret --cluster "$members"
await_ready 1 2 3
same "an anonymous client is refused" 401 "$(status "$(url 1)/kv/a")"
same "nobody can create the first user" 409 "$(status -X POST "$(url 1)/auth/bootstrap")"
check "plain HTTP is refused" says 'use https://' curl -s "http://$(address 1)/kv/a"
check "the certificate covers --allow-host" \
    get -o /dev/null --resolve "parley.example:$PORT:127.0.0.1" "https://parley.example:$PORT/livez"
log_in secret
check "the secret logs in as root" says '"user": ?"root"' "$PARLEY_BIN" auth show --json
end TERM 3
run 3 --secret-file other --cluster "$members"
check "the doctor names a wrong secret" within 10 says 'another cluster secret' "$PARLEY_BIN" doctor
check "and so does that node's log" within 10 grep -q 'another cluster secret' n3.log
publish other <secret
check "the right secret admits it without a restart" await_ready 3
check "the doctor finds no fault with short-lived certificates" has_findings 'certificate|secret' 0
check "authentication stays enabled" says 'keeps authentication' "$PARLEY_BIN" auth disable
check "also for etcd's clients" says 'keeps authentication' \
    curl -s -H "Authorization: $("$PARLEY_BIN" token create --user root)" -d '{}' "$(url 7)/v3/auth/disable"
"$PARLEY_BIN" user set dan --password <password >/dev/null
"$PARLEY_BIN" user suspend dan >/dev/null
check "a suspended user's password is refused with the cause" says 'the user was suspended' "$PARLEY_BIN" login dan <password

check "the secret's login gets no token that would outlast it" says 'would outlast' \
    curl -s -X POST --cert "$(find config -name login.pem)" "$(url 1)/auth/login"

publish other <short
check "a damaged file is reported" within 10 has_findings certificate_invalid 1
publish other <secret
check "until it is corrected" within 10 has_findings certificate_invalid 0

"$PARLEY_BIN" put kept yes >/dev/null
run 4 --secret-file secret --advertise "$(address 4)" --join "$(address 1)"
check "a node joins with only the secret" await_ready 4
end KILL 2
rm -r n2
run 2 --secret-file secret --cluster "$members"
check "a node that lost its disk returns" await_ready 2
same "with the data" yes "$("$PARLEY_BIN" get kept --context secret --endpoints "$(url 2)")"
check "no data directory or log has the secret or a key" \
    no_match -rlE "$(cut -d- -f4 secret)|PRIVATE KEY" n1 n2 n4 n1.log n2.log n4.log
