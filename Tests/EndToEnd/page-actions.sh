#!/usr/bin/env bash
# The console's searches, filters and actions in a real browser, behind nginx with a path prefix.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/browser.sh
. "$(dirname "$0")/browser.sh"
# shellcheck source=Tests/EndToEnd/page-lib.sh
. "$(dirname "$0")/page-lib.sh"
mkdir "$WORK/backups" "$WORK/downloads"
start_all --backup-to "$WORK/backups"
wait_ready
PROXY=$(url 9)/parley
TOKEN=

# With a URI in proxy_pass, nginx decodes and normalizes paths, which is the harder case for keys.
cat >"$WORK/nginx.conf" <<EOF
daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off;
    $(printf '%s_temp_path temp; ' client_body proxy fastcgi uwsgi scgi)
    server {
        listen 127.0.0.1:$((PORT + 8));
        location /parley/ {
            proxy_pass $(url 1)/;
            proxy_http_version 1.1;
            proxy_set_header Host \$http_host;
            proxy_buffering off;
        }
    }
}
EOF
PATH=$PATH:/usr/sbin nginx -p "$WORK" -c nginx.conf -e "$WORK/nginx.log" &
PID[9]=$!
within 20 get -o /dev/null "$PROXY/readyz" 2>/dev/null

api() { get ${TOKEN:+--oauth2-bearer "$TOKEN"} -H 'Accept: application/json' -X "$1" "$(url 1)$2" "${@:3}"; }
send() { api "$@" >/dev/null; }
field() { api GET "$1" | jq -cr "$2"; }
view() { page go "$PROXY/ui/#$1"; page until "all('main')[0].dataset.view === '${1%%/*}' && text('h1')"; }

# The console is served by a follower, whose replica can lag behind an action.
send POST '/leader/transfer?to=n2&wait=10s'
page go "$PROXY/"
sees "the overview opens below the proxy's path" 'location.pathname === "/parley/ui/" && all("figure").length === 6'
end KILL 3
sees "a follower's overview shows that another follower is down" 'text(".tile.warn").includes("tolerance: 0") && text(".badge.bad") === "dead"'
start 3
wait_ready
sees "and that it is back" 'text(".tile.good").includes("tolerance: 1")'
view faults
sees "fault injection names the flag that it needs" 'text(".banner").includes("--enable-faults") && !all(".diagram .button").length'

say "keys"
send PUT /kv/b -d untouched
for key in a/../b .. x//y; do
    view keys
    fill '.new [name=name]' "$key"
    fill '.new textarea' one
    submit .new
    press Edit
    fill textarea two
    submit form
    page until 'text("#value") === "two"'
    same "$key is created and edited" "$key=two" "$(field "/kv?prefix=$key" '.items[] | "\(.key)=\(.value)"')"
    press Delete
    press Yes
    sees "$key is deleted" 'text("main").includes("does not exist")'
done
same "no other key has changed" b=untouched "$(field /kv '.items[] | "\(.key)=\(.value)"')"
view keys/b
press Delete
send PUT /kv/b -d newer
sees "a change of the key withdraws the confirmation" 'text("#value") === "newer" && !text("main").includes("Yes, delete")'
sees "a key shows who changed it" 'text("#changed-by").includes("PUT /kv/") && text("#changed-by").includes("Records before")'
sees "and calls a complete list nothing else" '!text("#changed-by").includes("Incomplete")'
seq 2500 | jq -c '{key: "filler/\(.)", value: ""}' | send POST /kv -H 'Content-Type: application/x-ndjson' --data-binary @-
send PUT /kv/service/Billing -d '{"id":12345678901234567890,"s":"<i>,\"{","e":[]}'
fill '[type=search]' billing
sees "search finds a substring beyond the first page" 'text(".tree a") === "service/Billing"'
page until 'click(".tree a")'
sees "JSON is indented without changing numbers or strings" 'text("#value") === "{\n  \"id\": 12345678901234567890,\n  \"s\": \"<i>,\\\"{\",\n  \"e\": []\n}"'
press "Show raw"
sees "the raw value is available" 'text("#value").startsWith("{\"id\":1")'

say "tasks, jobs, queues, topics and locks"
many 30 "$(url 1)/tasks" --json '{"kind":"thumb"}'
task=$(api POST /tasks --json '{"kind":"mail","max_attempts":1}' | jq -r .id)
send POST "/tasks/$task/fail?token=$(api POST '/tasks/claim?worker=w&kinds=mail' | jq .token)" -d '<i>no route</i>'
view tasks
sees "a failure comes first, with its reason" 'text("tbody tr:first-child").includes("<i>no route</i>") && text(".tile b") === "1\n0\n30\n0\n0\n0"'
press Next
sees "the next page has the rest" 'all("tbody tr").length === 6'
press Failed
sees "a count filters by state" "text('tbody th') === '$task'"
press Retry "$task"
confirm
same "a task is retried" ready "$(field "/tasks/$task" .state)"
press Failed
fill 'main select' mail change
sees "tasks are filtered by kind" "text('tbody th') === '$task' && text('.badge') === 'ready'"
press Cancel "$task"
confirm
same "a task is cancelled" cancelled "$(field "/tasks/$task" .state)"

