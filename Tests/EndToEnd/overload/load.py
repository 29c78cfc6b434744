"""Load generators for gRPC and HTTP/1.1 on loopback, cheap enough to overload a node from one thread."""

import asyncio
import collections
import contextlib
import gc
import multiprocessing
import ssl
import struct
import time

DATA, HEADERS, RESET, SETTINGS, PING, WINDOW = 0, 1, 3, 4, 6, 8
FRAME_HEADER = struct.Struct(">IBI")
MAX_FRAME = 16_384
BACKOFF = 0.2
RENEWALS_PER_SECOND = 5
MAX_CONNECTIONS = 15_000
# More would saturate this process instead of the nodes.
MAX_CONNECTING = 64


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def protobuf(*fields):
    return b"".join(
        varint(tag << 3) + varint(value) if isinstance(value, int) else varint(tag << 3 | 2) + varint(len(value)) + value
        for tag, value in fields
    )


def key_range(prefix):
    return (1, prefix), (2, prefix[:-1] + bytes([prefix[-1] + 1]))


def grpc(method, message, *headers):
    fields = [":method", "POST", ":scheme", "http", ":path", f"/etcdserverpb.{method}", ":authority", "localhost"]
    fields += ["content-type", "application/grpc", *headers]
    block = b"".join(b"\0" * (1 - i % 2) + bytes([len(text)]) + text.encode() for i, text in enumerate(fields))
    return block, struct.pack(">BI", 0, len(message)) + message


def http(method, target, body=b""):
    return f"{method} {target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


class Connection(asyncio.Protocol):
    """send(request, done) calls done(is_success), and returns a function that cancels the request."""

    tls: ssl.SSLContext | None = None

    @classmethod
    async def open(cls, port):
        return (await asyncio.get_running_loop().create_connection(cls, "127.0.0.1", port, ssl=cls.tls))[1]

    def connection_made(self, transport):
        self.transport = transport
        self.input = bytearray()
        self.calls = {}

    def connection_lost(self, _):
        for key in list(self.calls):
            self.finish(key, False)

    def finish(self, key, is_success):
        if done := self.calls.pop(key, None):
            done(is_success)


class HTTP(Connection):
    def send(self, request, done):
        self.calls[0] = done
        self.remaining = None
        self.transport.write(request)
        return self.transport.abort

    def data_received(self, data):
        if self.remaining is None:
            self.input += data
            head, separator, data = self.input.partition(b"\r\n\r\n")
            if not separator:
                return
            self.input.clear()
            self.is_success = head[9:10] == b"2"
            self.remaining = int(head.lower().split(b"content-length:")[1].split()[0])
        self.remaining -= len(data)
        if self.remaining == 0:
            self.finish(0, self.is_success)


class GRPC(Connection):
    def connection_made(self, transport):
        super().connection_made(transport)
        self.last = -1
        self.output = []
        self.unsent = {}
        self.answered = set()
        self.credit = collections.Counter({0: 65_535})
        self.initial = 65_535
        transport.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 1 << 30))
        self.frame(WINDOW, 0, 0, struct.pack(">I", 0x7F00_0000))

    def frame(self, kind, flags, stream, data=b""):
        if not self.output:
            asyncio.get_running_loop().call_soon(self.flush)
        self.output += (FRAME_HEADER.pack(len(data) << 8 | kind, flags, stream), data)

    def flush(self):
        if not self.transport.is_closing():
            self.transport.write(b"".join(self.output))
        self.output.clear()

    def send(self, request, done):
        self.last += 2
        stream = self.last
        self.calls[stream] = done
        headers, message = request
        self.frame(HEADERS, 4, stream, headers)
        if len(message) <= min(MAX_FRAME, self.initial, self.credit[0]):
            self.frame(DATA, 1, stream, message)
            self.credit[0] -= len(message)
        else:
            self.push(stream, memoryview(message))
        return lambda: (self.frame(RESET, 0, stream, b"\0\0\0\x08"), self.finish(stream, False))

    def push(self, stream, data):
        while (count := min(len(data), MAX_FRAME, self.credit[0], self.initial + self.credit[stream])) > 0:
            self.frame(DATA, count == len(data), stream, data[:count])
            self.credit[0] -= count
            self.credit[stream] -= count
            data = data[count:]
        if data:
            self.unsent[stream] = data

    def data_received(self, data):
        data = bytes(self.input) + data
        size = len(data)
        start = 0
        while (payload := start + FRAME_HEADER.size) <= size:
            word, flags, stream = FRAME_HEADER.unpack_from(data, start)
            end = payload + (word >> 8)
            if size < end:
                break
            self.handle(word & 255, flags, stream, data[payload:end])
            start = end
        self.input[:] = data[start:]

    def handle(self, kind, flags, stream, data):
        if kind == DATA:
            self.answered.add(stream)
        elif kind == RESET or (kind == HEADERS and flags & 1):
            self.finish(stream, stream in self.answered)
        elif kind == PING and not flags:
            self.frame(PING, 1, 0, data)
        elif kind == SETTINGS and not flags:
            self.initial = dict(struct.iter_unpack(">HI", data)).get(4, self.initial)
            self.frame(SETTINGS, 1, 0)
        elif kind == WINDOW:
            self.credit[stream] += int.from_bytes(data, "big")
        if kind in (SETTINGS, WINDOW):
            for blocked in list(self.unsent):
                rest = self.unsent.pop(blocked)
                if blocked in self.calls:
                    self.push(blocked, rest)


