import Consensus
import NodeSettings
import Platform
import Primitives
import Replication
import Storage
import Store

/// Begins a new history of backups when the location has files of another log under this one's ID, as after
/// a rollback of all disks, or beside a clone.
final class BranchProposer: EnvironmentAccess {
    private struct Suspect {
        let file: BackupFileName
        let since: Instant
        let isAtStart: Bool
    }

    /// A file may be ahead of a follower for a moment.
    private static let rootDelay: Instant.TimeAmount = .milliseconds(500)
    /// A namespace waits longer, because it would branch again if the root group does.
    private static let namespaceDelay: Instant.TimeAmount = .seconds(3)
    private static let retryInterval: Instant.TimeAmount = .seconds(2)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private var suspect: Suspect?
    private var nextProposal: Instant = .zero
    private var nextActivity: Instant = .never
    /// Why the history can't be continued.
    private(set) var failure: String?
    /// Whether the root group has branched, and this namespace has yet to follow.
    private(set) var isFollowing: Bool = false

    init(core: ReplicaCore, submitter: CommandSubmitter) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
    }

    var isSettled: Bool { suspect == nil && !isFollowing }

    func reset() { (suspect, failure, isFollowing) = (nil, nil, false) }

    func examine(_ coverage: BackupCoverage, isAtStart: Bool) {
        guard suspect == nil, let file = coverage.foreignFile(to: core.keyspace.logChain, at: applied) else {
            return
        }
        suspect = Suspect(file: file, since: now, isAtStart: isAtStart)
    }

    /// Causes a new file, whose name tells another cluster in the location that this idle one still runs.
    func showActivity() { nextActivity = now + Self.retryInterval }

    /// `group` is nil for the root group.
    func advance(in group: GroupID?, isCurrent: Bool) {
        guard let history = core.keyspace.backupHistory else { return }
        if nextActivity <= now {
            nextActivity = .never
            submitter.submitInternal(.agree(core.keyspace.agreedLevel))
        }
        let generation: UInt64 = core.keyspace.backupBranch?.generation ?? 0
        var action: BranchBackups = BranchBackups()
        action.from = history
        isFollowing = false
        if let group, let root = configuration.backups.branch, group <= root.lastGroup,
            root.generation > generation
        {
            isFollowing = true
            action.generation = root.generation
            action.isRollback = root.isRollback
        } else if let suspect, confirm(suspect, after: group == nil ? Self.rootDelay : Self.namespaceDelay),
            isCurrent
        {
            if failure == nil {
                failure = "\(suspect.file.text) is of another log, as after a rollback or a copy of the disks"
                report(.warning("the backups can't continue the history \(history): \(failure ?? "")"))
            }
            action.foreignIndex = LogIndex(suspect.file.last)
            action.foreignDigest = suspect.file.digest
            action.generation = group == nil ? generation + 1 : generation
            action.isRollback = suspect.isAtStart
        } else {
            return
        }
        guard core.keyspace.replicatesBackups, nextProposal <= now else { return }
        nextProposal = now + Self.retryInterval
        action.to = HistoryID(max(1, Entropy.seed()))
        submitter.submitInternal(.act(AnyAction(action)))
    }

    private var applied: LogIndex { core.keyspace.appliedIndex }

    private func confirm(_ suspect: Suspect, after delay: Instant.TimeAmount) -> Bool {
        let last: LogIndex = LogIndex(suspect.file.last)
        guard last > applied || core.keyspace.logChain.contradicts(suspect.file.digest, at: last) else {
            reset()
            return false
        }
        return now - suspect.since >= delay
    }
}