job=$(api POST /jobs --json '{"split":{"range":[0,10],"size":5},"combine":"sum"}' | jq -r .id)
view work
press Cancel "$job"
confirm
same "a job is cancelled" cancelled "$(field "/jobs/$job" .state)"

send POST /queues/events -d 1
send PUT /queues/mail --json '{"max_attempts":1,"dead_letter":"undelivered"}'
printf '\xff\x00' | send POST /queues/mail --data-binary @-
send POST "/queues/mail/nack?receipt=$(api POST /queues/mail/receive | jq -r '.items[0].receipt')"
view queues
sees "queues with failures come first" 'all("tbody tr").map((row) => row.dataset.key).join() === "undelivered,mail,events"'
press Retry undelivered
submit
page until 'text("dialog").includes("moved: 1")'
dismiss
same "a binary dead letter moves back to its queue" "/wA= 0" "$(field /queues/mail/peek '.items[].body_b64') $(field /queues/undelivered '.ready + .in_flight')"
fill '[type=search]' vent
sees "queues are filtered by name" 'text("tbody th").trim() === "events"'
press Purge events
submit
sees "a purge needs the queue's name" 'text("dialog .problem").includes("does not match")'
fill '[name=confirm]' events
confirm
same "a queue is purged" 0 "$(field /queues/events .ready)"

send PUT /topics/orders --json '{"max_bytes":1024}'
send PUT /topics/orders/subscribers/slow
many 20 "$(url 1)/topics/orders" -d m
send PUT '/topics/orders/subscribers/current?start=next'
send POST /topics/scratch -d 1
view topics
press orders orders
sees "a subscriber with a gap comes first" '/^slow gap/.test(text(".more table:first-of-type tbody")) && all(".more .badge").length === 1'
press Publish orders
fill '[name=body]' '<i>é'
submit
page until 'text("dialog").includes("Published at offset")'
dismiss
same "a message is published" '<i>é' "$(field /topics/orders/subscribers/current/messages '.items[].body')"
sees "and raises the lag" 'all(".more tr").find((row) => row.textContent.startsWith("current")).cells[2].textContent === "1"'
press Delete scratch
fill '[name=confirm]' scratch
confirm
same "a topic is deleted" orders "$(field /topics '.items[].name')"

send PUT /services/api/a --json '{"address":"10.0.0.6","tags":["public"]}'
send PUT /services/web/a --json '{"address":"fd00::7","port":80}'
send PUT /services/web/b --json '{"address":"10.0.0.8","check":{"ttl_ms":3600000}}'
send POST '/services/web/b/fail?note=disk%20full'
view services
sees "failing services come first" 'all("tbody tr").map((row) => row.dataset.key).join() === "web,api"'
fill '[type=search]' publ
sees "services are filtered by tag" 'text("tbody th").trim() === "api"'
fill '[type=search]' ''
press Critical
sees "and by status" 'text("tbody th").trim() === "web"'
page until 'click("[data-key=web] a")'
sees "a failing instance comes first, with its check's output" '/disk full.*\[fd00::7\]:80/s.test(text(".instance"))'
press "Start maintenance" a
confirm
view services
sees "a service without a healthy instance is down" 'text("tbody th .badge") === "down"'
view services/web
press "End maintenance" a
confirm
press Deregister b
confirm
same "maintenance ends, and an instance is deregistered" '["a","passing"]' "$(field /services/web '[.instances[] | .id, .status]')"

fence=$(api POST '/locks/deploy/acquire?owner=alice&ttl=1h' | jq .token)
view coordination
press Break deploy
send POST "/locks/deploy/release?token=$fence"
send POST '/locks/deploy/acquire?owner=bob&ttl=1h'
submit
sees "a confirmation does not apply to a later holder" 'text("dialog .problem").includes("holder has changed")'
dismiss
same "the later holder keeps the lock" bob "$(field /locks/deploy .holder.owner)"
page until 'text("#list-locks-part").includes("bob")'
press Break deploy
confirm
checked() { status ${TOKEN:+--oauth2-bearer "$TOKEN"} "$(url 1)$1/check?token=$(field "$1" .holder.token)"; }
same "a lock is broken" 412 "$(checked /locks/deploy)"

view namespaces
press Create
fill '[name=name]' shop
confirm
sees "a namespace is created" '/^ready\W*available/.test(text("[data-key=shop] .badge"))'
send POST '/ns/shop/locks/stock/acquire?owner=carol&ttl=1h'
page go "$PROXY/ui/?ns=shop#coordination"
press Break stock
confirm
same "actions apply to the selected namespace" 412 "$(checked /ns/shop/locks/stock)"
view namespaces
press Delete shop
fill '[name=confirm]' shop
confirm
same "a namespace is deleted" '[]' "$(field /ns .items)"

