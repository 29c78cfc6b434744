package import Primitives
import Storage

/// Where a shard's log ends in its best surviving replica.
package struct SurvivorLog: Sendable {
    let shard: ShardID
    let history: HistoryID
    private let term: Term
    private let index: LogIndex

    package init(of shard: ShardID, history: HistoryID, term: Term, index: LogIndex) {
        self.shard = shard
        self.history = history
        self.term = term
        self.index = index
    }

    /// Whether the backups have committed entries that the log lacks, judged by their names.
    func isBehind(_ listing: BackupListing?) -> Bool {
        let coverage: BackupCoverage = BackupCoverage(
            listing?.files.keys.compactMap { BackupFileName($0) } ?? [],
            for: BackupOwner(node: "", writer: 0, history: history))
        guard case .full(_, let fullTerm)? = coverage.newestFull?.content else { return false }
        return fullTerm > term.rawValue || coverage.reaches(index.next)
    }
}
