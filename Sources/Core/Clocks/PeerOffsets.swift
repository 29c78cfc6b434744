// Estimates the peers' clock offsets. Round trips bound each offset, and Marzullo's algorithm finds the time
// that a majority agrees on.

public import Primitives

/// The bounds of a clock offset (a peer's time minus this machine's), in microseconds.
public struct OffsetInterval: Sendable, Equatable {
    /// The smallest and largest possible offset.
    public var lowerBound, upperBound: Int64

    /// Creates an interval. `lowerBound` must not exceed `upperBound`.
    public init(lowerBound: Int64, upperBound: Int64) {
        precondition(lowerBound <= upperBound)
        self.lowerBound = lowerBound
        self.upperBound = upperBound
    }

    init(at offset: Int64) { (lowerBound, upperBound) = (offset, offset) }

    /// The best estimate, which is the midpoint.
    public var estimate: Int64 { lowerBound + (upperBound - lowerBound) / 2 }
    /// The maximum error of ``estimate``.
    public var error: Int64 { (upperBound - lowerBound + 1) / 2 }

    func widened(by margin: Int64) -> OffsetInterval {
        OffsetInterval(lowerBound: lowerBound - margin, upperBound: upperBound + margin)
    }
}

/// One clock probe round trip. The peer read its clock at some point between the request and the response
/// (Cristian, "Probabilistic clock synchronization", 1989).
public struct ClockExchange: Sendable {
    /// When the request was sent and the response received, on this machine's monotonic clock.
    public var sentAt, receivedAt: Instant
    /// The time that the peer reported, in microseconds since 1970.
    public var peerClock: Int64

    /// Creates an exchange.
    public init(sentAt: Instant, receivedAt: Instant, peerClock: Int64) {
        self.sentAt = sentAt
        self.receivedAt = receivedAt
        self.peerClock = peerClock
    }

    /// The round-trip time.
    public var roundTrip: Instant.TimeAmount { receivedAt - sentAt }
}

/// The peers' clock offsets, estimated from the exchanges of the last few minutes.
///
/// Exchanges are stored relative to the monotonic clock, so a step of this machine's wall clock shifts all
/// offsets equally and invalidates none of them.
public struct PeerOffsets: Sendable {
    /// The number of exchanges kept per peer.
    static let maxExchanges = 8
    /// The age after which an exchange is ignored.
    static let maxAge = Instant.TimeAmount.seconds(300)
    /// Exchanges with a longer round trip are too imprecise to keep.
    static let maxRoundTrip = Instant.TimeAmount.seconds(5)
    /// The maximum relative drift of two clocks, in parts per million. Each of the two quartz oscillators is
    /// assumed to drift by at most 100 ppm.
    static let maxDriftPPM: Int64 = 200

    private var exchanges: [NodeID: [ClockExchange]] = [:]

    /// Creates an empty set of offsets.
    public init() {}

    /// The number of peers with a recorded exchange, including outdated ones.
    var count: Int { exchanges.count }

    /// Records an exchange. Earlier exchanges that contradict it are dropped, because the peer's clock must
    /// have been stepped.
    public mutating func record(_ exchange: ClockExchange, with peer: NodeID) {
        guard exchange.roundTrip >= .zero, exchange.roundTrip <= Self.maxRoundTrip else { return }
        let new = Self.interval(of: exchange, at: exchange.receivedAt)
        var known = exchanges[peer] ?? []
        known.removeAll { old in
            let old = Self.interval(of: old, at: exchange.receivedAt)
            return old.upperBound < new.lowerBound || new.upperBound < old.lowerBound
        }
        if known.count == Self.maxExchanges { known.removeFirst() }
        known.append(exchange)
        exchanges[peer] = known
    }

    mutating func removeAll(except peers: [NodeID]) {
        exchanges = exchanges.filter { peers.contains($0.key) }
    }

    /// Returns a peer's time minus this machine's wall-clock time `wall` (microseconds since 1970), or nil if
    /// there was no exchange in the last five minutes.
    public func offset(of peer: NodeID, at now: Instant, wall: Int64) -> OffsetInterval? {
        var best: OffsetInterval?
        for exchange in exchanges[peer] ?? [] where now - exchange.receivedAt <= Self.maxAge {
            let interval = Self.interval(of: exchange, at: now)
            // Each exchange's interval contains the true offset, so their intersection gives the tightest
            // bounds.
            best =
                best.map {
                    let lowerBound = max($0.lowerBound, interval.lowerBound)
                    return OffsetInterval(
                        lowerBound: lowerBound,
                        upperBound: max(lowerBound, min($0.upperBound, interval.upperBound)))
                } ?? interval
        }
        let origin = wall - now.nanoseconds / 1_000
        return best.map {
            OffsetInterval(lowerBound: $0.lowerBound - origin, upperBound: $0.upperBound - origin)
        }
    }

