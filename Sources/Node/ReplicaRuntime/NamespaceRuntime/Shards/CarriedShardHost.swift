import Admission
import HTTP
import NodeServices
import Platform
import Primitives
import Replication
import Store

/// Opens and closes the shards that a replica carries, and passes them their input and effects.
final class CarriedShardHost: EnvironmentAccess {
    /// The longest time between a shard's turns. Some components do periodic work without a deadline.
    private static let maxSleep: Instant.TimeAmount = .milliseconds(500)
    private static let quiescentSleep: Instant.TimeAmount = .seconds(10)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let replica: ReplicaComponents
    private let root: RootLink
    private let outlet: ShardOutlet
    let backups: CarrierBackups
    /// The entries of the shards that the catalogue gives to the group, or moves to it.
    private var entries: [ShardID: Namespace] = [:]
    /// With those that have left, and still finish their requests.
    private(set) var all: [CarriedShardTurn] = []
    private var serving: [ShardID: CarriedShardTurn] = [:]
    private var byNumber: [UInt64: CarriedShardTurn] = [:]
    /// The number of the shard that got each connection slot's last request; 0 for the own store.
    private var owners: [UInt64] = []
    private var lastNumber: UInt64 = 0
    /// Nil if the shards must be compared with the state and the catalogue again.
    private var seenChanges: UInt64?
    private var seenConditions: (isFailing: Bool, isDraining: Bool, isQuiescent: Bool) = (false, false, false)
    private var turnNumber: UInt64 = 1
    private var awake: [CarriedShardTurn] = []
    /// How many of the awake shards have run their timers.
    private var timedCount: Int = 0
    private var withEffects: [CarriedShardTurn] = []
    private var resumed: [CarriedShardTurn] = []
    /// The shards with requests that wait or stream.
    private var busy: [CarriedShardTurn] = []
    /// No shard's timer is due before this time.
    private var nextDue: Instant = .never
    private(set) var summary: ShardSummary = ShardSummary()
    /// The oldest version of the permissions that a served shard has; nil if one has none.
    private(set) var accessVersion: UInt64? = .max
    /// Wakes the replica.
    var onInput: () -> Void = {}

    init(in replica: ReplicaComponents, root: RootLink, outlet: ShardOutlet) {
        environment = replica.base.environment
        core = replica.base.core
        self.replica = replica
        self.root = root
        self.outlet = outlet
        backups = CarrierBackups(
            beside: replica.operations.backups, queues: replica.base.queues,
            rootCluster: replica.base.records.rootCluster)
        backups.wake = { [unowned self] stay in
            if let turn = serving[stay.id], turn.record.epoch == stay.epoch { wake(turn) }
        }
        backups.wakeDownloads = { [unowned self] in wakeOwner(of: $0)?.components.store.downloads }
    }

    var isEmpty: Bool { all.isEmpty }
    var isDrained: Bool { all.allSatisfy(\.isDrained) && !backups.isWriting }
    var isIdle: Bool { all.allSatisfy(\.shard.isIdle) }
    /// Whether a shard has requests that wait or stream. Any other request is activity in the group.
    var hasClients: Bool { !busy.isEmpty || !awake.isEmpty && awake.contains(where: \.hasClients) }
    var hasOutput: Bool { busy.contains(where: \.hasOutput) }
    var hasHolds: Bool { busy.contains(where: \.shard.hasHolds) }

    /// Returns a shard that the group has, in a turn that has begun.
    func wake(_ id: ShardID) -> HostedShard? {
        guard let turn = serving[id] else { return nil }
        wake(turn)
        return turn.shard
    }

    func wakeAll() { for turn in all { wake(turn) } }

    private func wake(_ turn: CarriedShardTurn) {
        turn.touch(in: turnNumber)
        if !exchange(&turn.isAwake, with: true) { awake.append(turn) }
    }

    // MARK: Opening and closing

    func update(_ shards: [Namespace]) {
        entries = Dictionary(shards.map { ($0.shardID, $0) }) { first, _ in first }
        seenChanges = nil
        backups.update(entries)
        followState()
    }

    /// Must be called after entries or a snapshot are applied, before any component reads the state.
    func followState() {
        let changes: UInt64 = core.node.replica.shardChanges
        guard exchange(&seenChanges, with: changes) != changes else { return }
        keepLastStates()
        let shards: CarriedShards = core.groupStore.shards
        for turn in all where !turn.hasLeft {
            let record: ShardRecord? = shards.record(of: turn.record.id)
            if let entry = entries[turn.record.id], entry.residence.epoch == turn.record.epoch,
                record?.epoch == turn.record.epoch, record?.phase.isOwned == true
            {
                turn.shard.entry = entry
            } else {
                serving[turn.record.id] = nil
                turn.shard.environment.hasShardLeft = true
                wake(turn)
            }
        }
        for record in shards.all.map(\.record) where record.phase.isOwned && serving[record.id] == nil {
            if let entry = entries[record.id], entry.residence.epoch == record.epoch, !environment.isStopping
            {
                open(entry)
            }
        }
        summary = ShardSummary(shards) { serving[$0] != nil }
        accessVersion = oldestAccessVersion
    }

