/// One direction of a machine's network link while its bandwidth is limited.
struct ThinLine: Sendable {
    /// The payload size of one packet.
    private static let packet = 1_400
    /// The size of the queue in front of the link. The rest of a long message waits in its connection, so a
    /// short message on another connection waits for at most this much.
    private static let buffer = 16 << 10

    /// Bytes per second.
    private let rate: Int
    private var busyUntil: Int64 = 0

    init(rate: Int) { self.rate = rate }

    /// Queues a message, and returns the nanoseconds until it has been transferred.
    mutating func carry(_ bytes: Int, at time: Int64) -> Int64 {
        busyUntil = max(busyUntil, time) + duration(of: bytes)
        let inTurn = busyUntil - time
        return bytes > Self.packet ? inTurn : min(inTurn, duration(of: Self.buffer + bytes))
    }

    private func duration(of bytes: Int) -> Int64 { Int64(bytes) * 1_000_000_000 / Int64(rate) }
}

extension Network {
    /// The overhead of HTTP, TCP and IP per message.
    private static let frame = 200

    /// Limits a machine's bandwidth to `rate` bytes per second in each direction; nil removes the limit.
    mutating func limitLine(of node: Int, to rate: Int?) {
        thinLines[node] = rate.map { (ThinLine(rate: $0), ThinLine(rate: $0)) }
    }

    /// Returns the extra delay in nanoseconds that bandwidth limits add to a message sent now.
    mutating func carry(_ bytes: Int, on link: Int, at time: Int64) -> Int64 {
        let sending = thinLines[link / count]?.outward.carry(bytes + Self.frame, at: time)
        let receiving = thinLines[link % count]?.inward.carry(bytes + Self.frame, at: time)
        return max(sending ?? 0, receiving ?? 0)
    }
}
