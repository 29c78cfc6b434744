import Primitives

/// Decides when a busy leader proposes queued writes, and when it sends commit index updates.
///
/// A round of replication costs a disk sync on every node and a request to every peer, however few entries
/// it carries. As in Nagle's algorithm, writes therefore wait while the previous batch is uncommitted. The
/// wait is bounded, so rounds still overlap on slow links and disks. A lone write never waits.
struct Batching: Sendable {
    /// A batch of this size is worth its round.
    private static let fullCount: Int = 32
    private static let fullBytes: Int = 64 << 10

    /// The least time between the small batches of concurrent clients, even after a commit.
    var minInterval: Instant.TimeAmount = .zero
    private var keepsInterval: Bool = false
    private let delay: Instant.TimeAmount
    /// The last index of the latest batch, until it is committed.
    private var uncommitted: LogIndex?
    /// The latest time for proposing the next batch.
    private(set) var proposeAt = Instant.zero
    /// Whether the latest batch closely followed its predecessor, so that another is likely.
    private var isBusy = false
    /// Until when followers are assumed to have clients that wait for the commit index.
    private var followersWaitUntil = Instant.zero
    /// Until when commit index updates wait for the next batch, which would carry them.
    private(set) var commitUpdateAt: Instant?

    init(delay: Instant.TimeAmount) { self.delay = delay }

    func holdsWrites(count: Int, at now: Instant) -> Bool {
        now < proposeAt && (uncommitted != nil || keepsInterval && count < Self.fullCount)
    }

    mutating func recordBatch(
        endingAt index: LogIndex, count: Int, bytes: @autoclosure () -> Int, at now: Instant
    ) {
        let isConcurrent: Bool = count > 1 || uncommitted != nil
        keepsInterval =
            minInterval > delay && isConcurrent && count < Self.fullCount && bytes() < Self.fullBytes
        uncommitted = index
        isBusy = now < proposeAt && !keepsInterval
        proposeAt = now + (keepsInterval ? minInterval : delay)
        releaseCommitUpdate()
    }

    mutating func recordCommit(_ commit: LogIndex, at now: Instant) {
        if let due = commitUpdateAt, due <= now { releaseCommitUpdate() }
        guard let end = uncommitted, end <= commit else { return }
        uncommitted = nil
        guard isBusy, followersWaitUntil <= now else { return }
        commitUpdateAt = now + .microseconds(500)
    }

    /// Records a read or write from a follower's client.
    mutating func recordFollowerRequest(at now: Instant) {
        followersWaitUntil = now + .milliseconds(100)
        releaseCommitUpdate()
    }

    mutating func releaseWrites() { proposeAt = .zero }
    mutating func releaseCommitUpdate() { commitUpdateAt = nil }
}
