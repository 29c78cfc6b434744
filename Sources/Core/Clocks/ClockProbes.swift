// The protocol that measures the peers' clock offsets over unreliable datagrams.

public import Primitives

/// Probes the peers' clocks in round-robin order. The probe rate does not grow with the number of peers.
///
/// A request is the byte 1 and a nonce (8 bytes). A response is the byte 2, the nonce, the time in
/// microseconds since 1970 (8 bytes, signed), and the clock offsets that the responder has measured: a count,
/// then the node, offset and error bound of each entry, as varints.
public struct ClockProbes: Sendable {
    /// The interval between probes.
    public static let interval = Instant.TimeAmount.milliseconds(500)
    /// The shorter probe interval used at startup while some peers' offsets are unknown, and the maximum
    /// number of probes sent at that rate. A new node may soon become leader, so its clock should be verified
    /// early.
    static let startupInterval = Instant.TimeAmount.milliseconds(50), startupProbes: UInt64 = 100
    /// The maximum number of peer offsets that one probe response carries.
    static let maxRowLength = 64
    /// The maximum number of outstanding probes.
    static let maxOutstanding = 32

    /// One node's estimate of a peer's clock offset: the peer's time minus its own, in microseconds.
    public struct Entry: Sendable, Equatable {
        /// The peer.
        public var node: NodeID
        /// How far the peer's clock is ahead, and the error bound of that estimate.
        public var estimate, error: Int64
    }

    /// The offsets measured so far.
    public private(set) var offsets = PeerOffsets()
    /// The offsets that each peer has reported, and when the report arrived.
    public private(set) var rows: [NodeID: (entries: [Entry], heard: Instant)] = [:]
    /// The number of probes sent, responses accepted, and invalid or unexpected messages.
    public private(set) var probesSent: UInt64 = 0, responsesAccepted: UInt64 = 0, rejected: UInt64 = 0
    /// When the next probe is due.
    public private(set) var deadline: Instant

    private var peers: [NodeID]
    private var nextPeerIndex = 0
    private var random: SeededRandom
    private var outstanding: [(number: UInt64, peer: NodeID, asked: Instant)] = []

    /// Creates a prober for these peers. The first probe is due immediately.
    public init(peers: [NodeID], seed: UInt64, at now: Instant) {
        self.peers = peers
        random = SeededRandom(seed: seed)
        deadline = peers.isEmpty ? .never : now
    }

    /// Replaces the set of peers to probe.
    public mutating func setPeers(_ peers: [NodeID], at now: Instant) {
        self.peers = peers
        rows = rows.filter { peers.contains($0.key) }
        offsets.removeAll(except: peers)
        deadline = peers.isEmpty ? .never : now
    }

    /// Returns the next probe and its target if one is due. The nonce can't be guessed without observing the
    /// probes.
    public mutating func wake(at now: Instant) -> (peer: NodeID, payload: [UInt8])? {
        guard deadline <= now, !peers.isEmpty else { return nil }
        let isNew = offsets.count < peers.count && probesSent < Self.startupProbes
        deadline = now + (isNew ? Self.startupInterval : Self.interval)
        let peer = peers[nextPeerIndex % peers.count]
        nextPeerIndex += 1
        if outstanding.count == Self.maxOutstanding { outstanding.removeFirst() }
        let nonce = random.next()
        outstanding.append((nonce, peer, now))
        probesSent += 1
        var writer = ByteWriter(capacity: 9)
        writer.byte(ClockMessage.question.rawValue)
        writer.fixed(nonce)
        return (peer, writer.take())
    }

    /// Handles a request or a response, and returns the reply to a request. `clock` is this machine's
    /// wall-clock time in microseconds since 1970.
    public mutating func receive(
        _ payload: ArraySlice<UInt8>, from peer: NodeID, at now: Instant, clock: Int64
    ) -> [UInt8]? {
        var reader = ByteReader(payload)
        do throws(ByteReaderError) {
            switch ClockMessage(rawValue: try reader.byte()) {
            case .question:
                let nonce = try reader.fixed(UInt64.self)
                try reader.expectEnd()
                return response(to: nonce, at: now, clock: clock)
            case .answer: try handleResponse(&reader, from: peer, at: now)
            case nil: rejected += 1
            }
        } catch {
            rejected += 1
        }
        return nil
    }

    private func response(to nonce: UInt64, at now: Instant, clock: Int64) -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        writer.byte(ClockMessage.answer.rawValue)
        writer.fixed(nonce)
        writer.fixed(clock)
        let row = row(at: now, clock: clock)
        writer.varint(UInt64(row.count))
        for entry in row {
            writer.counter(entry.node)
            writer.signed(entry.estimate)
            writer.varint(UInt64(entry.error))
        }
        return writer.take()
    }

    private mutating func handleResponse(
        _ reader: inout ByteReader, from peer: NodeID, at now: Instant
    ) throws(ByteReaderError) {
        let nonce = try reader.fixed(UInt64.self)
        let clock = try reader.fixed(Int64.self)
        let count = try reader.count()
        guard count <= Self.maxRowLength else { throw .malformed }
        var entries: [Entry] = []
        for _ in 0..<count {
            let node = try reader.counter(NodeID.self)
            let estimate = try reader.signed()
            guard let error = Int64(exactly: try reader.varint()) else { throw .malformed }
            entries.append(Entry(node: node, estimate: estimate, error: error))
        }
        try reader.expectEnd()
        // Limit the time to about 2,000 years from the epoch, so that later arithmetic can't overflow.
        guard abs(clock / 1_000_000) < 63_000_000_000,
            let index = outstanding.firstIndex(where: { $0.number == nonce && $0.peer == peer })
        else {
            rejected += 1
            return
        }
        let request = outstanding.remove(at: index)
        offsets.record(ClockExchange(sentAt: request.asked, receivedAt: now, peerClock: clock), with: peer)
        rows[peer] = (entries, now)
        responsesAccepted += 1
    }

    /// Returns this node's estimates of its peers' offsets, given its own wall-clock time `clock`.
    public func row(at now: Instant, clock: Int64) -> [Entry] {
        var row: [Entry] = []
        for peer in peers.prefix(Self.maxRowLength) {
            guard let offset = offsets.offset(of: peer, at: now, wall: clock) else { continue }
            row.append(Entry(node: peer, estimate: offset.estimate, error: offset.error))
        }
        return row
    }

    /// Returns the time that a majority of the clocks agree on, counting this machine's.
    public func agreement(at now: Instant, clock: Int64) -> ClockAgreement? {
        let known = peers.compactMap { offsets.offset(of: $0, at: now, wall: clock) }
        return ClockAgreement(of: known, clocks: peers.count + 1)
    }
}
