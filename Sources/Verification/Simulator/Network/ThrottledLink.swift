/// One direction of a machine's network link while its bandwidth is limited.
struct ThrottledLink: Sendable {
    /// The payload size of one packet.
    private static let packetBytes = 1_400
    /// The size of the link's send queue. A long message occupies at most this much of the queue, so a short
    /// message on another connection never waits behind more than this many bytes.
    private static let bufferBytes = 16 << 10

    /// Bytes per second.
    private let rate: Int
    private var busyUntil: Int64 = 0

    init(rate: Int) { self.rate = rate }

    /// Queues a message, and returns the nanoseconds until it has been transferred.
    mutating func transferDelay(_ bytes: Int, at time: Int64) -> Int64 {
        busyUntil = max(busyUntil, time) + duration(of: bytes)
        let queuedDelay = busyUntil - time
        return bytes > Self.packetBytes
            ? queuedDelay : min(queuedDelay, duration(of: Self.bufferBytes + bytes))
    }

    private func duration(of bytes: Int) -> Int64 { Int64(bytes) * 1_000_000_000 / Int64(rate) }
}

extension Network {
    /// The overhead of HTTP, TCP and IP per message.
    private static let overheadBytes = 200

    /// Limits a machine's bandwidth to `rate` bytes per second in each direction; nil removes the limit.
    mutating func limitBandwidth(of node: Int, to rate: Int?) {
        throttledLinks[node] = rate.map { (ThrottledLink(rate: $0), ThrottledLink(rate: $0)) }
    }

    /// Returns the extra delay in nanoseconds that bandwidth limits add to a message sent now.
    mutating func transferDelay(_ bytes: Int, on link: Int, at time: Int64) -> Int64 {
        let sending = throttledLinks[link / count]?.outward.transferDelay(
            bytes + Self.overheadBytes, at: time)
        let receiving = throttledLinks[link % count]?.inward.transferDelay(
            bytes + Self.overheadBytes, at: time)
        return max(sending ?? 0, receiving ?? 0)
    }
}