say "access control"
TOKEN=$(api POST /auth/bootstrap | jq -r .token)
view users
sees "users need credentials even while authentication is disabled" 'text("#signin a").includes("Back")'
send PUT '/auth?enabled=true'
fill '[name=password]' wrong
submit '#signin'
sees "a wrong token is rejected" 'text("#signin .problem")'
fill '[name=password]' "$TOKEN"
submit '#signin'
sees "a token signs in" 'text(".who").includes("root")'
view roles
press Create
fill '[name=name]' viewer
fill textarea 'read everything'
submit
sees "a malformed grant is named" 'text("dialog .problem").includes("read everything")'
fill textarea 'allow read=*\ndeny read="kv:a b "'
confirm
press Edit viewer
confirm
same "a role survives an edit unchanged" '[["*",false],["kv:a b ",true]]' "$(field /auth/roles/viewer '.grants | map([.resource, .deny == true])')"
press Edit viewer
send PUT /auth/roles/viewer --json '{"grants":[{"resource":"*","actions":["read"]}]}'
submit
sees "an edit does not undo a concurrent change" 'text("dialog .problem").includes("changed meanwhile")'
dismiss
view users
press Create
fill '[name=name]' root
submit
sees "creating a user does not replace one" 'text("dialog .problem").includes("already in use")'
fill '[name=name]' zoe
fill '[name=password]' correct-horse
confirm
press Edit zoe
fill '[name=roles]' viewer
confirm
same "a user is created and edited" 200 "$(status -u zoe:correct-horse "$PROXY/kv/b")"
view tokens
press Create
fill '[name=user]' zoe
submit
page until 'text(".secret")'
page "do" 'text(".secret")'
secret=$(jq -r . <<<"$ANSWER")
dismiss
same "a new token works" zoe "$(TOKEN=$secret field /auth/whoami .user)"
press Revoke "$(TOKEN=$secret field /auth/whoami .token.id)"
confirm
same "a revoked token does not" 401 "$(status --oauth2-bearer "$secret" "$PROXY/kv/b")"
status -u zoe:correct-horse -X DELETE "$PROXY/kv/payroll" >/dev/null
view audit
fill 'main select' denied change
sees "the audit log shows denials, newest first" '/zoe.*payroll.*403/.test(text("tbody tr:first-child")) && !all(".badge.plain").length'

say "a namespace's owner"
send PUT /ns/team --json '{"nodes":["n1"]}'
send PUT /ns/team/kv/ours -d 1
send PUT /auth/roles/owner --json '{"grants":[{"resource":"team/*","actions":["admin"]}]}'
send PUT /auth/users/owner --json '{"roles":["owner"]}'
use_token() { page "do" "sessionStorage.setItem('parley-token', '$1') ?? true"; page go "$PROXY/ui/"; }
use_token "$(api POST /auth/tokens --json '{"user":"owner"}' | jq -r .token)"
sees "an owner starts in its namespace" 'text("main").includes("ours") && all("#namespace")[0].value === "team"'
page go "$PROXY/ui/?ns=team#namespaces"
sees "and sees its health, without actions" '/team.*available/.test(text("tbody")) && !text(".actions button")'
page go "$PROXY/ui/?ns=team#backups"
sees "and may back it up" 'text("main header button").includes("Back up") && !text(".problem")'
use_token "$TOKEN"
send DELETE '/ns/team?confirm=team'

say "backups and members"
page downloads "$WORK/downloads"
view backups
sees "scheduled backups are reported" 'text(".tile").includes("Interval60 min")'
press "Back up now"
confirm
is_backup_valid() { "$PARLEY_BIN" backup verify "$WORK"/downloads/*.parley &>/dev/null; }
check "a downloaded backup is valid" within 20 is_backup_valid
send POST '/leader/transfer?to=n2&wait=10s'
view members
press "Make leader" n1
confirm
sees "leadership is transferred" 'text("[data-key=n1] th").includes("leader")'
for step in Drain:draining Demote:learner Promote:voter; do
    press "${step%:*}" n3
    confirm
    sees "${step%:*} changes a member" "text('[data-key=n3]').includes('${step#*:}')"
done
press Remove n3
fill '[name=confirm]' n3
confirm
sees "a member is removed" 'all("tbody tr").length === 2'

page until 'click(".who button")'
fill '#signin [name=user]' zoe
same "signing out does not revoke a pasted token" root "$(field /auth/whoami .user)"
fill '[name=password]' correct-horse
submit '#signin'
page until 'text(".who").includes("zoe")'
for name in members tasks queues topics backups; do
    view "$name"
    sees "a reader has no actions in $name" 'text("tbody") && !text(".actions button, main header button")'
done
view overview
end KILL 2
sees "the overview shows a lost quorum" 'text(".tile.bad").includes("No quorum") && text(".findings").includes("n2")'
page console
same "only the expected requests failed" '[]' "$(jq -c 'map(select(test("^network.* (40[14] .*/parley/|412 .*/auth/users/root$)") | not))' <<<"$ANSWER")"
end KILL 1
sees "a dead node is noticed behind the proxy" 'text(".condition.lost")'
