import Curl
import Platform
import Primitives

/// Opens ``PeerStream``s to busy peers, which saves the setup of a libcurl transfer for each batch. Batches
/// that the pool declines are sent as transfers, and those alone decide whether a peer is reachable.
struct PeerStreamPool {
    struct Finished {
        let peer: NodeID
        let batch: Peer.Batch
        let outcome: PeerStream.Outcome
    }

    private struct Demand {
        /// The start of the current second.
        var since: Instant = .zero
        /// How many consecutive batches for `destination` have found no stream in that second.
        var misses: Int = 0
        var destination: PeerStream.Destination?
        var nextOpenAt: Instant = .zero
    }

    /// Distinguishes the poller tokens of streams from those of transfers, which are bare descriptors.
    private static let tokenBase: UInt64 = 1 << 32
    /// More batches per second than heartbeats cause.
    private static let missesToOpen: Int = 64
    /// The setup is negligible for a larger batch.
    private static let maxBatchBytes: Int = 128 << 10

    private let limits: PeerTransport.Limits
    private let group: CurlStream.Group
    private var headers: [UInt8] = []
    private var streams: [PeerStream] = []
    private var demand: [NodeID: Demand] = [:]
    private var finished: [Finished] = []
    private var buffer = [UInt8](repeating: 0, count: 64 << 10)
    /// When ``advanceConnections(on:at:)`` is due. No batch waits for a connection, so polling is enough.
    private(set) var deadline: Instant = .never

    init(limits: PeerTransport.Limits, headers: [String], files: ClientFiles) {
        (self.limits, group) = (limits, CurlStream.Group(files: files))
        setHeaders(headers)
    }

    static func owns(_ token: UInt64) -> Bool { token >> 32 == tokenBase >> 32 }

    var isBusy: Bool { streams.contains { $0.batch != nil } }

    mutating func setHeaders(_ lines: [String]) { headers = lines.flatMap { ($0 + "\r\n").utf8 } }

    mutating func takeFinished() -> Finished? { finished.isEmpty ? nil : finished.removeFirst() }

    /// Sends a batch, or returns false if no stream is available for it.
    mutating func send(
        _ batch: Peer.Batch, to peer: NodeID, via address: String?, on poller: borrowing Poller,
        at now: Instant
    ) -> Bool {
        guard batch.body.count <= Self.maxBatchBytes else { return false }
        guard let since = demand[peer]?.since, now - since < .seconds(1) else {
            // One transfer per second keeps another connection open. Without it, a follower would take the
            // end of a stream for its leader's death.
            demand[peer] = Demand(since: now, nextOpenAt: demand[peer]?.nextOpenAt ?? .zero)
            for stream in streams where isExpired(stream, at: now) { close(stream, on: poller) }
            return false
        }
        let destination = PeerStream.Destination(url: batch.url, address: address)
        let stream: PeerStream? = streams.first {
            $0.peer == peer && $0.batch == nil && $0.socket != nil && $0.destination == destination
        }
        guard let stream else {
            if recordMiss(of: peer, destination, at: now) {
                open(to: peer, batch.url, destination, on: poller, at: now)
            }
            return false
        }
        guard !isExpired(stream, at: now), stream.begin(batch, headers: headers, at: now) else {
            close(stream, on: poller)
            return false
        }
        if !stream.write() || stream.wantsWrite && !watch(stream, on: poller) {
            finish(stream, .broken, on: poller)
        }
        return true
    }

    mutating func handle(_ event: Poller.Ready, on poller: borrowing Poller, at now: Instant) {
        let socket = Int32(truncatingIfNeeded: event.token)
        guard let stream = streams.first(where: { $0.socket == socket }) else { return }
        let limit: Int = limits.maxResponseBytes
        if let outcome = buffer.withUnsafeMutableBytes({ stream.read(through: $0, limit: limit) }) {
            if case .unsupported = outcome { demand[stream.peer]?.nextOpenAt = now + .seconds(600) }
            finish(stream, outcome, on: poller)
        } else if event.hasFailed || event.isWritable && !(stream.write() && watch(stream, on: poller)) {
            finish(stream, .broken, on: poller)
        }
    }