    private func keepLastStates() {
        let removed: [RemovedShard] = core.node.takeRemovedShards()
        for shard in removed {
            all.first { $0.record == (shard.record.id, shard.record.epoch) }?.shard.core
                .keep(lastState: shard.keyspace)
        }
        backups.finish(removed)
        discard(removed)
    }

    /// Freeing a large state would take too long for an event loop.
    private func discard(_ states: consuming some Sendable & Collection) {
        guard !states.isEmpty else { return }
        let last: Mailed = Mailed(states)
        replica.base.shared.workers.maintenance.run { last.discard() }
    }

    private func open(_ entry: Namespace) {
        lastNumber = lastNumber % RequestTable.owners.upperBound + 1
        let components: ShardComponents = ShardComponents(
            entry.shardID, named: entry.name, number: lastNumber, in: replica)
        let turn: CarriedShardTurn = CarriedShardTurn(
            HostedShard(entry, components, root: root, outlet: outlet), number: lastNumber,
            group: environment,
            resources: replica.operations.resources)
        components.base.admission.scheduler.onResume = { [unowned self, unowned turn] in
            onInput()
            turn.touch(in: turnNumber)
            if !exchange(&turn.isResumed, with: true) { resumed.append(turn) }
        }
        components.handlers.reads.siblings = SiblingReader(
            core: components.base.core, responder: components.base.responder
        ) { [unowned self] id in
            guard let sibling = serving[id], sibling.shard.core.acceptsWrites else { return nil }
            sibling.touch(in: turnNumber)
            return sibling.shard.core
        }
        all.append(turn)
        serving[entry.shardID] = turn
        byNumber[turn.number] = turn
        wake(turn)
        backups.attach(entry, turn.shard.backups)
    }

    private func close(_ turn: CarriedShardTurn) {
        turn.shard.close()
        // Queued steps outlive the shard. Weak references would slow down every retain of the host.
        turn.shard.components.base.admission.scheduler.onResume = {}
        turn.shard.components.handlers.reads.siblings = nil
        resumed.removeAll { $0 === turn }
        turn.shard.components.store.downloads.removeAll()
        byNumber[turn.number] = nil
        all.removeAll { $0 === turn }
        busy.removeAll { $0 === turn }
        // Without shards, no turn would advance it.
        if all.isEmpty { nextDue = .never }
    }

    func closeAll() {
        for turn in all { close(turn) }
        serving = [:]
        awake = []
    }

    // MARK: Input

    /// Returns false if the group does not serve the shard. With nil, it only records that the request is for
    /// the own store.
    func route(_ request: Request, to id: ShardID?, on handle: RequestHandle) -> Bool {
        guard let turn = id.flatMap({ serving[$0] }) else {
            if handle.slot < owners.count { owners[Int(handle.slot)] = 0 }
            return false
        }
        while owners.count <= handle.slot { owners.append(0) }
        owners[Int(handle.slot)] = turn.number
        turn.touch(in: turnNumber)
        turn.shard.route(request, on: handle)
        if !request.hasPathPrefix("/kv/") { turn.hasResourceCalls = true }
        if !turn.isAwake, !turn.isQuiet { wake(turn) }
        return true
    }

    /// Gives a shard input that needs no whole turn. Returns false if the group does not serve the shard.
    func touch(_ id: ShardID, _ body: (HostedShard) -> Void) -> Bool {
        guard let turn = serving[id] else { return false }
        turn.touch(in: turnNumber)
        body(turn.shard)
        if !turn.isAwake, !turn.isQuiet { wake(turn) }
        return true
    }

    /// Wakes and returns the shard that may have state for a connection's request.
    func wakeOwner(of handle: RequestHandle) -> HostedShard? {
        guard handle.slot < owners.count, let turn = byNumber[owners[Int(handle.slot)]] else { return nil }
        wake(turn)
        return turn.shard
    }

    func receive(_ reply: RootReply) {
        if let turn = all.first(where: { $0.shard.mirror.receive(reply) }) { wake(turn) }
    }

    // MARK: Effects

