#!/usr/bin/env bash
# The links between nodes carry 2 Mbit/s. A 700 kB value, which takes 3 s of that, must get through, and so must
# later writes.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
python3 - "$PORT" <<'PYTHON' &
# Node A reaches node Z through a rate-limited proxy on port PORT + 10 A + Z.
import asyncio, collections, itertools, socket, sys, time
BASE, BYTES_PER_SECOND = int(sys.argv[1]), 250000
busy_until = collections.defaultdict(float)

def small_socket():
    result = socket.socket()
    result.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
        result.setsockopt(socket.SOL_SOCKET, option, 32768)
    result.setblocking(False)
    return result

async def forward(reader, writer, link):
    try:
        while data := await reader.read(4096):
            now = time.monotonic()
            busy_until[link] = max(busy_until[link], now) + len(data) / BYTES_PER_SECOND
            if busy_until[link] - now > 0.01:
                await asyncio.sleep(busy_until[link] - now)
            writer.write(data)
            await writer.drain()
    except OSError:
        pass
    writer.close()

async def proxy(source, target):
    async def accept(reader, writer):
        upstream = small_socket()
        try:
            await asyncio.get_running_loop().sock_connect(upstream, ("127.0.0.1", BASE + target - 1))
        except OSError:
            return writer.close()
        back, out = await asyncio.open_connection(sock=upstream, limit=8192)
        await asyncio.gather(forward(reader, out, (source, target)), forward(back, writer, (target, source)))
    listener = small_socket()
    listener.bind(("127.0.0.1", BASE + 10 * source + target))
    await (await asyncio.start_server(accept, sock=listener, limit=8192)).serve_forever()

async def main():
    await asyncio.gather(*(proxy(*pair) for pair in itertools.permutations((1, 2, 3), 2)))

asyncio.run(main())
PYTHON
PID[proxy]=$!
cluster() { # as the node $source sees it
    local target
    for target in $NODES; do
        if [ "$target" = "$source" ]; then echo "n$target=$(url "$target")"; else echo "n$target=$(url $((10 * source + target + 1)))"; fi
    done | paste -sd,
}
for source in $NODES; do start "$source"; done
wait_ready
n1_leads() { status -X POST "$(url 1)/leader/transfer?to=n1" >/dev/null && [ "$(leader)" = 1 ]; }
within 20 n1_leads
head -c 700000 /dev/zero >"$WORK/value"
same "700 kB are written" 201 "$(status -m 40 -X PUT "$(url 1)/kv/big?timeout=30s" --data-binary "@$WORK/value")"
same "and a small value after them" 201 "$(status -m 20 -X PUT "$(url 1)/kv/small?timeout=10s" -d 1)"
