#!/usr/bin/env bash
# A quota holds for all shards together, and any one of them can use its free space.
# shellcheck source=../dns-lib.sh
. "$(dirname "$0")/../dns-lib.sh"
AT=$(url 1)/ns/carts
head -c 1000 /dev/zero >"$WORK/small"
head -c 60000 /dev/zero >"$WORK/large"
# Prints how many of the values were accepted.
fill() { curl -s -m 120 -o /dev/null -w '%{http_code}\n' -X PUT "$AT/kv/$1" --data-binary "@$WORK/small" | grep -c '^20' || true; }
used() { get --oauth2-bearer "$PARLEY_AUTH_TOKEN" "$AT/auth/quotas/$1" | jq .bytes; }
is_nearly_full() { fill "many$SECONDS-[1-40]/k" >/dev/null && [ "$(used many)" -gt 80000 ]; }
write_large() { status -X PUT "$AT/kv/$1" --data-binary "@$WORK/large"; }

start_all
wait_ready
within 30 parley auth bootstrap >"$WORK/token"
PARLEY_AUTH_TOKEN=$(<"$WORK/token")
export PARLEY_AUTH_TOKEN
quietly ns create carts --shards 8 --depth 1
becomes "the shards reach the newest level" "$NEWEST_LEVEL" eval "get '$AT.[0-7]/cluster' | jq -s 'map(.level) | min'"
for prefix in many large one/; do quietly quota set --ns carts "$prefix" --bytes 100000; done

accepted=$(fill 'many[1-200]/k')
check "a burst stays near the quota ($accepted kB)" test "$accepted" -le 115
check "the usage is that of all shards" test "$(used many)" -ge $((accepted * 1000))
check "most of the quota can be used" within 30 is_nearly_full
same "a prefix in one shard has the whole quota at once" 99 "$(fill 'one/[1-120]')"
check "a value above its shard's share is told to wait" says 'retry in a second' curl -s -X PUT "$AT/kv/large1/k" --data-binary "@$WORK/large"
becomes "and then fits" 201 write_large large1/k
sleep 2
same "but no second one, in any shard" 507 "$(for n in {2..9}; do write_large "large$n/k"; echo; done | sort -u)"
