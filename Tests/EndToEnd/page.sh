#!/usr/bin/env bash
# The page at /ui/ in a real browser: that each view has its data and complains of nothing, that an election is seen as
# it happens, what becomes of an edit that came too late, and that the page goes on when its node is back.
. "$(dirname "$0")/lib.sh"
. "$(dirname "$0")/browser.sh"
start_all --enable-faults
wait_ready
P=$(url 1)

# sees NAME EXPRESSION: it becomes true on the page
sees() { check "$1" page until "$2"; }
# quiet NAME [JQ]: nothing was complained of since, but for what is to be expected
quiet() { page console; same "$1" "[]" "$(jq -c "map(select(${2:-true}))" <<<"$ANSWER")"; }
view() { page go "$P/ui/#$1"; }
make() { curl -fsS -m 10 -o /dev/null "$@"; }

# One of everything, with text that would do something if it was taken for HTML.
evil='<script>document.title="owned"</script><img src=x onerror=alert(1)>'
make -X PUT "$P/kv/config/db" -d host=db1
make -X PUT "$P/kv/config/db" -d host=db2
make -X PUT "$P/kv/config/evil" --data-binary "$evil"
make -X POST "$P/leases?ttl=1h&id=web1"
make -X POST "$P/locks/deploy/acquire?owner=alice&ttl=1h"
curl -s -m 100 -X POST "$P/locks/deploy/acquire?owner=bob&ttl=1h&wait=90s" >/dev/null &
make -X POST "$P/elections/scheduler/campaign?candidate=w1&ttl=1h"
make -X PUT "$P/semaphores/gpu?permits=3"
make -X POST "$P/barriers/start/arrive?member=w1&parties=3"
make "$P/queues/mail" --data-binary "$evil"
make -X PUT "$P/topics/news/subscribers/%3Cb%3Ereader"
make "$P/topics/news" --data-binary "$evil"
make "$P/tasks" --json '{"kind":"thumb","payload":"<b>bold</b>"}'
make "$P/jobs" --json '{"split":{"range":[0,1000],"size":250},"combine":"sum"}'
make -X PUT "$P/schedules/nightly" --json '{"cron":"0 3 * * *","task":{"kind":"backup"}}'
make -X PUT "$P/groups/shards?partitions=8"
make -X PUT "$P/workers/w7?ttl=1h"
make -X PUT "$P/participants/ann?ttl=1h"
make -X PUT "$P/participants/ben?ttl=1h"
make "$P/messages/ben?from=ann" --data-binary "$evil"
make -X PUT "$P/services/web/a" --json "$(jq -n --arg tag "$evil" '{address: "10.0.0.7", port: 80, tags: [$tag]}')"
make "$P/events/deploy" -d v42

page go "$P/"
sees "browsers are led to the overview" 'location.pathname === "/ui/" && /Leadern\dterm \d/.test(text(".tile"))'
sees "the nodes are there, with their addresses" "all('main tbody tr').length === 3 && text('tbody').includes('127.0.0.1:$PORT')"
sees "it weighs less than 200 kB" 'performance.getEntriesByType("resource").reduce((sum, file) => sum + file.transferSize, 0) < 200000'
sees "each node reports its term and revision" 'all("[data-label=Term]").filter((cell) => cell.textContent > 0 && cell.nextSibling.textContent > 1).length === 3'
sees "without namespaces there is no selector and no placement tab" '!document.querySelector("#namespace") && !text("#views").includes("Placement")'
view load
sees "the load view names the client" 'text("main").includes("127.0.0.1")'
view cluster
sees "the topology has no fault controls" 'all(".diagram .node").length === 3 && !document.querySelector(".diagram .button")'
sees "and the links, with their round trips" 'all(".diagram .link").length === 3 && text(".diagram .label").includes("ms")'
sees "the history has begun" 'all(".steps li").length > 0'

