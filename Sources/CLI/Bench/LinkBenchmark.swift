// Benchmarks a link, Parley's datagram messaging channel between two nodes. The two ends run in two threads,
// over loopback UDP. Measures throughput, latency and CPU cost.

import Messaging
import Platform
import Primitives
import Synchronization
import Telemetry

/// The parameters of a link benchmark.
struct LinkBenchmark: Sendable {
    /// The delivery guarantee of the messages.
    var guarantee = DeliveryGuarantee.perfect
    /// The message size in bytes; at least 8, to hold the scheduled send time.
    var size = 100
    /// Messages per second; nil for as fast as possible.
    var rate: Double?
    /// How long to send messages.
    var duration = Instant.TimeAmount.seconds(5)
    /// Whether datagrams carry an authentication tag instead of a checksum.
    var isAuthenticated = false

    /// The statistics of one end of the link.
    struct Stats: Sendable {
        var messages = 0
        /// The number of sends that were rejected because the link's send buffer was full.
        var rejected = 0
        var cpuTime = Instant.TimeAmount.zero
        var datagrams = 0
        var unsent = 0
        var counters = LinkCounters()
        var roundTrip: Instant.TimeAmount?
        /// The time from a message's scheduled send to its delivery, in nanoseconds.
        var latency = LatencyHistogram()
    }

    struct Result: Sendable {
        var sender = Stats(), receiver = Stats()
    }

    private final class Box: Sendable {
        let stats = Mutex(Stats())
    }

    func run() throws(SystemError) -> Result {
        let senderSocket = try socket()
        let receiverSocket = try socket()
        let (senderAddress, receiverAddress) = (senderSocket.address, receiverSocket.address)
        let start = Clock.now() + .milliseconds(20)
        let sender = LinkBenchmarkPeer(
            self, 1, to: 2, senderSocket, receiverAddress, try Poller(), start: start, isSender: true)
        let receiver = LinkBenchmarkPeer(
            self, 2, to: 1, receiverSocket, senderAddress, try Poller(), start: start, isSender: false)
        let (sent, received) = (Box(), Box())
        let first = try startThread(named: "link-sender", owning: sender) { end in
            let stats = end.run()
            sent.stats.withLock { $0 = stats }
        }
        let second = try startThread(named: "link-receiver", owning: receiver) { end in
            let stats = end.run()
            received.stats.withLock { $0 = stats }
        }
        first.join()
        second.join()
        return Result(sender: sent.stats.withLock { $0 }, receiver: received.stats.withLock { $0 })
    }

    private func socket() throws(SystemError) -> UDPSocket {
        do throws(ListenError) {
            return try UDPSocket(on: "127.0.0.1:0", buffer: 4 << 20)
        } catch {
            throw SystemError(code: 0, call: "bind: \(error)")
        }
    }
}

/// One end of the link, which runs in its own thread.
struct LinkBenchmarkPeer: ~Copyable, Sendable {
    /// The maximum number of unacknowledged (fair-loss) messages sent per loop iteration. More would only
    /// overflow the receiver's buffer.
    private static let maxBurst = 512

    private let benchmark: LinkBenchmark
    private let socket: UDPSocket
    private var poller: Poller
    private let peer: SocketAddress
    private let peerID: NodeID
    private let seal: DatagramCodec
    private let isSender: Bool
    private let start: Instant
    private var link: Link
    private var stats = LinkBenchmark.Stats()
    private var effects: [Link.Effect] = []
    private var outgoing = OutgoingDatagrams()
    private var incoming = IncomingDatagrams(maxDatagramBytes: DatagramCodec.maxDatagramBytes + 1)

