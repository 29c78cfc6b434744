import Consensus
public import NodeSettings
import Primitives
import Store
import WAL

/// Determines whether the surviving data directories of a cluster contain all of its acknowledged writes.
///
/// Take the most advanced log and its last configuration. If every quorum of that configuration includes a
/// voter whose directory survived intact, this log holds every acknowledged write. No later configuration was
/// committed, because a survivor would have it. The previous configuration is covered too: its voters are the
/// same, or are the outgoing voters of the joint configuration.
public struct RecoveryAssessment: Sendable {
    /// The index of the most advanced directory in the list.
    public let best: Int
    /// For each directory, why it does not count as a voter; nil if it does.
    public let exclusions: [String?]
    /// Whether every acknowledged write is in the most advanced directory.
    public let isComplete: Bool
    /// The verdict in one sentence.
    public let verdict: String

    /// Throws if there is no directory, or if the directories do not all come from the same bootstrap or
    /// restore of one cluster.
    public init(_ directories: [RecoveredDirectory]) throws(StartError) {
        try self.init(evidence: directories.map(\.evidence))
    }

    init(evidence all: [RecoveryEvidence]) throws(StartError) {
        guard !all.isEmpty else { throw .usage("specify the remaining data directories") }
        for (index, one) in all.enumerated() {
            for other in all[..<index] {
                guard let conflict = other.conflict(with: one) else { continue }
                throw .usage(
                    "\(other.path) and \(one.path) are of different \(conflict): recover them separately")
            }
        }
        let best = all.indices.dropFirst().reduce(0) { all[$1].isAhead(of: all[$0]) ? $1 : $0 }
        self.best = best
        let founders = all.first { !$0.founders.isEmpty }?.founders.map(\.node)
        let configuration = all[best].configuration ?? founders.map { Configuration(voters: $0) }
        let exclusions = all.indices.map { Self.exclusion(of: $0, in: all, configuration) }
        self.exclusions = exclusions
        let doubt =
            "the last writes may have reached only the other nodes, so some may be missing."
        guard let configuration else {
            (isComplete, verdict) = (false, "The directories do not record the voters: \(doubt)")
            return
        }
        let present = Set(all.indices.filter { exclusions[$0] == nil }.map { all[$0].id })
        let groups = [configuration.voters, configuration.outgoing].filter { !$0.isEmpty }
        let short = groups.first { voters in
            voters.count { !present.contains($0) } >= Quorum.majority(of: voters.count)
        }
        let voters = short ?? configuration.voters
        let noun = configuration.members.count == voters.count ? "member" : "voter"
        let total = voters.count == 1 ? "1 \(noun)" : "\(voters.count) \(noun)s"
        let found = voters.count(where: present.contains)
        let verb = found == 1 ? "is" : "are"
        let count =
            (configuration.isJoint ? "A membership change was in progress. " : "")
            + "\(found) of \(total) \(verb) here"
        isComplete = short == nil
        verdict = "\(count): " + (short == nil ? "everything that was acknowledged is there." : doubt)
    }

    private static func exclusion(
        of index: Int, in all: [RecoveryEvidence], _ configuration: Configuration?
    ) -> String? {
        let own = all[index]
        if all[..<index].contains(where: { $0.id == own.id }) { return "this node is listed twice" }
        if let gap = all.lazy.filter({ $0.id == own.id }).compactMap(\.gap).first { return gap }
        if own.history == nil, all.contains(where: { $0.history != nil }) {
            return "it has no history identifier, so it may come from another bootstrap or restore"
        }
        // One directory has a history ID (the cluster's random identity), but a more advanced one has none.
        // The two can't come from the same bootstrap or restore.
        if all.contains(where: { $0.history == nil && own.history != nil && $0.isAhead(of: own) }) {
            return "a directory that may come from another bootstrap or restore has a more advanced log"
        }
        guard let configuration, !configuration.isVoter(own.id) else { return nil }
        return configuration.contains(own.id) ? "it was a learner" : "it is not in the last configuration"
    }
}

/// The facts about one data directory that a ``RecoveryAssessment`` needs.
struct RecoveryEvidence: Sendable {
    var path: String
    var id: NodeID
    var cluster: ClusterID
    var history: HistoryID?
    /// The disks that bootstrapped the cluster; empty if unknown.
    var founders: [BootstrapDisk] = []
    var last: LogPosition
    var revision: Revision
    /// The last configuration in the log; nil if the directory records none.
    var configuration: Configuration?
    /// Why the directory may lack entries that its node acknowledged; nil if it is intact.
    var gap: String?
    /// The carried shards, and the sealed copy of the own store, whose states are complete.
    var shards: [ShardRecord] = []
    var hasOwnStore: Bool = true

    func isAhead(of other: RecoveryEvidence) -> Bool {
        (last.term, last.index) > (other.last.term, other.last.index)
    }

    /// Returns how the two directories are known to conflict, or nil.
    fileprivate func conflict(with other: RecoveryEvidence) -> String? {
        if cluster != other.cluster { return "clusters" }
        if let history, let theirs = other.history, history != theirs {
            return "histories (\(history) and \(theirs))"
        }
        if !founders.isEmpty, !other.founders.isEmpty, founders != other.founders {
            return "histories (they were bootstrapped separately)"
        }
        if last == other.last, revision != other.revision {
            return "histories (their states differ at entry \(last.index))"
        }
        return nil
    }
}
