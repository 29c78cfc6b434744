#!/usr/bin/env bash
# Clients have taken all their places at a node before the other nodes come. These get in all the same.
. "$(dirname "$0")/lib.sh"
start 1 --max-connections 20
answers() { [ "$(status "$(url 1)/livez")" = "$1" ]; }
within 20 answers 200
for _ in $(seq 25); do
    exec {client}<>"/dev/tcp/127.0.0.1/$PORT"
    printf 'GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n' >&"$client"
done
check "one more client is refused" within 5 answers 503

start 2; start 3
leads() { [ "$(status -X POST "$(url 2)/leader/transfer?to=n$1")" = 200 ]; }
within 20 leads 2 || true
end KILL 3
writes() { [[ $(status -X PUT "$(url 2)/kv/a" -d 1) = 20? ]]; }
check "another node writes with its help" within 10 writes
check "while clients are still refused" answers 503
