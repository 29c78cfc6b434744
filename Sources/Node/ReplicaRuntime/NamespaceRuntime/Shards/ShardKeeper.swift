import Consensus
import NodeSettings
import Primitives
import Replication
package import Store

/// What the catalogue says about the shards that a group has, or may have.
package struct ShardCatalogue: Equatable, Sendable {
    /// For a carrier all shards of its namespace, and for any other group its one entry.
    let entries: [Namespace]
    /// A lower ID that no entry has belongs to a shard that no longer exists.
    private let lastID: ShardID
    private var retained: Set<ShardID> = []
    /// Set while a division of the namespace is undecided.
    let division: Division?

    package init(of group: Namespace, in root: Keyspace) {
        entries = group.isCarrier ? root.shards(of: group.baseName) : [group]
        lastID = group.isCarrier ? root.lastGroupID : .zero
        if group.isCarrier { retained = root.replacedShards(keptBy: group) }
        division = root.division(of: group.baseName).flatMap { $0.state == .preparing ? $0 : nil }
    }

    init() {
        entries = []
        lastID = .zero
        division = nil
    }

    func agenda(of group: GroupID, with shards: CarriedShards, at time: WallTime) -> DivisionAgenda {
        DivisionAgenda(
            of: group, with: shards, entries: entries, division: division, lastID: lastID, at: time)
    }

    /// Returns the entries that a carrier's shards have, or will have when they have arrived.
    func shards(of carrier: Namespace) -> [Namespace] {
        entries.compactMap { entry in
            if entry.residence.destination == carrier.group { return entry.arrived(in: carrier) }
            return entry.isCarried && entry.group == carrier.group ? entry : nil
        }
    }

    /// Whether this proves that a group no longer needs a shard. An outdated catalogue proves nothing.
    func isObsolete(_ record: ShardRecord, in group: GroupID) -> Bool {
        guard let entry = entries.first(where: { $0.shardID == record.id }) else {
            return record.id <= lastID && !retained.contains(record.id)
        }
        let residence: Residence = entry.residence
        return residence.lastEpoch >= record.epoch
            && !(entry.group == group && residence.epoch == record.epoch)
            && !(residence.destination == group && residence.lastEpoch == record.epoch)
    }
}

/// On a group's leader, brings its shards in line with the catalogue: it creates, sends, divides and drops
/// them, and reports how their moves and divisions have ended.
final class ShardKeeper: EnvironmentAccess {
    private static let retryInterval: Instant.TimeAmount = .seconds(1)
    /// For how long paused shards wait for those of the other groups.
    private static let maxPause: Instant.TimeAmount = .seconds(5)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let root: RootLink
    private var group: Namespace
    private var catalogue: ShardCatalogue = ShardCatalogue()
    private var senders: [ShardSender] = []
    private var reviewed: (changes: UInt64, ledTerm: Term?)?
    private var nextReview: Instant = .never
    /// What was proposed or reported since the last retry.
    private var requested: Set<[UInt64]> = []
    /// Whether the backups still lack a shard's last entries.
    var delaysDrop: (ShardID) -> Bool = { _ in false }
    /// The division for which the group is prepared, and since when this leader knows that.
    private var prepared: (id: ShardID, since: Instant)?

