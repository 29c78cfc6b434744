#!/usr/bin/env bash
# A namespace with 48 shards fills three nodes of 256 MiB. After nine hosts join, with no other command, it must hold
# three times the keys.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
is_balanced() {
    get "$(url 1)/placement" | jq -e '.moves == [] and all(.nodes[]; .replicas == 1)' >/dev/null &&
        get "$(url 1)/ns/s" | jq -e '.groups | group_by(.group) | length == 4 and all(length >= 10)' >/dev/null
}
count() { get "$(url 1)/ns/s/kv?count" | jq .count; }
batch=0
fill() { # imports keys of 1 KiB until a node stays full
    local failures=0 value
    value=$(head -c 1024 /dev/zero | tr '\0' x)
    while [ "$failures" -lt 5 ]; do
        seq $((batch * 1000)) $((batch * 1000 + 999)) | sed "s/.*/{\"key\":\"fill\/&\",\"value\":\"$value\"}/" >"$WORK/batch"
        last=$(status "$(url 1)/ns/s/kv" -H 'Content-Type: application/x-ndjson' --data-binary "@$WORK/batch")
        if [ "$last" = 200 ]; then batch=$((batch + 1)) failures=0; else failures=$((failures + 1)) && sleep 1; fi
    done
}

start_all --memory-limit 256MiB
wait_ready
"$PARLEY_BIN" ns create s --shards 48 --endpoints "$(url 1)" >/dev/null
fill
same "three nodes become full" 507 "$last"
small=$(count)

for i in $(seq 4 12); do
    start "$i" --memory-limit 256MiB --join "$(url 1)" --as host
    within 30 is_ready "$i"
done
joined=$SECONDS
check "the shards spread over twelve" within 400 is_balanced
say "that took $((SECONDS - joined)) s"
same "no key is lost" "$small" "$(count)"
fill
same "twelve nodes become full" 507 "$last"
large=$(count)
say "keys: $small with 3 nodes, $large with 12"
check "they hold three times the keys" test "$large" -ge $((3 * small))
check "no node was killed" kill -0 "${PID[@]}"
