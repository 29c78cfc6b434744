public import Primitives

/// The logical timestamps attached to a message, one for each kind of clock that its sender keeps.
public struct Stamp: Sendable, Equatable {
    /// A Lamport timestamp (Lamport, "Time, Clocks, and the Ordering of Events", 1978).
    public var lamport: UInt64?
    /// A hybrid logical clock timestamp.
    public var hybrid: HybridTime?
    /// A vector timestamp.
    public var vector: VectorTime?

    /// Creates a stamp.
    public init(lamport: UInt64? = nil, hybrid: HybridTime? = nil, vector: VectorTime? = nil) {
        self.lamport = lamport
        self.hybrid = hybrid
        self.vector = vector
    }

    /// Compares two stamps by the most informative clock that both have. Vector clocks give the exact causal
    /// order. Lamport and hybrid clocks show only that the event with the larger timestamp did not happen
    /// first. Returns nil if the stamps share no clock.
    public func compared(with other: Stamp) -> (order: CausalOrder, by: ClockKind)? {
        if let one = vector, let two = other.vector { return (one.compared(with: two), .vector) }
        if let one = hybrid, let two = other.hybrid { return (CausalOrder(one, two), .hybrid) }
        if let one = lamport, let two = other.lamport { return (CausalOrder(one, two), .lamport) }
        return nil
    }
}

/// A kind of logical clock. The raw values appear in requests and responses.
public enum ClockKind: String, Sendable {
    case lamport
    case hybrid = "hlc"
    case vector
}

/// The reason why a received logical timestamp (``Stamp``) was rejected. The local clocks are left unchanged.
public enum ClockError: Error, Sendable, Equatable {
    /// The received hybrid time is too far ahead of this machine's clock. Either the sender's clock or this
    /// one is wrong, and adopting a wrong time would spread it to all nodes.
    case ahead(milliseconds: Int64, limit: Instant.TimeAmount)
    /// A counter is implausibly large: it has reached ``ProcessClocks/maxCount``.
    case tooLarge(ClockKind)
    /// The merged vector would exceed the maximum number of processes.
    case tooManyProcesses
}

/// The logical clocks of one process. Every local event advances all of them, and receiving a message moves
/// them past the sender's.
public struct ProcessClocks: Sendable {
    /// The maximum event count. JSON numbers up to this value are exact in all implementations (RFC 8259,
    /// section 6).
    public static let maxCount: UInt64 = (1 << 53) - 1

    /// The name that identifies this process in vector timestamps.
    public let name: String
    /// How far an incoming hybrid time may be ahead of this machine's clock.
    public let maximumSkew: Instant.TimeAmount
    /// The Lamport clock: 0 before the first event.
    public private(set) var lamport: UInt64 = 0
    /// The hybrid logical clock.
    public private(set) var hybrid = HybridTime(WallTime(milliseconds: 0))
    /// The vector clock.
    public private(set) var vector: VectorTime

    /// Creates the clocks of a process that has had no events.
    ///
    /// - Parameter startCount: The process's initial entry in the vector. It must exceed the counts of
    ///   earlier processes with this name, which peers remember. The start time in microseconds does.
    public init(name: String, startCount: UInt64 = 0, maximumSkew: Instant.TimeAmount = .seconds(10)) {
        self.name = name
        vector = VectorTime([name: min(startCount, Self.maxCount / 2)]) ?? VectorTime()
        self.maximumSkew = maximumSkew
    }

    /// The timestamps of the last event.
    public var stamp: Stamp { Stamp(lamport: lamport, hybrid: hybrid, vector: vector) }

    /// Advances the clocks for a local event or a send.
    ///
    /// - Parameter wall: This machine's wall-clock time, which may move backwards.
    public mutating func tick(at wall: WallTime) { advance(to: lamport, hybrid, vector, at: wall) }

    /// Advances the clocks for the receipt of a message with this stamp.
    ///
    /// - Throws: ``ClockError`` if the stamp is rejected. The clocks are then unchanged.
    public mutating func observe(_ stamp: Stamp, at wall: WallTime) throws(ClockError) {
        if let hybrid = stamp.hybrid { try check(hybrid, at: wall) }
        if let lamport = stamp.lamport, lamport >= Self.maxCount { throw .tooLarge(.lamport) }
        guard stamp.vector?.counts.values.allSatisfy({ $0 < Self.maxCount }) ?? true else {
            throw .tooLarge(.vector)
        }
        let merged = stamp.vector.map { vector.merged(with: $0) } ?? vector
        guard merged.counts.count + (merged[name] == 0 ? 1 : 0) <= VectorTime.maxProcesses else {
            throw .tooManyProcesses
        }
        advance(
            to: max(lamport, stamp.lamport ?? 0), max(hybrid, stamp.hybrid ?? hybrid), merged, at: wall)
    }

    /// Returns the hybrid timestamp for an outgoing internal message between nodes. Internal messages do not
    /// count as events, so the Lamport and vector clocks do not advance.
    public mutating func timestampForSend(at wall: WallTime) -> HybridTime {
        hybrid = max(HybridTime(wall), hybrid.next)
        return hybrid
    }

    /// Advances the hybrid clock past the timestamp of an incoming internal message.
    ///
    /// - Throws: ``ClockError`` if the time is too far ahead. The clock is then unchanged.
    public mutating func follow(_ time: HybridTime, at wall: WallTime) throws(ClockError) {
        try check(time, at: wall)
        hybrid = max(HybridTime(wall), max(hybrid, time).next)
    }

    private func check(_ time: HybridTime, at wall: WallTime) throws(ClockError) {
        let (ahead, overflowed) = time.wall.milliseconds.subtractingReportingOverflow(wall.milliseconds)
        guard time.wall <= wall || !overflowed && ahead <= Int64(maximumSkew.milliseconds) else {
            throw .ahead(milliseconds: overflowed ? .max : ahead, limit: maximumSkew)
        }
    }

    /// Advances the clocks for one new event, which is ordered after all the given timestamps.
    private mutating func advance(
        to lamport: UInt64, _ hybrid: HybridTime, _ vector: VectorTime, at wall: WallTime
    ) {
        self.lamport = lamport + 1
        self.hybrid = max(HybridTime(wall), hybrid.next)
        self.vector = vector
        self.vector.increment(name)
    }
}
