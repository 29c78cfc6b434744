#!/usr/bin/env bash
# The console's pages for single tasks, schedules and services, its cluster charts, and users' data in it.
# SCREENSHOTS=DIR saves each of these pages as a phone and a desktop show it.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/browser.sh
. "$(dirname "$0")/browser.sh"
# shellcheck source=Tests/EndToEnd/page-lib.sh
. "$(dirname "$0")/page-lib.sh"
# shellcheck disable=SC2119 # no flags
start_all
wait_ready
P=$(url 1)
UI=$P/ui/
TOKEN=
mkdir "$WORK/downloads"
page downloads "$WORK/downloads"
page zone Asia/Kolkata
page size 1280

api() { get ${TOKEN:+--oauth2-bearer "$TOKEN"} -H 'Accept: application/json' -X "$1" "$P$2" "${@:3}"; }
send() { api "$@" >/dev/null; }
field() { api GET "$1" | jq -cr "$2"; }
holds() { [ "$(field "$1" "$2")" = true ]; }
view() { page go "$UI#$1"; page until "all('main')[0].dataset.view === '${1%%/*}' && text('h1')"; }
# attempt KIND complete|fail [CURL ARGUMENT...]
attempt() {
    send POST "$(api POST "/tasks/claim?worker=billing-worker-7d9f8b6c5d-x2x4q&kinds=$1&wait=9s" |
        jq -r --arg verb "$2" '"/tasks/\(.id)/\($verb)?token=\(.token)"')" "${@:3}"
}
fits() {
    local width
    for width in 360 1280; do
        page size $width
        sees "$1 fits in $width pixels" "document.documentElement.scrollWidth <= $width && all('.scroll').every((table) => table.scrollWidth <= table.clientWidth)"
        [ -z "${SCREENSHOTS:-}" ] || page screenshot "$SCREENSHOTS/$1-$width.png"
    done
}

say "tasks"
kind=billing.invoices.render-monthly-statement
payload='{"id":12345678901234567890,"2":1.10,"1":1e-400,"payload":"<img/src=x>\",}"}'
shows_payload="text('[data-key=payload]').replace(/\\s/g, '') === $(jq -R . <<<"$payload")"
task=$(api POST /tasks --json "{\"kind\":\"$kind\",\"max_attempts\":2,\"payload\":$payload}" | jq -r .id)
attempt $kind fail -d first
attempt $kind fail --data-binary "Traceback (most recent call last):
$(printf '  File "/srv/billing/invoices/render.py", line %s, in render\n' 1 2 3 4)
KeyError: <b>vat_id</b>"
view tasks
sees "the list shows a traceback's cause" 'text(".failure").endsWith("KeyError: <b>vat_id</b>")'
fits tasks
fill '[name=task]' " ${task#t-} "
submit '[role=search]'
sees "a task is found by its ID" "location.hash === '#tasks/$task' && document.title.startsWith('Task $task')"
sees "its payload is unchanged" "$shows_payload"
sees "its attempts are listed with their workers" 'all("tbody tr").filter((row) => /^claimed.*x2x4q/.test(row.textContent)).length === 2'
sees "times have their zone" '/Created[-\d :]+ UTC\+5:30/.test(text("dl"))'
fits task
press Retry
confirm
seq 9000 >"$WORK/result"
attempt $kind complete --data-binary "@$WORK/result"
sees "the page follows the task, and shows a long result whole" "text('[data-key=result]').length === $(wc -c <"$WORK/result")"
press "Download result"
check "a downloaded result has the same bytes" within 10 cmp -s "$WORK/result" "$WORK/downloads/result"
view tasks/t-999999
sees "an unknown task is reported" 'text("main .problem").includes("no task t-999999") && !text("dl")'
view tasks/100%
sees "and so is a malformed ID" 'text("main").includes("not a task ID")'

for name in mail mail mail thumb; do
    send POST /tasks --json "{\"kind\":\"$name\",\"max_attempts\":1}"
    attempt $name fail
