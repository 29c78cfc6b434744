package import Primitives

/// Estimates how long a slow disk takes to make a vote durable.
///
/// An election needs a sync on the candidate and then one on each voter. With fixed timeouts, nodes with slow
/// disks would abandon every election just before it succeeds.
struct SyncLatency: Sendable {
    /// The usual timeouts allow for syncs up to this long.
    private static let minimum: Instant.TimeAmount = .milliseconds(100)
    private static let maximum: Instant.TimeAmount = .seconds(1)

    private var lastSample: Instant.TimeAmount = .zero
    /// The time for one vote, which may wait for a sync in progress. Zero if the disk is fast.
    private(set) var allowance: Instant.TimeAmount = .zero

    mutating func record(_ sample: Instant.TimeAmount) {
        // A single slow sync says nothing about the next one.
        let latency: Instant.TimeAmount = min(sample, lastSample, Self.maximum)
        allowance = latency > Self.minimum ? latency * 2 : .zero
        lastSample = sample
    }
}

extension Raft {
    /// Records how long the disk took for a write.
    package mutating func recordSync(taking duration: Instant.TimeAmount) { syncLatency.record(duration) }
}