view keys
sees "keys are a tree" 'text(".tree").includes("config/") && text("#changes ~ ul").includes("config/db")'
view keys/config/evil
sees "what users wrote stays text" 'text("#value").includes("<script>") && !document.querySelector("main img, main script")'
view keys/config/db
sees "a key has its value and its history" 'text("#value") === "host=db2" && all("#versions ~ ul li").length === 2'
page do 'click("#versions ~ ul button")'
sees "with differences" 'text("del") === "- host=db1\n" && text("ins") === "+ host=db2\n"'

view coordination
sees "who holds what" '["deploy", "alice", "scheduler", "w1", "gpu", "0 of 3", "start", "1 of 3", "web1"].every((word) => text("tbody").includes(word))'
page do 'click("#list-locks-part .open")'
sees "and who waits for it" 'text("#list-locks-part .more").includes("bob")'
view work
sees "what is to be done" '["0 of 4", "shards", "w7"].every((word) => text("tbody").includes(word))'
view schedules
sees "schedules are listed" 'text("tbody").includes("nightly")'
view tasks
sees "tasks are listed and counted" 'text("tbody").includes("thumb") && /Ready[1-9]/.test(text(".tile"))'
page do 'click("#list-tasks-part tbody a")'
sees "a payload stays text" 'text("dl").includes("<b>bold</b>") && !document.querySelector("dl b")'
view queues
sees "queues are listed" 'text("#list-queues-part tbody").includes("mail")'
page do 'click("#list-queues-part .open")'
sees "a message stays text" 'text(".more").includes("<script>") && !document.querySelector("main img")'
view topics
page until 'click("#list-topics-part .open")'
sees "a topic's message and subscriber stay text" 'text(".more").includes("<script>") && text(".more").includes("<b>reader") && !document.querySelector(".more img, .more b")'
view services
page until 'click("#list-services-part tbody a")'
sees "a service has its instances, and a tag stays text" '/10.0.0.7:80passing<script>/.test(text(".instance")) && !document.querySelector("main img")'
view messages
sees "messages, states and events" '["ann", "ben", "in inbox", "n2", "v42"].every((word) => text("main").includes(word))'
view algorithms/lock
sees "an algorithm with those who are in its states" 'text(".states .taken").includes("deploy bob") && text(".states .taken").includes("deploy alice")'
quiet "nothing was complained of"

page do 'Object.defineProperty(document, "hidden", { value: true, configurable: true }), document.dispatchEvent(new Event("visibilitychange"))'
sleep 0.5
page do 'performance.clearResourceTimings()'
sleep 2.5
page do 'performance.getEntriesByType("resource").length'
same "a page that nobody sees asks for nothing" 0 "$ANSWER"
page do 'delete document.hidden, document.dispatchEvent(new Event("visibilitychange"))'
sees "until somebody does" 'performance.getEntriesByType("resource").length > 0'

page size 360
for name in overview cluster keys/config/db coordination keys services tasks queues topics work messages algorithms metrics members namespaces backups users roles tokens audit; do
    view "$name"
    page until "document.querySelector('main h1') && document.querySelector('main').dataset.view === '${name%%/*}'"
    page do 'document.documentElement.scrollWidth - innerWidth'
    same "$name fits on a phone" 0 "$ANSWER"
done
page size 1200