    /// Returns false if the effect is left to the components of the own store.
    func perform(_ effect: ReplicaEffect) -> Bool {
        switch effect {
        case .applied(let token, _, _), .rejected(let token, _, _), .readable(let token),
            .readRejected(let token, _):
            let owner: UInt64 = RequestTable.owner(of: token)
            guard owner > 0 else { return false }
            if let turn = byNumber[owner] { perform(effect, in: turn) }
        case .inShard(_, .stepped(let step)):
            // The stream of transitions is the group's.
            replica.base.metrics.recordCoordination(step, isLeader: core.isLeader)
            replica.handlers.transitions.record(step)
        case .inShard(let id, let inner):
            guard let turn = serving[id] ?? all.last(where: { $0.record.id == id }) else { break }
            perform(inner, in: turn)
            // Without clients, nothing waits for a change.
            if turn.isBusy { wake(turn) }
        case .replaced:
            for turn in all {
                wake(turn)
                perform(effect, in: turn)
            }
            return false
        default: return false
        }
        return true
    }

    private func perform(_ effect: ReplicaEffect, in turn: CarriedShardTurn) {
        turn.touch(in: turnNumber)
        turn.perform(client: effect)
        if !exchange(&turn.hasEffects, with: true) { withEffects.append(turn) }
    }

    func finishEffects() {
        for turn in withEffects {
            turn.finishEffects()
            turn.hasEffects = false
            if !turn.isAwake, !turn.isQuiet { wake(turn) }
        }
        withEffects.removeAll(keepingCapacity: true)
    }

    // MARK: Turns

    var deadline: Instant {
        guard awake.isEmpty, resumed.isEmpty else { return .zero }
        return busy.reduce(nextDue) { $1.hasOutput ? min($0, $1.deadline) : $0 }
    }

    /// Runs the timers of the shards that are due, before the group replicates.
    func runTimers() {
        guard !all.isEmpty else { return }
        wakeResumed()
        if nextDue <= now {
            nextDue = .never
            for turn in all {
                if turn.nextTurn <= now { wake(turn) } else { nextDue = min(nextDue, turn.nextTurn) }
            }
        }
        if needsAccess { for turn in all where !turn.shard.mirror.isCurrent { wake(turn) } }
        while timedCount < awake.count {
            awake[timedCount].touch(in: turnNumber)
            awake[timedCount].runTimers()
            timedCount += 1
        }
    }

    /// Finishes the turns of the shards that have one, after the group's effects.
    func deliver() {
        defer { turnNumber += 1 }
        guard !all.isEmpty else { return }
        wakeResumed()
        let conditions = (
            core.isRemoved || core.outOfService != nil, environment.isDraining, core.isQuiescent
        )
        if exchange(&seenConditions, with: conditions) != conditions { wakeAll() }
        for turn in busy where !turn.isAwake && turn.isDue(at: now) { wake(turn) }
        if needsAccess { accessVersion = oldestAccessVersion }
        guard !awake.isEmpty else { return }
        // The shards wake together, so that an idle group needs few turns.
        let period: Int64 = (core.isQuiescent ? Self.quiescentSleep : Self.maxSleep).nanoseconds
        let latest: Instant = now + Instant.TimeAmount(nanoseconds: period - now.nanoseconds % period)
        timedCount = 0
        for turn in exchange(&awake, with: []) {
            turn.touch(in: turnNumber)
            turn.finish(following: replica.drain, sleepingUntil: latest)
            turn.isAwake = false
            nextDue = min(nextDue, turn.nextTurn)
            let isBusy: Bool = !turn.isQuiet
            if exchange(&turn.isBusy, with: isBusy) != isBusy {
                if isBusy { busy.append(turn) } else { busy.removeAll { $0 === turn } }
            }
            if turn.hasLeft, turn.isDrained { close(turn) }
        }
    }

    private func wakeResumed() {
        for turn in resumed {
            turn.isResumed = false
            if !turn.isAwake, turn.hasLeft || !turn.isQuiet { wake(turn) }
        }
        resumed.removeAll(keepingCapacity: true)
    }

    private var needsAccess: Bool { accessVersion.map { $0 < root.snapshot.access.version } ?? true }

    private var oldestAccessVersion: UInt64? {
        var oldest: UInt64 = root.snapshot.access.version
        for turn in all where !turn.hasLeft && turn.shard.core.acceptsWrites {
            guard let version = turn.shard.mirror.version else { return nil }
            oldest = min(oldest, version)
        }
        return oldest
    }
}

/// Carries a value to the thread that frees it. Only that thread uses it.
private final class Mailed: @unchecked Sendable {
    private var value: (any Sendable)?

    init(_ value: consuming any Sendable) { self.value = value }
    func discard() { value = nil }
}
