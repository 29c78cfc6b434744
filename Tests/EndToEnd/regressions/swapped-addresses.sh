#!/usr/bin/env bash
# Two containers restart together and get each other's addresses. The third must reach both within seconds.
# shellcheck source=namespace.sh
source "$(dirname "$0")/namespace.sh"
url() { echo "http://n$1:$PORT"; }
start_at() { # start_at NODE ADDRESS
    "$PARLEY_BIN" serve --name "n$1" --listen "$2:$PORT" --data-dir "$WORK/n$1" --cluster "$(cluster)" \
        </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}
export no_proxy='*'
set_hosts "127.0.1.1 n1" "127.0.1.2 n2" "127.0.1.3 n3"
for i in $NODES; do start_at "$i" "127.0.1.$i"; done
wait_ready
n3_leads() { status -X POST "$(url 3)/leader/transfer?to=n3" >/dev/null && [ "$(leader)" = 3 ]; }
within 20 n3_leads
sleep 63 # longer than libcurl caches a name

end TERM 1
end TERM 2
set_hosts "127.0.1.2 n1" "127.0.1.1 n2" "127.0.1.3 n3"
start_at 1 127.0.1.2
start_at 2 127.0.1.1
check "a write through n3 succeeds within 10 s" within 10 get -m 3 -o /dev/null -X PUT "$(url 3)/kv/a" -d 1