async def closed_loop(counts, ports, concurrency, make):
    """Each of `concurrency` callers repeats the request make(number)."""
    is_grpc = isinstance(make(0), tuple)
    shared = [await GRPC.open(port) for port in ports * 8 if is_grpc]

    async def caller(number):
        request = make(number)
        connection = shared[number % len(shared)] if is_grpc else None
        while True:
            if not connection or connection.transport.is_closing():
                connection = await (GRPC if is_grpc else HTTP).open(ports[number % len(ports)])
            result = asyncio.Future()
            connection.send(request, lambda value, result=result: result.done() or result.set_result(value))
            counts.update(["ok" if await result else "failed"])
            if not result.result():
                await asyncio.sleep(BACKOFF)

    await asyncio.gather(*map(caller, range(concurrency)))


async def open_loop(counts, ports, rate, request, seconds):
    """Sends `rate` requests per second, and cancels each after 1 s, which closes an HTTP/1.1 connection.

    The gRPC connections also carry a few renewals, each on a new stream.
    """
    renewal = grpc("Lease/LeaseKeepAlive", protobuf((1, 1)))
    is_grpc = isinstance(request, tuple)
    per_port = 8 if is_grpc else min(int(rate), MAX_CONNECTIONS) // len(ports)
    idle = [await (GRPC if is_grpc else HTTP).open(port) for port in ports * per_port]
    await asyncio.sleep(1)
    pending = collections.OrderedDict()
    connecting = set()
    # Scanning the pending requests for cycles would take much of this process's time.
    gc.disable()
    start = time.monotonic()

    def send(connection, number):
        deadline = start + number / rate + 1

        def done(is_success):
            pending.pop(number, None)
            counts["ok" if is_success and time.monotonic() < deadline else "failed"] += 1
            if not is_grpc and not connection.transport.is_closing():
                idle.append(connection)

        pending[number] = (deadline, connection.send(request, done))

    async def connect(number):
        with contextlib.suppress(OSError):
            send(await asyncio.wait_for(HTTP.open(ports[number % len(ports)]), 1), number)

    while time.monotonic() < start + seconds:
        counts["lag_ms"] = max(counts["lag_ms"], round((time.monotonic() - start - counts["sent"] / rate) * 1_000))
        for number in range(counts["sent"], int((time.monotonic() - start) * rate)):
            counts["sent"] += 1
            if idle:
                send(idle[number % len(idle)] if is_grpc else idle.pop(), number)
            elif len(connecting) < MAX_CONNECTING:
                task = asyncio.create_task(connect(number))
                connecting.add(task)
                task.add_done_callback(connecting.discard)
        if is_grpc and counts["renewals"] < min(time.monotonic() - start, seconds - 2) * RENEWALS_PER_SECOND:
            counts["renewals"] += 1
            idle[counts["renewals"] % len(idle)].send(renewal, lambda is_success: counts.update(renewed=int(is_success)))
        while pending and next(iter(pending.values()))[0] < time.monotonic():
            pending.popitem(last=False)[1][1]()
        await asyncio.sleep(0.01)


async def handshakes(counts, ports, concurrency, authority):
    context = ssl.create_default_context(cafile=authority)

    async def caller(number):
        while True:
            try:
                _, writer = await asyncio.open_connection(
                    "127.0.0.1", ports[number % len(ports)], ssl=context, ssl_handshake_timeout=5
                )
                writer.transport.abort()
                counts["ok"] += 1
            except OSError:
                counts["failed"] += 1
                await asyncio.sleep(BACKOFF)

    await asyncio.gather(*map(caller, range(concurrency)))


def start(seconds, generator, *arguments):
    """Runs a generator in another process. Returns a function that waits for its counts."""
    ours, theirs = multiprocessing.Pipe()

    async def run():
        counts = collections.Counter()
        task = asyncio.create_task(generator(counts, *arguments))
        await asyncio.wait([task], timeout=seconds)
        if task.done():
            task.result()
        theirs.send(counts)

    process = multiprocessing.get_context("fork").Process(target=lambda: asyncio.run(run()), daemon=True)
    process.start()
    theirs.close()
    return lambda: (ours.recv(), process.kill(), process.join())[0]