done
view tasks
fill 'main select' mail change
page until 'all("tbody tr").length === 3'
press "Retry all"
fill 'dialog select' 12 change
submit
sees "failed tasks are retried together" 'text("dialog").includes("retried: 3.")'
dismiss
same "but only those of the chosen kind" thumb "$(field '/tasks?state=failed' '.items[].kind')"
parent=$(api POST /tasks --json '{"kind":"parent","max_attempts":1}' | jq -r .id)
many 1100 "$P/tasks" --json "{\"kind\":\"child\",\"after\":[\"$parent\"]}"
attempt parent fail
fill 'main select' '' change
page until 'text(".tile.bad b") === "1,102"'
press "Retry all"
submit
sees "a retry covers all pages" 'text("dialog").includes("retried: 1,102.")'
dismiss

say "schedules"
schedule=billing-monthly-statements-eu-central-1
send PUT /schedules/$schedule --json "{\"cron\":\"30 4 1 7 *\",\"time_zone\":\"Europe/Berlin\",\"task\":{\"kind\":\"child\",\"payload\":$payload}}"
view schedules
sees "the next run is in the schedule's zone and the browser's" '/04:30:00 Europe\/Berlin.*08:00:00 UTC\+5:30/.test(text("tbody"))'
fits schedules
page until 'click("tbody th a")'
sees "a schedule has a page" "location.hash === '#schedules/$schedule' && $shows_payload"
for step in Pause:true Resume:false; do
    press "${step%:*}"
    confirm
    same "${step%:*} changes a schedule" "${step#*:}" "$(field /schedules/$schedule '.paused == true')"
done
press Trigger
submit
sees "a triggered task is the newest run" 'all("tbody a").length === 20 && all("tbody a")[0].text === text("dialog a")'
dismiss
fits schedule

say "services"
service=checkout-payments-gateway-eu-central
for n in 1 2 3; do
    send PUT "/services/$service/_nomad-task-5f3c9a1e-77b2-4c0d-9e41-0a6b2d8c7f1$n-gateway-http" --json "$(jq -n --arg n $n '{
        address: "10.128.214.10\($n)", port: 8080, meta: {version: "2.14.\($n)"}, check: {ttl_ms: 3600000},
        tags: ["traefik.enable=true", "traefik.http.routers.checkout-payments." + (
            "rule=Host(`payments.eu-central.example.com`)&&PathPrefix(`/api/v2`)", "entrypoints=websecure", "tls.certresolver=letsencrypt")]}')"
done
view services
fits services
page until 'click("tbody th a")'
sees "a service has a page" "location.hash === '#services/$service' && all('.instance').length === 3"
page size 360
sees "an address stays on one line on a phone" 'all(".endpoint").every((address) => address.offsetHeight < 25)'
fits service
fill '[type=search]' VERSION=2.14.2
sees "instances are searched" 'text(".endpoint") === "10.128.214.102:8080"'
press "Show 2 more"
sees "all tags are available" 'all(".tags code").length === 5'

say "charts"
check "task writes have a latency, on the node that received them" within 20 holds /metrics/cluster \
    '[.nodes[].history.series.write_p50_seconds | any] == [true, false, false]'
write_line='all("figure")[1].querySelector(".line").getAttribute("d")'
page go "$(url 2)/ui/#metrics"
sees "another node's console charts them" "$write_line.length > 0"
fits metrics
fill '[aria-label=Node]' n3 change
sees "a node can be chosen" "text('h2') === 'n3' && $write_line === ''"
page "do" 'import("./samples.js").then(({ combine, lastMinutes }) => lastMinutes(combine([1, 2].map((n) => ({ interval_ms: 1e4, times_ms: [0, 1e6, 1e6 + 1e4].map((time) => time + n * 3000), series: { cpu_cores: [9, n, n], write_p99_seconds: [9, n, null] } }))), 5).series)'
same "a period's rates are added, and its latencies are not" '{"cpu_cores":[3,3],"write_p99_seconds":[2,null]}' "$(jq -c . <<<"$ANSWER")"

