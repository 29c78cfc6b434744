import Consensus
import NodeSettings
import Primitives
import Replication
import Store

/// On the leader of a move's source, sends the shard through the destination's log, and seals it.
///
/// One step is in flight at a time. After a change of leader, the new one begins a further attempt.
final class ShardSender: EnvironmentAccess {
    private enum Stage {
        case begin, copy, follow, arrived
    }

    /// Small steps leave room for the clients' writes in the destination's log.
    private static let stepBytes: Int = 256 << 10
    private static let maxJournalBytes: Int = 128 << 20
    /// The shard is sealed once a step with fewer bytes has brought the destination up to date, or else after
    /// so many steps that it evidently can't catch up with the writes.
    private static let sealBytes: Int = 64 << 10
    private static let maxFollowSteps: Int = 2_000
    private static let retryDelay: Instant.TimeAmount = .milliseconds(50)
    private static let responseTimeout: Instant.TimeAmount = .seconds(10)
    /// A move without progress is cancelled after this time, unless the shard is sealed.
    private static let patience: Instant.TimeAmount = .seconds(30)
    private static let maxAttempts: UInt64 = 4
    /// After a longer pause, the shard's leases get a grace period.
    private static let maxPauseMilliseconds: Int64 = 2_000

    let environment: NodeEnvironment
    let entry: Namespace
    let term: Term
    private let destination: GroupID
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let root: RootLink
    private var stage: Stage = .begin
    /// The rest of the checkpoint. The writer must change in place, because it collects the changed keys.
    private var chunks: [[UInt8]] = []
    private var writer: CheckpointWriter?
    private var attempts: UInt64 = 1
    private var sentBytes: Int = 0
    /// The last entry of the shard that the destination has, or will have with the checkpoint.
    private var sentIndex: LogIndex = .zero
    private var followSteps: Int = 0
    private var isCaughtUp: Bool = false
    /// The step whose result is awaited, and the ID of its latest request.
    private var step: (change: ChangeShard, id: UInt64)?
    private var retryAt: Instant = .zero
    private var nextDecision: Instant = .zero
    private var progressAt: Instant

    init(
        _ entry: Namespace, to destination: GroupID, core: ReplicaCore, submitter: CommandSubmitter,
        root: RootLink
    ) {
        environment = core.environment
        self.entry = entry
        self.destination = destination
        self.core = core
        self.submitter = submitter
        self.root = root
        term = core.raft.term
        progressAt = core.now
    }

    var hasArrived: Bool { stage == .arrived }
    var deadline: Instant { hasArrived ? .never : retryAt }

    func stop() { keepJournal(after: nil) }

    /// The final state, once the seal is applied.
    private var sealed: CarriedShard? {
        let shards: CarriedShards = core.groupStore.shards
        return shards.slot(of: entry.shardID).map { shards.all[$0] }.flatMap {
            $0.record.phase == .sealed && $0.record.lastMove == entry.residence.lastEpoch ? $0 : nil
        }
    }

    private var state: Keyspace {
        let shards: CarriedShards = core.groupStore.shards
        return shards.slot(of: entry.shardID).map { shards.all[$0].keyspace } ?? core.groupStore.ownStore
    }

    private func change(_ step: ChangeShard.Step) -> ChangeShard {
        var change: ChangeShard = ChangeShard(step, of: entry.shardID, epoch: entry.residence.lastEpoch)
        change.attempt = term.rawValue << 24 | attempts
        return change
    }

    private func keepJournal(after index: LogIndex?) {
        let maxBytes: Int = environment.memoryBudget.share(of: Self.maxJournalBytes)
        _ = core.node.withJournal(of: entry.address) { $0.keep(after: index, for: .move, maxBytes: maxBytes) }
    }

    /// Sends the next step, or repeats one that has had no result.
    func advance() {
        guard !hasArrived, step == nil || retryAt <= now else { return }
        if sealed == nil, now - progressAt > Self.patience || attempts > Self.maxAttempts {
            step = nil
            retryAt = now + Self.retryDelay
            return decide(.cancel)
        }
        guard let change = step?.change ?? nextStep() else { return retryAt = now + Self.retryDelay }
        let id: UInt64 = root.nextID()
        step = (change, id)
        retryAt = now + Self.responseTimeout
        root.send(.deliver(id: id, change, to: destination))
    }

