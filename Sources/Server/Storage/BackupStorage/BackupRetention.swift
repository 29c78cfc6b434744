// Decides which backup files a node may delete.
package import Primitives

/// The retention policy: keep the newest `count` backups, and all files needed to restore to any time within
/// the last `span`.
///
/// A count alone could cover too short a period, because restarts and gaps in the incremental files cause
/// extra backups.
package struct BackupRetention: Sendable {
    private static let refreshesPerSpan: Int64 = 4

    package var count: Int
    /// The period that must remain restorable, in milliseconds.
    package let span: Int64
    /// The age in milliseconds at which an unchanged store gets a new full backup, so that a lifecycle rule
    /// never deletes its only one.
    package var refreshAge: Int64 { span / Self.refreshesPerSpan }

    /// Sets `span` to the period that `count` backups at this interval cover.
    package init(count: Int, interval: Instant.TimeAmount) {
        self.count = count
        span = interval.milliseconds * Int64(count - 1)
    }

    /// Returns the expired files, oldest first, each backup before the incremental files that follow it.
    package func expired(_ files: [BackupFileName], at now: WallTime) -> [BackupFileName] {
        // The log orders the files, because the clock may have been wrong.
        let backups: [BackupFileName] = files.filter(\.isFull).sorted {
            ($0.last, $0.time) > ($1.last, $1.time)
        }
        let start = WallTime(milliseconds: now.milliseconds - span)
        // Until a backup covers the span, even older incremental files are needed: after a move, they
        // continue those of the previous replica.
        guard let covering = backups.firstIndex(where: { $0.time <= start }) else { return [] }
        let kept = max(count, covering + 1)
        guard let oldest = backups.prefix(kept).map(\.last).min() else { return [] }
        let changes = files.filter { !$0.isFull && $0.last <= oldest }
        return (Array(backups.dropFirst(kept)) + changes).sorted { ($0.last, $1.first) < ($1.last, $0.first) }
    }

    /// Returns the full backup from which the whole span can be restored, whichever node wrote it; nil if the
    /// backups of this history do not reach back that far. All nodes that see the same files choose the same.
    package func spanBase(among files: [BackupFileName], tag: UInt64, at now: WallTime) -> BackupFileName? {
        files.filter { $0.isFull && $0.tag == tag && $0.time.milliseconds <= now.milliseconds - span }
            .max { ($0.last, $0.time, $0.node) < ($1.last, $1.time, $1.node) }
    }

    /// Returns whether `base` makes a file of the same history unnecessary for every time in the span.
    package func isSuperseded(_ file: BackupFileName, by base: BackupFileName, at now: WallTime) -> Bool {
        file != base && file.tag == base.tag && file.last <= base.last
            && (file.last < base.last || file.time.milliseconds <= now.milliseconds - span)
    }
}
