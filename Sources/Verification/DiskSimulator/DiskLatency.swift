public import Primitives

/// How long the operations of a ``SimulatedDisk`` take.
public struct DiskLatency: Sendable, Equatable {
    /// The base latency of every operation.
    public var call: Instant.TimeAmount
    /// The additional latency of a file or directory sync. Each sync takes 0.5 to 1.5 times this.
    public var sync: Instant.TimeAmount
    /// The time to transfer one mebibyte from the disk (on a read) or to it (on a sync).
    public var perMebibyte: Instant.TimeAmount
    /// The number of stalls per million operations.
    public var stallsPerMillion: Int
    /// How long a stall lasts.
    public var stall: Range<Instant.TimeAmount>
    /// A multiplier for all latencies except stalls, to simulate a slow disk.
    public var factor: Int

    /// Creates a latency model. The defaults describe an ordinary SSD that never stalls.
    public init(
        call: Instant.TimeAmount = .microseconds(2), sync: Instant.TimeAmount = .microseconds(400),
        perMebibyte: Instant.TimeAmount = .milliseconds(2), stallsPerMillion: Int = 0,
        stall: Range<Instant.TimeAmount> = .milliseconds(50) ..< .seconds(2), factor: Int = 1
    ) {
        self.call = call
        self.sync = sync
        self.perMebibyte = perMebibyte
        self.stallsPerMillion = stallsPerMillion
        self.stall = stall
        self.factor = factor
    }

    /// No latency at all.
    public static let none = DiskLatency(call: .zero, sync: .zero, perMebibyte: .zero)
}