    private func decide(_ decision: ChangeShard.Step) {
        guard nextDecision <= now else { return }
        nextDecision = now + .seconds(1)
        var change: ChangeShard = change(decision)
        change.isOwn = !entry.isCarried
        submitter.submit(.act(AnyAction(change)), to: .carrier, deadline: nextDecision) { _ in }
    }

    private func nextStep() -> ChangeShard? {
        switch stage {
        case .begin: return change(.begin)
        case .copy:
            // The checkpoint's small blocks share a step.
            var next: ChangeShard = change(.receive)
            next.position = UInt64(sentBytes)
            while next.bytes.count < Self.stepBytes {
                if chunks.isEmpty { chunks = writer?.next()?.chunks(ofAtMost: 2 * Self.stepBytes) ?? [] }
                guard !chunks.isEmpty else { break }
                next.bytes += chunks.removeFirst()
            }
            return next.bytes.isEmpty ? change(.load) : next
        case .follow: return nextEntries()
        case .arrived: return nil
        }
    }

    private func nextEntries() -> ChangeShard? {
        let sealed: CarriedShard? = sealed
        if isPlanted(.activatesIncompleteShard), sealed != nil { sentIndex = state.appliedIndex }
        if let sealed, sealed.keyspace.appliedIndex <= sentIndex {
            var last: ChangeShard = change(.activate)
            last.position = sealed.keyspace.fingerprint
            last.endsOutage =
                wall.milliseconds - sealed.record.sealedAt.milliseconds > Self.maxPauseMilliseconds
            return last
        }
        let last: LogIndex = state.appliedIndex
        if sealed == nil, isCaughtUp || last == sentIndex || followSteps > Self.maxFollowSteps {
            decide(.seal)
        }
        guard last > sentIndex else { return nil }
        let kept: [Entry]?? = core.node.withJournal(of: entry.address) {
            $0.entries(after: sentIndex, maxBytes: 4 * Self.stepBytes)
        }
        guard let entries = kept??.prefix(while: { $0.index <= last }), !entries.isEmpty else {
            return restart()
        }
        var next: ChangeShard = change(.follow)
        next.position = sentIndex.next.rawValue
        next.entries = entries.map { entry in
            ShardEntry {
                $0.term = entry.term
                $0.command = entry.kind == .command ? entry.payload : nil
            }
        }
        return next
    }

    private func restart() -> ChangeShard {
        attempts += 1
        stage = .begin
        return change(.begin)
    }

    /// Takes a reply if it is to the latest step, and returns whether it is.
    func receive(_ result: ShardChange?, for id: UInt64) -> Bool {
        guard let (change, awaited) = step, awaited == id else { return false }
        retryAt = now + Self.retryDelay
        guard let result else { return true }
        if let record = result.record,
            record.epoch > change.epoch || record.epoch == change.epoch && isLive(record)
        {
            stage = .arrived
            stop()
        } else if result.isAccepted {
            step = nil
            retryAt = .zero
            progressAt = now
            recordProgress(by: change)
        } else if change.step != .begin {
            step = (restart(), 0)
        }
        return true
    }

    private func isLive(_ record: ShardRecord) -> Bool { record.phase.isOwned || record.phase == .sealed }

    private func recordProgress(by change: ChangeShard) {
        switch change.step {
        case .begin:
            core.node.abandonJournalBacklog(of: entry.shardID)
            let frozen: Keyspace = state
            sentBytes = 0
            sentIndex = frozen.appliedIndex
            followSteps = 0
            isCaughtUp = false
            keepJournal(after: sentIndex)
            chunks = []
            writer = CheckpointWriter(frozen, cluster: .zero, group: entry.shardID)
            stage = .copy
        case .receive: sentBytes += change.bytes.count
        case .load:
            writer = nil
            stage = .follow
        case .follow:
            sentIndex = sentIndex + UInt64(change.entries.count)
            followSteps += 1
            isCaughtUp = isCaughtUp || change.payloadSize < Self.sealBytes
            keepJournal(after: sentIndex)
        case .create, .seal, .cancel, .activate, .drop, .divide, .commit, .abort, .fence: break
        }
    }
}
