package import Primitives
package import Store

/// The log entries of one history that a destination's files contain, judged by their names.
package struct BackupCoverage: Sendable {
    /// The files that any node has written for this history.
    private var all: [BackupFileName]
    private var own: [BackupFileName]

    package init(_ files: [BackupFileName], for owner: BackupOwner) {
        all = files.filter { $0.isCommitted && ($0.tag == owner.tag || owner.owns($0)) }
        own = all.filter(owner.owns)
    }

    /// Returns the entry after which a replica continues the incremental files, if its log begins after
    /// `logBase`; nil if there are no files.
    ///
    /// A node continues its own files if it can. A replica that has moved here continues those of the other
    /// nodes, or else copies its whole log, because its predecessor may still write the entries before that.
    package func resumeIndex(logBase: LogIndex) -> LogIndex? {
        if let end = Self.end(of: own), end >= logBase { return end }
        return Self.end(of: all).map { max($0, logBase) }
    }

    /// The same for a log that ends at `end`, and that another group may have continued.
    ///
    /// A full backup at the end says nothing about the entries before it.
    package func resumeIndex(logBase: LogIndex, end: LogIndex) -> LogIndex? {
        upTo(end).only { !$0.isFull || $0.last < end.rawValue }.resumeIndex(logBase: logBase)
            ?? upTo(end).resumeIndex(logBase: logBase)
    }

    /// Leaves out the files with entries after `end`.
    package func upTo(_ end: LogIndex) -> BackupCoverage { only { $0.last <= end.rawValue } }

    private func only(_ isIncluded: (BackupFileName) -> Bool) -> BackupCoverage {
        var part: BackupCoverage = self
        part.all = all.filter(isIncluded)
        part.own = own.filter(isIncluded)
        return part
    }

    /// Returns the last entry before a gap that this node has left, if its log no longer reaches back to it.
    package func gap(before logBase: LogIndex) -> LogIndex? {
        guard !own.isEmpty, let end = Self.end(of: all), end < logBase else { return nil }
        return end
    }

    /// Returns whether a full backup, and the incremental files that follow it without a gap, reach `index`.
    package func reaches(_ index: LogIndex) -> Bool { lastRestorable.map { $0 >= index } ?? false }

    /// Returns a file that contradicts a log, or else the one that reaches furthest beyond its end.
    package func foreignFile(to chain: LogChain, at end: LogIndex) -> BackupFileName? {
        contradiction(of: chain, upTo: end) ?? all.filter { $0.last > end.rawValue }.max { $0.last < $1.last }
    }

    package func contradiction(of chain: LogChain, upTo end: LogIndex) -> BackupFileName? {
        all.first { $0.last <= end.rawValue && chain.contradicts($0.digest, at: LogIndex($0.last)) }
    }

    /// The full backup with the most entries.
    package var newestFull: BackupFileName? {
        all.filter(\.isFull).max { ($0.last, $0.time) < ($1.last, $1.time) }
    }

    /// The last entry that a restore can reach; nil without a full backup.
    package var lastRestorable: LogIndex? {
        guard var end: UInt64 = newestFull?.last else { return nil }
        for file in all.sorted(by: { $0.first < $1.first }) where file.last > end && file.first <= end + 1 {
            end = file.last
        }
        return LogIndex(end)
    }

    /// A newer full backup does not count, because it can't restore the times before it.
    private static func end(of files: [BackupFileName]) -> LogIndex? {
        (files.filter { !$0.isFull }.map(\.last).max() ?? files.map(\.last).max()).map { LogIndex($0) }
    }
}