    init(core: ReplicaCore, submitter: CommandSubmitter, root: RootLink, group: Namespace) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        self.root = root
        self.group = group
    }

    func update(_ catalogue: ShardCatalogue, of group: Namespace) {
        self.catalogue = catalogue
        self.group = group
        reviewed = nil
    }

    var isBusy: Bool { !senders.isEmpty || nextReview != .never }
    var deadline: Instant { senders.reduce(nextReview) { min($0, $1.deadline) } }

    /// Whether the group has all shards that begin in it, each with its size limit.
    var hasFoundingShards: Bool {
        foundingShards.allSatisfy { entry in
            let shards: CarriedShards = core.groupStore.shards
            return shards.slot(of: entry.shardID).map {
                entry.maxBytes == 0 || shards.all[$0].keyspace.sizeLimit.isSet
            } ?? false
        }
    }

    private var foundingShards: [Namespace] {
        group.isReady ? [] : catalogue.entries.filter { $0.isCarried && $0.group == group.group }
    }

    /// Takes a reply if it is to a step of a move, and returns whether it is.
    func receive(_ reply: RootReply) -> Bool {
        guard case .delivered(let id, let result) = reply else { return false }
        for sender in senders where sender.receive(result, for: id) { break }
        return true
    }

    func advance() {
        guard
            group.isCarrier || !senders.isEmpty || group.residence.destination != nil
                || catalogue.division != nil
        else {
            return nextReview = .never
        }
        let leads: Bool =
            core.isReady && core.groupStore.agreedLevel >= .sharedGroups
            && core.groupStore.memberList.version > 0 && !environment.isStopping
        let state: (changes: UInt64, ledTerm: Term?) = (
            core.node.replica.shardChanges, leads ? core.raft.term : nil
        )
        if nextReview <= now || reviewed.map({ $0 != state }) ?? true {
            reviewed = state
            review(leading: state.ledTerm)
        }
        for sender in senders { sender.advance() }
    }

    private func review(leading term: Term?) {
        let retryAt: Instant =
            nextReview <= now || nextReview == .never ? now + Self.retryInterval : nextReview
        if retryAt != nextReview { requested = [] }
        nextReview = .never
        let leaving: [Namespace] = term == nil ? [] : catalogue.entries.filter(isLeaving)
        for sender in senders where sender.term != term || !leaving.contains(where: sender.entry.hasSameMove)
        {
            sender.stop()
            senders.removeAll { $0 === sender }
        }
        guard term != nil else { return }
        for entry in leaving where !senders.contains(where: { $0.entry.hasSameMove(as: entry) }) {
            guard let destination = entry.residence.destination else { continue }
            if isPlanted(.abandonsSealedMove), record(of: entry)?.phase == .sealed { continue }
            senders.append(ShardSender(entry, to: destination, core: core, submitter: submitter, root: root))
        }
        let agenda: DivisionAgenda = catalogue.agenda(of: group.group, with: core.groupStore.shards, at: wall)
        let changes: [ChangeShard] = agenda.changes + pendingChanges(beside: agenda)
        let reports: [EndShardMove] = catalogue.entries.compactMap(endOfMove)
        let due: [ChangeShard] = changes.filter { $0.step != .drop || !delaysDrop($0.shard) }
        for change in due where requested.insert(change.identity).inserted {
            submitter.submit(.act(AnyAction(change)), to: .carrier, deadline: retryAt) { _ in }
        }
        for report in reports where requested.insert([report.shard.rawValue, report.epoch, 0]).inserted {
            root.send(.submit(AnyAction(report)))
        }
        if let report = agenda.report { send(report) }
        if !changes.isEmpty || !reports.isEmpty || agenda.report != nil { nextReview = retryAt }
    }

    /// An own store can't resume, but it is the only parent, so its report always completes the division.
    private func send(_ report: ReportDivision) {
        guard requested.insert([report.id.rawValue]).inserted else { return }
        let since: Instant = prepared.flatMap { $0.id == report.id ? $0.since : nil } ?? now
        prepared = (report.id, since)
        var report: ReportDivision = report
        if report.obstacle == nil, now - since >= Self.maxPause { report.obstacle = ReportDivision.overdue }
        root.send(.submit(AnyAction(report)))
    }

    /// The record of a shard that the catalogue lists in this group; nil if the group lacks it so far.
    private func record(of entry: Namespace) -> ShardRecord? {
        let shards: CarriedShards = core.groupStore.shards
        guard entry.isCarried else { return shards.own ?? ShardRecord() }
        return shards.record(of: entry.shardID).flatMap { $0.epoch == entry.residence.epoch ? $0 : nil }
    }

    private func isLeaving(_ entry: Namespace) -> Bool {
        guard entry.group == group.group, entry.residence.destination != nil, let record = record(of: entry)
        else { return false }
        return record.phase == .sealed
            || record.phase == .active && record.lastMove < entry.residence.lastEpoch
    }

    private func endOfMove(of entry: Namespace) -> EndShardMove? {
        guard let destination = entry.residence.destination else { return nil }
        if destination == group.group, let record = core.groupStore.shards.record(of: entry.shardID),
            record.epoch == entry.residence.lastEpoch, record.phase.isOwned
        {
            return EndShardMove(of: entry, hasArrived: true)
        }
        guard entry.group == group.group, let record = record(of: entry), record.phase.isOwned,
            record.lastMove == entry.residence.lastEpoch
        else { return nil }
        return EndShardMove(of: entry, hasArrived: false)
    }

    private func pendingChanges(beside agenda: DivisionAgenda) -> [ChangeShard] {
        guard group.isCarrier else { return [] }
        let shards: CarriedShards = core.groupStore.shards
        let creations: [ChangeShard] = foundingShards.filter { shards.slot(of: $0.shardID) == nil }.map {
            entry in
            var change: ChangeShard = ChangeShard(.create, of: entry.shardID, epoch: 0)
            change.position = UInt64(Namespace.split(entry.name).shard ?? 0)
            return change
        }
        let obsolete: [ShardRecord] = shards.all.map(\.record).filter {
            $0.phase != .gone && !agenda.keeps($0.id) && catalogue.isObsolete($0, in: group.group)
        }
        return creations + obsolete.map { ChangeShard(.drop, of: $0.id, epoch: $0.epoch) }
    }
}

extension Namespace {
    fileprivate func hasSameMove(as other: Namespace) -> Bool {
        shardID == other.shardID && residence.lastEpoch == other.residence.lastEpoch
    }
}

extension ChangeShard {
    /// Equal for the repetitions of a step.
    fileprivate var identity: [UInt64] {
        [shard.rawValue, epoch, UInt64(step.rawValue), plan?.id.rawValue ?? 0]
    }
}