    /// Returns the shortest round-trip time to a peer and the age of the latest exchange.
    public func latest(of peer: NodeID, at now: Instant) -> (
        roundTrip: Instant.TimeAmount, age: Instant.TimeAmount
    )? {
        guard let known = exchanges[peer], let last = known.last,
            let shortest = known.map(\.roundTrip).min()
        else { return nil }
        return (shortest, now - last.receivedAt)
    }

    /// Returns the bounds of the peer's time minus the local monotonic clock.
    private static func interval(of exchange: ClockExchange, at now: Instant) -> OffsetInterval {
        // Widen each bound by one microsecond, because the peer's time and the local send and receive times
        // are rounded to microseconds.
        let lowerBound = exchange.peerClock - exchange.receivedAt.nanoseconds / 1_000 - 1
        let upperBound = exchange.peerClock - exchange.sentAt.nanoseconds / 1_000 + 1
        let age = max(0, (now - exchange.receivedAt).microseconds)
        return OffsetInterval(lowerBound: lowerBound, upperBound: upperBound).widened(
            by: age * maxDriftPPM / 1_000_000)
    }
}

/// The time that a majority of clocks agree on (Marzullo, "Maintaining the time in a distributed system",
/// 1984).
public struct ClockAgreement: Sendable, Equatable {
    /// The bounds of the agreed time minus this machine's time, in microseconds.
    public var interval: OffsetInterval
    /// The number of clocks that agree.
    public var agreeing: Int
    /// The total number of clocks, including those with an unknown offset.
    public var clocks: Int
    /// The margin by which each clock's interval had to be widened for a majority to agree, in microseconds,
    /// rounded up to a power of two. It is 0 if no margin was needed.
    public var disagreement: Int64

    /// Finds the smallest interval that a majority of `clocks` clocks agree on, counting this machine's.
    /// `offsets` holds the known peer offsets. Returns nil if too few are known, or no majority agrees within
    /// ten seconds.
    public init?(of offsets: [OffsetInterval], clocks: Int) {
        var majority = clocks / 2 + 1
        if isPlanted(.oneClockIsAMajority) { majority = 1 }
        guard offsets.count + 1 >= majority else { return nil }
        var margin: Int64 = 0
        while margin < 16_000_000 {
            let all = [OffsetInterval(lowerBound: 0, upperBound: 0)] + offsets
            let (interval, agreeing) = Self.bestIntersection(all.map { $0.widened(by: margin) })
            if agreeing >= majority {
                self.init(interval: interval, agreeing: agreeing, clocks: clocks, disagreement: margin)
                return
            }
            margin = max(1, margin * 2)
        }
        return nil
    }

    private init(interval: OffsetInterval, agreeing: Int, clocks: Int, disagreement: Int64) {
        self.interval = interval
        self.agreeing = agreeing
        self.clocks = clocks
        self.disagreement = disagreement
    }

    /// Marzullo's algorithm. Returns the smallest interval contained in the largest number of `intervals`,
    /// and that number.
    static func bestIntersection(_ intervals: [OffsetInterval]) -> (OffsetInterval, Int) {
        precondition(!intervals.isEmpty)
        // At equal positions, sort starts before ends, because intervals that touch share a point.
        var edges: [(place: Int64, isEnd: Bool)] = []
        for interval in intervals {
            edges.append((interval.lowerBound, false))
            edges.append((interval.upperBound, true))
        }
        edges.sort { ($0.place, $0.isEnd ? 1 : 0) < ($1.place, $1.isEnd ? 1 : 0) }
        var open = 0
        var bestCount = 0
        var best = intervals[0]
        for (index, edge) in edges.enumerated() {
            guard !edge.isEnd else {
                open -= 1
                continue
            }
            open += 1
            // The candidate interval runs from this start point to the next endpoint in `edges`. If that
            // endpoint is also a start, the next iteration replaces the candidate with one that more
            // intervals overlap.
            guard open >= bestCount, index + 1 < edges.count else { continue }
            let found = OffsetInterval(lowerBound: edge.place, upperBound: edges[index + 1].place)
            if open > bestCount || found.upperBound - found.lowerBound < best.upperBound - best.lowerBound {
                bestCount = open
                best = found
            }
        }
        return (best, bestCount)
    }
}