# An election, brought about by a click.
view faults
make -X POST "$P/leader/transfer?to=n2&wait=5s"
l=2
sees "the view of the cluster follows" 'text(".summary").startsWith("n2 leads") && document.querySelector("[aria-label=\"Pause n2\"]")'
view overview
make -X PUT "$P/faults/links/n2/n3" --json '{"block":true,"ttl":"60s"}'
make -X PUT "$P/kv/config/db" -d host=db3
sees "a follower reports how far the others are behind" '/^\d+ entr/.test(all("[data-label=Lag]")[2].textContent)'
make -X DELETE "$P/faults"
sees "until they are not" 'all("[data-label=Lag]")[2].textContent === "under 2 s"'
view faults
page until 'document.querySelector(".faults select")'
page do 'document.querySelector(".faults select").value = "5s", document.querySelector(".faults select").onchange({ target: { value: "5s" } })'
page do "click('[aria-label=\"Pause n$l\"]')"
sees "and what is wrong is told in words" "text('.findings').includes('n$l is not responding') || text('.findings').includes('n$l was paused')"
sees "a pause is shown" "text('.node.paused .name') === 'n$l'"
sees "another node is seen to lead" "/^n\\d leads/.test(text('.summary')) && !text('.summary').startsWith('n$l ')"
sees "with the steps and their causes" 'text(".steps").includes("found leader") || text(".steps").includes("election won")'
page do 'all(".steps .time").at(-1).click()'
sees "one can go back" 'text(".then").startsWith("As seen by n1") && document.querySelector(".picture.past")'
page do 'click(".then button")'
sees "and come back" '!document.querySelector(".then")'
page do "click('[aria-label=\"Cut the link between n1 and n2\"]')"
sees "a link is cut by a click" 'document.querySelector(".link.cut.both")'
page do "click('[aria-label=\"Heal the link between n1 and n2\"]')"
sees "and healed by another" '!document.querySelector(".link.cut")'
view figures
sees "charts have lines" 'all("figure").length === 9 && all(".plot .line").some((line) => line.getAttribute("d").includes("L"))'
quiet "nothing was complained of meanwhile"

# Two write the same key: the slower one is asked.
view keys/config/db
page until 'document.querySelector("#edit")'
page do 'click("#edit")'
page until 'document.querySelector("textarea")'
make -X PUT "$P/kv/config/db" -d host=theirs
page do 'document.querySelector("textarea").value = "host=mine", document.querySelector("form").requestSubmit()'
sees "an edit that came too late is refused, with both versions" 'text("#conflict del").includes("host=theirs") && text("#conflict ins").includes("host=mine")'
same "and nothing is overwritten" host=theirs "$(get "$P/kv/config/db")"
page do 'click("#conflict button")'
sees "until one says so" 'text("#value") === "host=mine"'
same "then it is written" host=mine "$(get "$P/kv/config/db")"
quiet "the browser tells of the refusal alone" 'contains("412") | not'

# The node dies under the page, and comes back.
view cluster
page until 'text(".summary") && document.querySelector(".condition.ok, .condition.degraded")'
end KILL 1
sees "a dead node is noticed, and others are offered" 'text(".condition.lost").includes("is not responding") && all(".condition a").length === 2'
start 1 --enable-faults
wait_ready
sees "and when it is back the page goes on" 'document.querySelector(".condition.ok") && text(".summary").includes("leads")'
make -X POST "$P/leader/transfer?to=n1&wait=5s"
sees "also the stream" 'text(".summary").startsWith("n1 leads") && text(".steps").includes("leadership transferred")'
quiet "only the network was complained of" 'startswith("network") | not'