say "keys, barriers, messages and the audit log"
for key in b c a; do send PUT /kv/app/$key --json '{}'; done
view keys
sees "recent changes are newest first, below the form" 'text(".new ~ section li a") === "app/a\napp/c\napp/b"'
view keys/app/a
press Edit
fill textarea '{"a":'
submit form
sees "invalid JSON causes a warning" 'text("form .problem").includes("not valid JSON")'
same "and is not saved" '{}' "$(get "$P/kv/app/a")"
press "Save anyway"
sees "unless the user insists" 'text("#value") === "{\"a\":"'
send POST '/barriers/start/arrive?member=w1&parties=3'
view coordination
sees "an incomplete barrier is waiting" 'text("#list-barriers-part [data-label=State]") === "waiting"'
send PUT '/participants/ann?ttl=1h'
send PUT /participants/ann/state --json "$payload"
view messages
sees "a participant's state is unchanged" 'text("main").includes("12345678901234567890")'
# A move loses the messages that the former home has in memory.
send POST '/messages/ann?delivery=reliable' -d lost
is_redirected() { [ "$(status "$(url 2)/inbox/ann")" = 307 ]; }
within 10 is_redirected
P=$(url 2) send PUT '/participants/ann?ttl=1h&move'
within 10 holds /inbox/ann 'any(.items[]; .gap)'
press Send ann
fill '[name=body]' '<i>é'
submit
page until 'text("dialog").includes("Sent as")'
dismiss
press Inbox ann
submit
sees "an inbox shows its gap and the sent message" 'text("dialog .badge") === "gap" && text("dialog").includes("<i>é")'
dismiss
same "and keeps both" 2 "$(field /inbox/ann '.items | length')"
press Delete ann
fill '[name=confirm]' ann
confirm
same "a participant is deleted" 0 "$(field /participants '.items | length')"
send POST /queues/reports --data-binary "@$WORK/result"
view queues
press reports
press "Download body"
check "a long message can be downloaded" within 10 cmp -s "$WORK/result" "$WORK/downloads/body"
send DELETE '/kv?prefix=app/'
view audit
sees "a deleted prefix is in the audit log" 'text("[data-label=Resource]").includes("prefix=app/")'

say "namespaces and permissions"
send PUT /ns/shop --json '{"nodes":["n2"]}'
send PUT /ns/orders --json '{"shards":2,"depth":1}'
within 30 holds /ns 'all(.items[]; .state == "ready")'
page go "$UI?ns=shop#tasks/$(api POST /ns/shop/tasks --json '{"kind":"restock"}' | jq -r .id)"
sees "a task's URL works in a relayed namespace" 'text("dl").includes("restock") && text("tbody th") === "added"'
page go "$UI?ns=orders.1#tasks/$task"
sees "a shard says that it has no tasks" 'text("main .problem").includes("without shards")'
end KILL 3
view metrics
sees "the charts name a node that is down" 'text(".banner").includes("omit n3") && all("figure").length === 9'

TOKEN=$(api POST /auth/bootstrap | jq -r .token)
send PUT /auth/roles/billing --json "{\"grants\":[{\"resource\":\"tasks:$kind\",\"actions\":[\"read\"]}]}"
send PUT /auth/users/zoe --json '{"roles":["billing"]}'
reader=$(api POST /auth/tokens --json '{"user":"zoe"}' | jq -r .token)
send PUT '/auth?enabled=true'
same "the cluster's metrics need a permission" "403 200" \
    "$(status --oauth2-bearer "$reader" "$P/metrics/cluster") $(status --oauth2-bearer "$TOKEN" "$P/metrics/cluster")"
page go "$UI#tasks/$task"
fill '[name=password]' "$reader"
submit '#signin'
sees "a task's URL survives the sign-in of a user who may read only its kind" 'text("[data-key=result]") && text("main").includes("need watch permission")'
view metrics
sees "that user's charts are of this node" 'text("h2") === "This node" && all("figure").length === 9'
page console
same "only the expected requests failed" '[]' "$(jq -c 'map(select(test("^network.*( 401 |t-999999|/ns/orders)") | not))' <<<"$ANSWER")"
