/// One direction of the line between a machine and all others, where it carries little.
struct ThinLine: Sendable {
    /// What one packet holds.
    private static let packet = 1_400
    /// What may wait before the line. A connection keeps the rest of a long message to itself, so a short one
    /// of another connection waits for no more than this.
    private static let buffer = 16 << 10

    /// Bytes a second.
    private let rate: Int
    private var busyUntil: Int64 = 0

    init(rate: Int) { self.rate = rate }

    /// After how many nanoseconds a message has passed that comes now.
    mutating func carry(_ bytes: Int, at time: Int64) -> Int64 {
        busyUntil = max(busyUntil, time) + duration(of: bytes)
        let inTurn = busyUntil - time
        return bytes > Self.packet ? inTurn : min(inTurn, duration(of: Self.buffer + bytes))
    }

    private func duration(of bytes: Int) -> Int64 { Int64(bytes) * 1_000_000_000 / Int64(rate) }
}

extension Network {
    /// What HTTP, TCP and IP add to a message.
    private static let frame = 200

    /// A machine's line carries so many bytes a second in each direction; nil: as many as anybody sends.
    mutating func limitLine(of node: Int, to rate: Int?) {
        thinLines[node] = rate.map { (ThinLine(rate: $0), ThinLine(rate: $0)) }
    }

    /// How many nanoseconds longer a message takes that is sent now, because lines are thin.
    mutating func carry(_ bytes: Int, on link: Int, at time: Int64) -> Int64 {
        let sending = thinLines[link / count]?.outward.carry(bytes + Self.frame, at: time)
        let receiving = thinLines[link % count]?.inward.carry(bytes + Self.frame, at: time)
        return max(sending ?? 0, receiving ?? 0)
    }
}
