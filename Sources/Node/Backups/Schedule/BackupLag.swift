package import Primitives

/// Bounds the age of the oldest applied entry that a replica's backups can't restore.
///
/// It works with facts of one form: no entry after index I was committed before time T. Dropping such a fact
/// only loosens the bound.
package struct BackupLag {
    private struct Bound {
        let index: LogIndex
        let time: Instant
    }

    private static let resolution: Instant.TimeAmount = .milliseconds(100)
    private static let maxBounds: Int = 256

    /// No entry was committed before this time.
    private let origin: Instant
    /// The last entry that a restore can reach; zero without a full backup.
    package private(set) var restorable: LogIndex = .zero
    /// No write after ``restorable`` was committed before this time.
    package private(set) var completeUntil: Instant
    /// The bounds beyond ``restorable``.
    private var pending: [Bound] = []
    private var applied: Bound
    private var nextSample: Instant
    /// The latest incremental files that have no gap between them.
    private var chain: (after: LogIndex, last: LogIndex)?

    package init(origin: Instant) {
        self.origin = origin
        completeUntil = origin
        applied = Bound(index: .zero, time: origin)
        nextSample = origin
    }

    package var isComplete: Bool { applied.index <= restorable }

    package func age(at now: Instant) -> Instant.TimeAmount {
        isComplete ? .zero : max(.zero, now - completeUntil)
    }

    /// Records that none of the applied entries after ``restorable`` is a write.
    package mutating func skipToApplied() { completeUntil = max(completeUntil, applied.time) }

    /// Records that the replica has applied `index`, and that no later entry was committed before `time`.
    package mutating func recordApplied(_ index: LogIndex, asOf time: Instant) {
        if index > applied.index, applied.time >= nextSample {
            addBound(after: applied.index, applied.time)
            nextSample = applied.time + Self.resolution
        }
        applied = Bound(index: index, time: max(time, applied.time))
        if index <= restorable { completeUntil = max(completeUntil, applied.time) }
    }

    /// Records that no entry after `index` was committed before `time`.
    package mutating func addBound(after index: LogIndex, _ time: Instant) {
        guard index > restorable else {
            completeUntil = max(completeUntil, time)
            return
        }
        if pending.count == Self.maxBounds {
            pending = stride(from: 0, to: pending.count, by: 2).map { pending[$0] }
        }
        pending.append(Bound(index: index, time: time))
    }

    /// Records a complete full backup, or other proof that a restore can reach `index`.
    package mutating func recordRestorable(_ index: LogIndex) { move(to: max(restorable, index)) }

    /// Records an incremental file. It counts only once a full backup leads up to it.
    package mutating func recordIncremental(after previous: LogIndex, upTo last: LogIndex) {
        let start: LogIndex? = chain.flatMap { $0.last == previous ? $0.after : nil }
        chain = (start ?? previous, last)
        move(to: restorable)
    }

    /// Adopts the result of a listing, which is lower than ``restorable`` if files have been deleted.
    package mutating func recordListing(lastRestorable index: LogIndex?) { move(to: index ?? .zero) }

    /// Records that files have vanished, so that the incremental files written so far prove nothing.
    package mutating func recordLoss(lastRestorable index: LogIndex?) {
        chain = nil
        recordListing(lastRestorable: index)
    }

    private mutating func move(to index: LogIndex) {
        var end: LogIndex = index
        if let chain, end > .zero, chain.after <= end { end = max(end, chain.last) }
        if end < restorable { completeUntil = origin }
        restorable = end
        for bound in pending + [applied] where bound.index <= end {
            completeUntil = max(completeUntil, bound.time)
        }
        pending.removeAll { $0.index <= end }
    }
}
