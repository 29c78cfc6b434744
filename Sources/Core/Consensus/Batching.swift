import Primitives

/// Decides when a busy leader releases new entries and commit index updates.
///
/// A round of replication costs a disk sync on every node and a request to every peer, however few entries
/// it carries. As in Nagle's algorithm, new entries therefore wait while the previous batch is uncommitted.
/// The wait is bounded, so rounds still overlap on slow links and disks. A lone write never waits.
struct Batching: Sendable {
    /// The last index that was released to the disk and the peers.
    private var end = LogIndex.zero
    /// The latest time for releasing the next batch.
    private var releaseAt = Instant.zero
    /// Whether the last batch closely followed its predecessor, so that another is likely.
    private var isBusy = false
    private var isHoldingEntries = false
    private var commitUpdateAt = Instant.never

    /// When something that is held back must be released.
    var deadline: Instant { min(isHoldingEntries ? releaseAt : .never, commitUpdateAt) }

    /// Returns whether the entries up to `lastIndex` must wait. If not, the caller must release them.
    mutating func holdsEntries(
        upTo lastIndex: LogIndex, commit: LogIndex, delay: Instant.TimeAmount, at now: Instant
    ) -> Bool {
        isHoldingEntries = lastIndex > end && commit < end && now < releaseAt
        guard !isHoldingEntries, lastIndex > end else { return isHoldingEntries }
        (end, isBusy, releaseAt) = (lastIndex, now < releaseAt, now + delay)
        return false
    }

    /// Whether a commit index update may wait for the next append, which would carry it.
    func mayHoldCommitUpdate(at now: Instant) -> Bool { isBusy && now < commitUpdateAt }

    /// Records whether any peer's commit index update is being held back.
    mutating func setHoldsCommitUpdate(_ isHeld: Bool, delay: Instant.TimeAmount, at now: Instant) {
        let limit = now + Instant.TimeAmount(nanoseconds: delay.nanoseconds / 4)
        commitUpdateAt = isHeld ? min(commitUpdateAt, limit) : .never
    }

    /// Ends all current waits.
    mutating func release() { (releaseAt, isBusy) = (.zero, false) }
}