    mutating func failStalled(on poller: borrowing Poller, at now: Instant) {
        for stream in streams where stream.isStalled(limits, at: now) { finish(stream, .stalled, on: poller) }
    }

    /// Closes a peer's streams, and returns the batches that have no response.
    mutating func forget(_ peer: NodeID, on poller: borrowing Poller) -> [Peer.Batch] {
        let closing: [PeerStream] = streams.filter { $0.peer == peer }
        for stream in closing { close(stream, on: poller) }
        let unreported: [Peer.Batch] = finished.filter { $0.peer == peer }.map(\.batch)
        finished.removeAll { $0.peer == peer }
        demand[peer] = nil
        return closing.compactMap(\.batch) + unreported
    }

    mutating func advanceConnections(on poller: borrowing Poller, at now: Instant) {
        guard deadline <= now else { return }
        let connecting: [PeerStream] = streams.filter { $0.socket == nil }
        group.advance()
        for stream in connecting {
            let isUsable: Bool =
                stream.connection.state == .connecting
                ? !isExpired(stream, at: now) : watch(stream, on: poller)
            if !isUsable { close(stream, on: poller) }
        }
        deadline = streams.contains { $0.socket == nil } ? now + .milliseconds(5) : .never
    }

    /// Returns whether to open a stream, which is at most once a second.
    private mutating func recordMiss(
        of peer: NodeID, _ destination: PeerStream.Destination, at now: Instant
    ) -> Bool {
        guard var current = demand[peer] else { return false }
        defer { demand[peer] = current }
        current.misses = current.destination == destination ? current.misses + 1 : 1
        current.destination = destination
        guard current.misses >= Self.missesToOpen, current.nextOpenAt <= now else { return false }
        current.nextOpenAt = now + .seconds(1)
        return true
    }

    private mutating func open(
        to peer: NodeID, _ url: String, _ destination: PeerStream.Destination, on poller: borrowing Poller,
        at now: Instant
    ) {
        for stream in streams
        where stream.peer == peer && stream.batch == nil && stream.destination != destination {
            close(stream, on: poller)
        }
        let existing: [PeerStream] = streams.filter { $0.peer == peer }
        guard existing.count < limits.streamsPerPeer, existing.allSatisfy({ $0.socket != nil }),
            PeerStream.preamble(for: url) != nil
        else { return }
        streams.append(PeerStream(to: peer, url: url, via: destination.address, in: group, at: now))
        deadline = now
    }

    private func isExpired(_ stream: PeerStream, at now: Instant) -> Bool {
        stream.batch == nil
            && now - stream.createdAt
                >= (stream.socket == nil ? limits.handshakeTimeout : limits.streamLifetime)
    }

    /// Registers the events that a stream waits for. Returns false if that fails.
    private func watch(_ stream: PeerStream, on poller: borrowing Poller) -> Bool {
        guard let socket = stream.socket, socket >= 0 else { return false }
        let interest: Poller.Interest = stream.wantsWrite ? [.read, .write] : .read
        return (try? poller.set(number: socket, token: Self.tokenBase + UInt64(socket), for: interest)) != nil
    }

    private mutating func finish(
        _ stream: PeerStream, _ outcome: PeerStream.Outcome, on poller: borrowing Poller
    ) {
        if let batch = stream.batch.take() {
            finished.append(Finished(peer: stream.peer, batch: batch, outcome: outcome))
        }
        switch outcome {
        case .responded(_, _, closesConnection: false): return
        case .responded, .broken: close(stream, on: poller)
        case .stalled, .unsupported:
            // The peer's other streams would probably fail in the same way.
            for other in streams where other.peer == stream.peer && other.batch == nil {
                close(other, on: poller)
            }
        }
    }

    private mutating func close(_ stream: PeerStream, on poller: borrowing Poller) {
        if let socket = stream.socket { poller.remove(number: socket) }
        streams.removeAll { $0 === stream }
    }
}
