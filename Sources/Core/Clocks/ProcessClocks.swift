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
    /// A counter is implausibly large: see ``ProcessClocks/maxObservedCount``.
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
    /// The largest count to which a client can move a clock. It leaves space for the events that follow.
    public static let maxObservedCount: UInt64 = 1 << 52
    /// The largest count to which a peer can move a clock. No peer reaches it by counting.
    private static let maxMergedCount: UInt64 = 3 << 51
    /// A count at most this far ahead of the local one is accepted even above those limits, so that clients
    /// can pass on the timestamps of a clock that has crossed them.
    private static let maxStep: UInt64 = 1 << 20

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

    /// Continues after the marks of an earlier process.
    public mutating func restore(_ marks: ClockMarks, at wall: WallTime) {
        lamport = max(lamport, marks.lamport)
        for (process, count) in marks.vector { vector.raise(process, to: count) }
        if marks.hybrid.wall.milliseconds <= wall.milliseconds + ClockMarks.maxLead {
            hybrid = max(hybrid, marks.hybrid)
        }
        guard !marks.isExact else { return }
        hybrid = max(
            hybrid, HybridTime(WallTime(milliseconds: wall.milliseconds + ClockMarks.restartLead + 1)))
    }

    /// Whether the hybrid clock is so far ahead of the wall clock that only a mark carries it over a crash.
    public func isAhead(of wall: WallTime) -> Bool {
        hybrid.wall.milliseconds > wall.milliseconds + ClockMarks.restartLead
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
        let limit: UInt64 = Self.maxObservedCount
        guard Self.accepts(stamp.lamport ?? 0, after: lamport, limit: limit) else {
            throw .tooLarge(.lamport)
        }
        for (process, count) in stamp.vector?.counts ?? [:] {
            guard Self.accepts(count, after: vector[process], limit: limit) else { throw .tooLarge(.vector) }
        }
        let merged = stamp.vector.map { vector.merged(with: $0) } ?? vector
        let size: Int = merged.counts.count + (merged[name] == 0 ? 1 : 0)
        guard size <= max(VectorTime.maxProcesses, vector.counts.count) else { throw .tooManyProcesses }
        advance(
            to: max(lamport, stamp.lamport ?? 0), max(hybrid, stamp.hybrid ?? hybrid), merged, at: wall)
    }

    /// Advances the clocks for the receipt of a peer's message. Each clock, and each entry of the vector, is
    /// merged separately.
    ///
    /// - Returns: The reason why a part of the stamp was ignored, if one was.
    public mutating func merge(_ stamp: Stamp, at wall: WallTime) -> ClockError? {
        var rejection: ClockError?
        var merged: VectorTime = vector
        for (process, count) in stamp.vector?.counts ?? [:] {
            if !Self.accepts(count, after: vector[process], limit: Self.maxMergedCount) {
                rejection = .tooLarge(.vector)
            } else if merged[process] == 0, merged.counts.count >= 2 * VectorTime.maxProcesses {
                // The limit is twice that of clients, whose names must not crowd out those of nodes.
                rejection = .tooManyProcesses
            } else {
                merged.raise(process, to: count)
            }
        }
        var count: UInt64 = stamp.lamport ?? 0
        if !Self.accepts(count, after: lamport, limit: Self.maxMergedCount) {
            (count, rejection) = (0, .tooLarge(.lamport))
        }
        var time: HybridTime = stamp.hybrid ?? hybrid
        do throws(ClockError) { try check(time, at: wall) } catch { (time, rejection) = (hybrid, error) }
        advance(to: max(lamport, count), max(hybrid, time), merged, at: wall)
        return rejection
    }

    private static func accepts(_ count: UInt64, after current: UInt64, limit: UInt64) -> Bool {
        count <= max(limit, current + maxStep) && count < maxCount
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
        // A time that this clock has already reached cannot move it.
        guard time > hybrid else { return }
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