# Namespaces. Node 1 has no replica of "shop", so it relays the page's requests.
choose() { page do "Object.assign(document.querySelector('#$1'), { value: '$2' }).dispatchEvent(new Event('change'))"; }
namespaces_ready() { get "$P/ns" | jq -e 'all(.items[]; .state == "ready")' >/dev/null; }
make -X PUT "$P/ns/shop" --json '{"nodes":["n2"]}'
make -X PUT "$P/ns/orders" --json '{"shards":2,"depth":1}'
within 20 namespaces_ready
make -X PUT "$P/ns/shop/kv/cart" --data-binary "$evil"
for name in a b c d; do make -X PUT "$P/ns/orders/kv/$name/total" -d 1; done
make "$P/ns/orders/queues/invoices" -d 1
make "$P/ns/orders/topics/shipments" -d parcel
make -X PUT "$P/ns/shop/participants/till?ttl=1h"
make "$P/ns/shop/messages/till" -d receipt
page go "$P/ui/?ns=default#placement"
sees "the grid has a column for each shard, and marks the replicas" 'text(".placement .group a") === "orders.0\norders.1\nshop" && all("td.voting").length === 7 && document.querySelector("[title=\"shop on n2: voting\"]")'
sees "it sends no request into a namespace" '!performance.getEntriesByType("resource").some(({ name }) => /\/ns\/[^/?]+\//.test(name))'
view keys
page until 'location.search === "" && document.querySelector("#namespace")'
choose namespace shop
sees "the selector switches to a namespace's keys" 'location.search === "?ns=shop" && text(".tree") === "cart"'
page do 'location.hash = "#keys/cart"'
sees "whose values stay text" 'text("#value").includes("<script>") && !document.querySelector("main img, main script")'
page do 'location.hash = "#messages"'
sees "a namespace has its own participants and messages" 'text("#list-participants-part tbody th") === "till" && text("#on-the-way-part").includes("receipt") && !document.querySelector("#links-part")'
page do 'location.hash = "#keys"'
choose namespace orders
sees "the keys of all shards are merged" 'text(".tree") === "a/b/c/d/" && text(".cross-shard").includes("no common revision")'
make -X PUT "$P/ns/orders/kv/e/total" -d 1
sees "and follow writes" 'text(".tree").includes("e/") && document.querySelector("#shard")'
choose shard orders.1
sees "a single shard has recent changes" 'location.search === "?ns=orders.1" && text("#changes ~ ul").includes("/total")'
page go "$P/ui/?ns=orders#queues"
sees "the queues of all shards are merged" 'text("#list-queues-part").includes("invoices")'
page go "$P/ui/?ns=orders#topics"
page until 'click("#list-topics-part [data-key=shipments] .open")'
sees "a shard's topic has its messages" 'text(".more").includes("parcel")'
page do 'location.hash = "#tasks"'
sees "lists that need a namespace without shards say so" 'text("#list-tasks-part .cross-shard").includes("without shards")'
page do 'location.hash = "#placement"'
page until 'document.querySelector(".placement")'
# The move can't finish while its target is stopped.
end KILL 3
make -X PATCH "$P/ns/shop" --json '{"nodes":["n3"]}'
sees "a move is shown with its reason" 'document.querySelector("[title=\"shop on n3: joining\"]") && document.querySelector("[title=\"shop on n2: leaving\"]") && text(".moves tbody").includes("request")'
page size 360
sees "the grid and the selector fit on a phone" 'document.documentElement.scrollWidth === innerWidth'
page size 1200
start 3 --enable-faults
wait_ready
page go "$P/ui/?ns=shop#keys"
page until 'text(".tree") === "cart"'
make -X DELETE "$P/ns/shop?confirm=shop"
sees "a deleted namespace's keys disappear" 'text("main .problem").includes("no namespace") && !document.querySelector(".tree")'
view cluster
page until 'text(".summary").includes("leads")'
quiet "namespaces cause only the expected errors" 'test("^network.*/ns/(orders/tasks|shop/)") | not'

# Only what one may see.
T=$(curl -s -X POST "$P/auth/bootstrap" | jq -r .token)
A="Authorization: Bearer $T"
make -H "$A" -X PUT "$P/auth/roles/app" --json '{"grants":[{"resource":"kv:config/*","actions":["read"]},{"resource":"orders/queues","actions":["read"]}]}'
make -H "$A" -X PUT "$P/auth/users/zoe" --json '{"password":"correct horse","roles":["app"]}'
make -H "$A" -X PUT "$P/auth?enabled=true"
sees "who is unknown is asked" 'document.querySelector("#signin")'
page do 'document.querySelector("[name=user]").value = "zoe", document.querySelector("[name=password]").value = "correct horse", document.querySelector("form").requestSubmit()'
sees "and then sees what is his" 'text(".who").includes("zoe") && text("main").includes("Permission denied: you need read permission")'
page console
view keys/config/db
sees "and no button for what he may not do" 'text("#value") === "host=mine" && !document.querySelector("#edit")'
view coordination
sees "nor lists of what is others'" 'all("main section .empty").length === 5'
page go "$P/ui/?ns=orders#queues"
sees "a user who may not list namespaces can open one by its URL" 'text("#list-queues-part").includes("invoices") && text("#head b") === "orders" && !document.querySelector("#namespace")'
page do 'location.hash = "#tasks"'
sees "but not its tasks" 'text("#list-tasks-part").includes("Permission denied")'
quiet "without a request that would be refused"
