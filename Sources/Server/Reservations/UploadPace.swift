public import Primitives

/// Decides when a client that holds memory for its input has to give it up. It may be as slow as it likes
/// until another reservation is denied.
public struct UploadPace: Sendable {
    private static let maxPause: Instant.TimeAmount = .seconds(2)
    private static let minBytesPerSecond: Int = 64 << 10

    /// When the client falls behind, unless it sends more.
    public private(set) var deadline: Instant
    private let denialCount: Int

    /// Begins to watch a client that has just got its memory.
    public init(in pool: BufferPool, at now: Instant) {
        deadline = now + Self.maxPause
        denialCount = pool.denialCount
    }

    /// Records input from the client.
    public mutating func record(bytes: Int, at now: Instant) {
        let earned: Instant.TimeAmount = .milliseconds(bytes * 1_000 / Self.minBytesPerSecond)
        deadline = min(now + Self.maxPause, max(deadline, now.earlier(by: Self.maxPause)) + earned)
    }

    /// Records that a request of the client was served, which has used a part of its input.
    public mutating func renew(at now: Instant) { deadline = now + Self.maxPause }

    /// Returns whether the client is behind, and others need its memory.
    public func mustYield(in pool: BufferPool, at now: Instant) -> Bool {
        deadline <= now && pool.denialCount != denialCount
    }
}
