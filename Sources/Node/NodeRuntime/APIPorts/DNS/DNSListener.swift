import ConsulAPI
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime

/// Receives DNS queries over UDP and TCP, and answers them within a time budget for each turn.
final class DNSListener: EnvironmentAccess, EventSource {
    /// The poller tokens of the UDP socket, the TCP listener and its connections.
    private static let tokens: Range<UInt64> = (0x35 << 56)..<(0x36 << 56)
    private static let maxQueued = 256
    /// The most queries that wait for the event loops of namespaces.
    private static let maxFetching: Int = 1_024
    private static let turnBudget = Instant.TimeAmount.milliseconds(1)
    /// How long a query waits for a replica to wake or catch up, and how often it is retried.
    private static let maxWait = Instant.TimeAmount.milliseconds(500)
    private static let retryInterval = Instant.TimeAmount.milliseconds(10)
    /// How long a possibly stale response is held back. It still precedes another node's failure.
    private static let staleDelay: Instant.TimeAmount = .milliseconds(400)
    /// Beyond this, the oldest responses leave early.
    private static let maxDelayedBytes: Int = 4 << 20

    private enum Client {
        case udp(UDPResponder.ReturnPath)
        case tcp(UInt64)
    }

    private struct Pending {
        let query: DNSQuery, client: Client, receivedAt: Instant
        var lookups: DNSDirectory.Lookups = DNSDirectory.Lookups()
    }

    private struct Delayed {
        let bytes: [UInt8]
        let client: Client
        let due: Instant

        var cost: Int { bytes.count + MemoryLayout<Delayed>.stride }
    }

    let environment: NodeEnvironment
    private let directory: DNSDirectory
    private let metrics: NodeMetrics
    private let udp: UDPResponder
    private let connections: DNSConnections
    private var zone: ServiceZone
    private var buffer = [UInt8](repeating: 0, count: DNSQuery.maxDatagramBytes)
    private var queue: [Pending] = []
    private var waiting: [Pending] = []
    private var delayed: ArraySlice<Delayed> = []
    private var delayedBytes: Int = 0
    private var fetchingCount: Int = 0
    private var nextRetry = Instant.never

    init(
        _ port: DNSPort, directory: DNSDirectory, metrics: NodeMetrics,
        on poller: borrowing Poller
    ) throws {
        let udp = try UDPResponder(on: port.listen)
        try poller.add(udp.socket.descriptor, token: Self.tokens.lowerBound, for: .read)
        connections = try DNSConnections(on: port.listen, token: Self.tokens.lowerBound + 1, poller: poller)
        self.udp = udp
        environment = directory.environment
        self.metrics = metrics
        self.directory = directory
        zone = ServiceZone(
            domains: port.domains, datacenter: environment.configuration.consulDatacenter,
            seed: Entropy.seed())
        report(.notice("serving DNS at \(port.listen)"))
    }

    var deadline: Instant {
        queue.isEmpty ? min(nextRetry, connections.deadline, delayed.first?.due ?? .never) : .zero
    }

    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        guard Self.tokens.contains(event.token) else { return false }
        // The sockets stay readable, so the excess waits in the kernel.
        guard queue.count < Self.maxQueued else { return true }
        if event.token == Self.tokens.lowerBound {
            receiveDatagrams()
        } else if let query = connections.handle(event, at: now, on: poller) {
            queue.append(Pending(query: query, client: .tcp(event.token), receivedAt: now))
        }
        return true
    }

    /// Leaves half of the queue to TCP.
    private func receiveDatagrams() {
        for _ in 0..<max(0, Self.maxQueued / 2 - queue.count) {
            guard let (count, path) = udp.receive(into: &buffer) else { return }
            guard let query = DNSQuery(buffer[..<count], isOverTCP: false) else { continue }
            queue.append(Pending(query: query, client: .udp(path), receivedAt: now))
        }
    }

    func dispatch(on poller: borrowing Poller) {
        if connections.deadline <= now { connections.expire(at: now, on: poller) }
        if nextRetry <= now { (queue, waiting, nextRetry) = (queue + waiting, [], .never) }
        if !delayed.isEmpty { sendDelayed(on: poller) }
        guard !queue.isEmpty else { return }
        let end = Clock.now() + Self.turnBudget
        var count = 0
        repeat {
            answer(queue[count], on: poller)
            count += 1
        } while count < queue.count && Clock.now() < end
        queue.removeFirst(count)
    }

    private func answer(_ pending: Pending, on poller: borrowing Poller) {
        var pending: Pending = pending
        var lookups: DNSDirectory.Lookups = exchange(&pending.lookups, with: DNSDirectory.Lookups())
        var response = zone.respond(to: pending.query) { directory.lookUp($0, in: $1, &lookups) }
        if lookups.isIncomplete, fetchingCount < Self.maxFetching {
            fetchingCount += 1
            return directory.fetch(lookups) { [self] in
                fetchingCount -= 1
                pending.lookups = $0
                queue.append(pending)
            }
        }
        let freshness: DNSReader.Freshness = lookups.freshness
        // A forwarder that asks all nodes passes on the first response, which should be no failure, and
        // not stale either.
        let shouldWait: Bool = freshness.isWaking || response.code == .serverFailure
        if shouldWait, now < pending.receivedAt + Self.maxWait, waiting.count < Self.maxQueued {
            waiting.append(pending)
            nextRetry = min(nextRetry, now + Self.retryInterval)
            return
        }
        response.staleness = freshness.staleness
        metrics.record(response)
        let bytes = response.encoded(for: pending.query)
        let due: Instant = pending.receivedAt + Self.staleDelay
        guard freshness.isDoubtful, now < due else { return send(bytes, to: pending.client, on: poller) }
        let entry: Delayed = Delayed(bytes: bytes, client: pending.client, due: due)
        delayed.append(entry)
        delayedBytes += entry.cost
        sendDelayed(on: poller)
    }

    private func sendDelayed(on poller: borrowing Poller) {
        while let first = delayed.first, first.due <= now || delayedBytes > Self.maxDelayedBytes {
            delayed.removeFirst()
            delayedBytes -= first.cost
            send(first.bytes, to: first.client, on: poller)
        }
        // A slice keeps the elements that were removed from it.
        if delayed.startIndex > delayed.count { delayed = ArraySlice(Array(delayed)) }
    }

    private func send(_ bytes: [UInt8], to client: Client, on poller: borrowing Poller) {
        switch client {
        case .udp(let path): udp.send(bytes, along: path)
        case .tcp(let token): connections.send(bytes, to: token, at: now, on: poller)
        }
    }
}