    init(
        _ benchmark: LinkBenchmark, _ local: UInt64, to other: UInt64, _ socket: consuming UDPSocket,
        _ peer: SocketAddress, _ poller: consuming Poller, start: Instant, isSender: Bool
    ) {
        self.benchmark = benchmark
        self.socket = socket
        self.poller = poller
        self.peer = peer
        self.start = start
        self.isSender = isSender
        peerID = NodeID(other)
        let key = benchmark.isAuthenticated ? SharedKey(hexadecimal: String(repeating: "5a", count: 16)) : nil
        seal = DatagramCodec(
            cluster: 1, localID: NodeID(local), peers: [NodeID(other)], keys: key.map { [$0] } ?? [])
        link = Link(incarnation: local, seed: local)
    }

    consuming func run() -> LinkBenchmark.Stats {
        let before = Clock.threadTime()
        guard (try? poller.add(socket.descriptor, token: 1, for: .read)) != nil else { return stats }
        var ready: [Poller.Ready] = []
        // Leave time for in-flight messages to arrive.
        let end = start + benchmark.duration + .milliseconds(500)
        var now = Clock.now()
        while now < end {
            let next = isSender ? sendDueMessages(at: now) : .never
            if link.deadline <= now { link.wake(at: now, into: &effects) }
            link.flush(at: now, into: &effects)
            performEffects(at: now)
            ready.removeAll(keepingCapacity: true)
            poller.wait(until: min(end, link.deadline, next), into: &ready)
            now = Clock.now()
            if !ready.isEmpty { receive(at: now) }
        }
        stats.cpuTime = Clock.threadTime() - before
        stats.counters = link.counters
        stats.roundTrip = link.roundTrip
        return stats
    }

    /// Sends the messages that are due, and returns the time of the next one.
    private mutating func sendDueMessages(at now: Instant) -> Instant {
        guard now >= start, now < start + benchmark.duration else { return now < start ? start : .never }
        let elapsed = Double((now - start).nanoseconds)
        let due = benchmark.rate.map { Int(elapsed * $0 / 1e9) + 1 } ?? .max
        var burst = 0
        while stats.messages < due, burst < Self.maxBurst {
            let dueAt =
                benchmark.rate.map {
                    start.nanoseconds + Int64(Double(stats.messages) * 1e9 / $0)
                } ?? now.nanoseconds
            var writer = ByteWriter(capacity: benchmark.size)
            writer.fixed(dueAt)
            let content = writer.take() + [UInt8](repeating: 7, count: max(0, benchmark.size - 8))
            let number = try? link.send(
                content, kind: 1, on: benchmark.guarantee, expires: now + .seconds(60), at: now)
            guard number != nil else {
                stats.rejected += 1
                // The link's send buffer is full. Wait for an acknowledgement, which frees space in it.
                return .never
            }
            stats.messages += 1
            burst += 1
        }
        if let rate = benchmark.rate, stats.messages >= due {
            return Instant(nanoseconds: start.nanoseconds + Int64(Double(stats.messages) * 1e9 / rate))
        }
        return now
    }

    private mutating func receive(at now: Instant) {
        var turns = 0
        repeat {
            socket.receive(into: &incoming)
            for index in 0..<incoming.count {
                guard let datagram = try? seal.open(incoming[index]) else { continue }
                link.receive(datagram.content[...], at: now, into: &effects)
            }
            turns += 1
        } while incoming.isFull && turns < 4
    }

    private mutating func performEffects(at now: Instant) {
        for effect in effects {
            switch effect {
            case .transmit(let content):
                outgoing.append(seal.seal(content, for: .links, to: peerID), to: peer)
            case .deliver(let message):
                stats.messages += 1
                var reader = ByteReader(message.bytes)
                guard let due = try? reader.fixed(Int64.self) else { continue }
                stats.latency.record(UInt64(max(0, now.nanoseconds - due)))
            case .retransmitted, .acknowledged, .expired, .lost, .connected: break
            }
        }
        effects.removeAll(keepingCapacity: true)
        guard outgoing.count > 0 else { return }
        let count = outgoing.count
        let sentCount = socket.send(&outgoing)
        stats.datagrams += sentCount
        stats.unsent += count - sentCount
    }
}
