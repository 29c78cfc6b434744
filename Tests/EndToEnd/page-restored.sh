#!/usr/bin/env bash
# The console on a node that joins a restored cluster with TLS and authentication.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=restored-lib.sh
. "$(dirname "$0")/restored-lib.sh"
# shellcheck source=browser.sh
. "$(dirname "$0")/browser.sh"
sees() { check "$1" page until "$2"; }
view() { page go "$(url 2)/ui/#$1"; }

start_original
id=$(parley task add square 12 | jq -r .id)
{
    parley task fail "$id" --final --token "$(parley task claim | jq .token)"
    parley put config/db host=db1
    parley service register web --address 10.0.0.7 --port 80
} >/dev/null
restore_and_join

page insecure
view overview
page until "Object.assign(all('[name=password]')[0], { value: '$PARLEY_AUTH_TOKEN' }).form.requestSubmit() ?? true"
sees "a token from before the restore signs in" 'text(".who").includes("root")'
sees "the overview has both nodes with their revisions" \
    'all("[data-label=Term]").filter((cell) => cell.textContent > 0 && /^[0-9,]+$/.test(cell.nextSibling.textContent)).length === 2'
view keys
sees "recent changes begin at the restore" 'text(".tree").includes("config/") && text("#changes") && !text("main .problem")'
view keys/config/db
sees "a restored key is shown" 'text("#value") === "host=db1"'
parley put config/db host=db2 --endpoints "$(url 1)" >/dev/null
sees "and follows a write through the other node" 'text("#value") === "host=db2"'
view services
sees "a restored service is listed" 'text("tbody th").trim() === "web"'
view tasks
page until "all('main [data-key=\"$id\"] button').find((b) => b.textContent.startsWith('Retry')).click() ?? true"
page until 'all("dialog form")[0].requestSubmit() ?? true'
page until '!text("dialog")'
same "a restored task is retried" ready "$(api "/tasks/$id" | jq -r .state)"
page console
same "only requests before the sign-in and for compacted history failed" '[]' \
    "$(jq -c 'map(select(test("^network.* (401 |410 .*/diff)") | not))' <<<"$ANSWER")"
