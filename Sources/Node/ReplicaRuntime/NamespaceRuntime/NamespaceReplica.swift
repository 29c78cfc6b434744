import Admission
package import Backups
import Consensus
package import HTTP
package import NodeServices
package import NodeSettings
import Platform
package import Primitives
import Replication
import Storage
package import Store
package import Transport
import WAL

/// Hosts one replica of a namespace: keeps it in step with the root group, and lets it sleep between turns.
package final class NamespaceReplica: EnvironmentAccess {
    /// The longest time between turns. Some components do periodic work without a deadline.
    private static let maxSleep = Instant.TimeAmount.milliseconds(500)
    /// A failing disk or link works now and then, and takes a while to count as failed again.
    private static let recoveryTime: Instant.TimeAmount = .seconds(5)
    private static let submitTimeout: Instant.TimeAmount = .seconds(5)

    package let environment: NodeEnvironment
    package let directory: ReplicaDirectory
    package let hosted: HostedReplica
    package let core: ReplicaCore
    private let components: ReplicaComponents
    /// Serves the clients of the group's own store. In a carrier, it gets only requests about the group.
    private let own: HostedShard
    private let carried: CarriedShardHost
    private let keeper: ShardKeeper
    private let root: RootLink
    private let clock: LoopClock
    private let locator: ReplicaLocator
    private let placement: PlacementFollower
    private var isClosed: Bool = false
    private var isInTurn = false
    private var nextTurn = Instant.zero
    /// Whether the deadline depends on what clients read, which changes outside this replica's turns.
    package private(set) var hasOutput = false
    /// Whether the group is quiescent, or this replica has not heard from its leader since.
    package private(set) var isWaking = false
    /// Whether the group made progress without this replica in its last turn.
    package private(set) var isLeftBehind: Bool = false
    let observer: ReplicaObserver
    private var avoidedUntil: Instant = .zero
    /// Called when a turn begins.
    package var onWake: () -> Void = {}
    package let outlet: ShardOutlet = ShardOutlet()

    /// Takes over the loaded state, and starts the workers.
    package init(
        _ namespace: Namespace, from loaded: LoadedReplica, divisor: Int, shared: SharedServices,
        root: RootLink,
        requests: InFlightRequests.Storage, report: @escaping @Sendable (NodeLogEvent) -> Void
    ) throws {
        guard let restored = loaded.restored.take() else { preconditionFailure("a replica starts only once") }
        let directory: ReplicaDirectory = loaded.directory
        let members = MemberList(
            cluster: loaded.cluster, localID: directory.replica,
            members: Self.members(of: namespace, restored.replica)
        )
        let environment = NodeEnvironment(
            configuration: loaded.configuration, memberList: members,
            policy: .namespace, ledger: shared.ledger,
            report: Self.logger(for: namespace.name, report))
        environment.account.divisor = divisor
        environment.isJoining = namespace.isJoining(directory.replica)
        for note in restored.notes { environment.report(.warning(note)) }
        let locator: ReplicaLocator = ReplicaLocator(
            environment: environment, namespace: namespace, root: root, keyring: shared.gate.keyring,
            process: shared.node, clock: shared.clock)
        let resources: ReplicaResources = ReplicaResources(
            queues: try ReplicaQueues(), peerChannel: locator, directory: restored.directory,
            backupWriter: loaded.backupWriter, records: loaded.records)
        hosted = HostedReplica(
            restored, seed: loaded.seed, environment: environment, shared: shared, resources: resources,
            inFlight: requests)
        self.environment = environment
        self.directory = directory
        self.root = root
        self.locator = locator
        core = hosted.core
        components = hosted.components
        clock = shared.clock
        let base: BaseComponents = components.base
        own = HostedShard(namespace, ShardComponents(ownStoreOf: components), root: root, outlet: outlet)
        carried = CarriedShardHost(in: components, root: root, outlet: outlet)
        keeper = ShardKeeper(core: base.core, submitter: base.submitter, root: root, group: namespace)
        placement = PlacementFollower(
            core: base.core, submitter: base.submitter, root: root, namespace: namespace)
        observer = ReplicaObserver(
            core: base.core, exporter: components.operations.exporter,
            consistency: components.operations.consistency,
            observers: ReplicaObserver.Observers(
                doctor: base.doctor, metrics: base.metrics, trail: base.trail, health: base.health))

        if namespace.isReady { core.assumeBootstrapped() }
        components.network.formatLevels.rootLevel = { root.snapshot.level }
        base.clocks.countersFrom = namespace.restored.countersFrom
        hosted.backups.lag.setGroup(createdAt: namespace.createdAt, isReady: namespace.isReady)
        try hosted.start(
            locator: locator, authority: own.mirror,
            awaitsRestoredData: namespace.isRestoring && !namespace.isDeferred
                && !namespace.isSeeded(on: directory.replica))
        base.admission.scheduler.onResume = { [weak self] in if self?.isClosed == false { self?.wake() } }
        carried.onInput = base.admission.scheduler.onResume
        base.delegates.shards = carried
        keeper.delaysDrop = carried.backups.delaysDrop(of:)
        components.drain.areDependentsDrained = { [unowned carried] in carried.isDrained }
    }

    /// Returns the group's members according to its own state and the catalogue, either of which may be
    /// behind.
    private static func members(of namespace: Namespace, _ replica: borrowing Replica) -> [ClusterMember] {
        var members = replica.members
        for assigned in namespace.replicas where !members.contains(where: { $0.id == assigned.id }) {
            guard !replica.hasRemoved(assigned.id) else { continue }
            members.append(ClusterMember(id: assigned.id, name: assigned.nodeName, url: ""))
        }
        return members.sorted { $0.id < $1.id }
    }

    /// Names the namespace in log messages, and drops the events that describe the node as a whole.
    private static func logger(
        for name: String, _ report: @escaping @Sendable (NodeLogEvent) -> Void
    ) -> @Sendable (NodeLogEvent) -> Void {
        { event in
            switch event {
            case .warning(let text): report(.warning("namespace \(name): \(text)"))
            case .notice(let text), .transition(let text): report(.notice("namespace \(name): \(text)"))
            case .request: report(event)
            case .listening, .member, .leader, .level, .stopping: break
            }
        }
    }

    package var backups: BackupCoordinator { hosted.backups }
    package var doctor: Doctor { hosted.doctor }
    package var namespace: Namespace { placement.namespace }

    /// Whether clients should use this replica. One that is joining or has left has no current data.
    package var acceptsClients: Bool {
        let isVoter = core.raft.configuration.isVoter(memberList.localID)
        let isRebuilding: Bool =
            core.currentAsOf == nil && core.eligibility.bootstrap?.isReplaced == true
        return isVoter && !isRebuilding && !core.isRemoved && !environment.isStopping
            && core.outOfService == nil && !root.snapshot.freshness.obsoleteGroups.contains(directory.group)
    }

    /// Whether the replica is still copying its data, so that its group does not depend on it.
    package var isJoining: Bool {
        namespace.isJoining(directory.replica)
            && !core.raft.configuration.isVoter(directory.replica)
    }

    package var servesRequests: Bool { acceptsClients && placement.namespace.servesClients }
    /// Whether the replica takes no new requests, but will still respond to some.
    package var isFinishingRequests: Bool {
        !servesRequests && !isDrained && !(own.isIdle && carried.isIdle)
    }
    package var isQuiescent: Bool { core.isQuiescent }
    /// The version of the permissions that this node has. The replica's copy follows it.
    package var nodeAccessVersion: UInt64 { root.snapshot.access.version }
    /// The members of the whole cluster.
    package var nodes: MemberList { root.snapshot.memberList }

    package var status: ReplicaSummary {
        let acceptsClients: Bool = acceptsClients
        return ReplicaSummary(
            acceptsClients: acceptsClients,
            servesRequests: acceptsClients && placement.namespace.servesClients,
            isLeftBehind: isLeftBehind, isWaking: isWaking, isQuiescent: isQuiescent, isDrained: isDrained,
            hasSizeLimit: core.keyspace.sizeLimit.isSet,
            outOfServiceReason: core.outOfService?.reason,
            accessVersion: root.snapshot.freshness.isUsable ? accessVersion : nil, shards: carried.summary)
    }

    private var accessVersion: UInt64? {
        guard let version = own.mirror.version else { return nil }
        return carried.isEmpty ? version : carried.accessVersion.map { min($0, version) }
    }

    /// The shards whose clients the replica serves.
    package var shards: [HostedShard] {
        (namespace.isCarrier ? [] : [own]) + carried.all.filter { !$0.hasLeft }.map(\.shard)
    }

    /// Returns a carried shard, or with nil the own store, in a turn that has begun.
    package func wake(_ shard: ShardID?) -> HostedShard? {
        wake()
        return shard.map { carried.wake($0) } ?? own
    }

    /// The same for input that needs no whole turn of the shard. Returns false if it is not carried here.
    func touch(_ shard: ShardID, _ body: (HostedShard) -> Void) -> Bool { carried.touch(shard, body) }

    /// Gives each shard a turn too.
    package func wakeAll() {
        wake()
        carried.wakeAll()
    }

    /// Proposes a command to a shard, or to the group as a carrier. The outcome is nil if there is none.
    package func submit(
        _ command: CoordinationCommand, to address: ShardID, then completion: @escaping (Outcome?) -> Void
    ) {
        wake()
        guard acceptsClients, core.groupStore.agreedLevel >= .sharedGroups else {
            recordActivity()
            return completion(nil)
        }
        hosted.submitter.submit(command, to: address, deadline: now + Self.submitTimeout) {
            completion(try? $0.get())
        }
    }

    /// Keeps the group from quiescing, or wakes it.
    package func recordActivity() {
        wake()
        core.node.wake(at: now, wall: logTime)
    }

    package func submit(_ action: some Action) {
        wake()
        hosted.submitter.submitInternal(.act(AnyAction(action)))
    }

    /// Asks the group's leader for a leader transfer to this replica.
    package func requestLeadership() {
        guard !core.isLeader, !core.raft.isStorageDegraded, let leader = core.raft.leader else { return }
        recordActivity()
        components.network.peerSender.send(.transfer(to: directory.replica), to: leader)
    }

    package func receive(_ snapshot: RootSnapshot) {
        root.snapshot = snapshot
        locator.update(namespace)
    }

    package func receive(_ report: PeerReport) {
        // Half of all responses are empty, and need a turn only if messages have waited for them.
        if case .responded(_, _, 204, _) = report, !isInTurn, core.node.hasSentAllMessages {
            environment.now = max(now, clock.now)
        } else {
            wake()
        }
        hosted.receive(report)
    }

    package func peerClosed(_ connection: ConnectionID) {
        guard components.cluster.peerConnections.contains(connection) else { return }
        wake()
        hosted.peerClosed(connection)
    }

    package func receive(_ reply: RootReply) {
        guard !isClosed else { return }
        if own.mirror.receive(reply) { return onWake() }
        wake()
        if !keeper.receive(reply) { carried.receive(reply) }
    }

    package func setPreferredLeader(_ replica: NodeID?) { placement.setPreferredLeader(replica) }

    package func update(_ namespace: Namespace, shards: ShardCatalogue) {
        invariant(namespace.group == directory.group, "a replica never changes its group")
        if namespace != placement.namespace || shards.division != nil { recordActivity() }
        if namespace.version != placement.namespace.version { components.operations.backups.flush() }
        placement.namespace = namespace
        environment.isJoining = namespace.isJoining(directory.replica)
        locator.update(namespace)
        // A store that has become a carrier keeps its entry while it passes on its clients.
        if !namespace.isCarrier { own.entry = namespace }
        keeper.update(shards, of: namespace)
        guard namespace.isCarrier else { return }
        recordActivity()
        carried.update(shards.shards(of: namespace))
    }

    // MARK: Turns

    package var deadline: Instant {
        if isInTurn || own.mirror.hasResults { return .zero }
        return hasOutput ? min(nextTurn, nextWork) : nextTurn
    }

    private var nextWork: Instant {
        min(hosted.turn.deadline, own.mirror.deadline, placement.deadline, carried.deadline, keeper.deadline)
    }

    /// Begins a turn, if none has begun. Every input to the components must follow this call.
    package func wake() {
        guard !isInTurn else { return }
        onWake()
        isInTurn = true
        environment.now = max(now, clock.now)
        environment.replicaCount = root.snapshot.replicaCount
        components.base.clocks.updateWallTime()
        core.node.setServesClients(root.snapshot.servesClients)
        hosted.turn.begin()
    }

    package func finishTurn() {
        invariant(!isClosed, "a closed replica has no workers")
        wake()
        let replica = components.handlers
        core.node.setHasClients(
            hasOutput || !replica.isIdle || !replica.holds.isEmpty || environment.isStopping
                || !placement.namespace.isSettled || replica.serviceChecks.isActive || carried.hasClients
                || keeper.isBusy)
        hosted.turn.runTimers()
        own.mirror.advance()
        carried.runTimers()
        placement.setHasShards(keeper.hasFoundingShards)
        placement.advance()
        hosted.turn.replicate(onNewState: followOwnStore)
        if environment.hasShardLeft, core.groupStore.shards.ownPhase == .gone { own.endLongRequests() }
        hosted.turn.deliver()
        if environment.hasShardLeft { own.endLongRequests() }
        carried.deliver()
        keeper.advance()
        core.sharedAllowance?.finishTurn(&core.node)
        (isInTurn, isWaking) = (false, core.isUnconfirmed)
        updateProgress()
        hasOutput = hosted.turn.store.hasOutput || carried.hasOutput
        nextTurn = min(nextWork, now + Self.maxSleep * (isQuiescent ? 20 : 1))
    }

    /// The own store's clients leave with it. Once they are gone, a carrier serves requests about the group.
    private func followOwnStore() {
        guard !core.groupStore.shards.ownPhase.isOwned, !own.entry.isCarrier else { return }
        let isFinished: Bool =
            namespace.isCarrier && environment.hasShardLeft && own.isIdle && !hasOutputOfOwn
        environment.hasShardLeft = !isFinished
        if isFinished { own.entry = namespace }
    }

    private var hasOutputOfOwn: Bool { hosted.turn.store.hasOutput }

    private func updateProgress() {
        let hasEvidence: Bool = core.node.isLeftBehind(at: now)
        if hasEvidence { avoidedUntil = now + Self.recoveryTime }
        let isAvoided: Bool = now < avoidedUntil && !core.isLeader
        let wasLeftBehind: Bool = exchange(&isLeftBehind, with: hasEvidence || isAvoided)
        guard isLeftBehind, !wasLeftBehind, servesRequests else { return }
        let cause: String = core.raft.leader == nil ? "reaches no leader" : "waits for its disk"
        report(.notice("this node's replica \(cause), so its requests go to the other replicas"))
    }

    package func drainMailbox() {
        wake()
        hosted.drainMailbox()
        // A snapshot may have replaced the state.
        carried.followState()
        followOwnStore()
    }

    /// Passes a request to a carried shard, or with nil or a shard that is not here to the own store.
    package func route(_ request: Request, to shard: ShardID?, on handle: RequestHandle) {
        wake()
        if carried.isEmpty || !carried.route(request, to: shard, on: handle) {
            own.route(request, on: handle)
        }
    }

    /// Gives up the holds for another replica to continue.
    package func detachHolds() {
        wakeAll()
        for shard in [own] + carried.all.map(\.shard) { shard.detachHolds() }
    }

    package var hasHolds: Bool { own.hasHolds || carried.hasHolds }

    package func requestClosed(_ handle: RequestHandle) {
        wake()
        carried.wakeOwner(of: handle)?.requestClosed(handle)
        own.requestClosed(handle)
    }

    package func requestDrained(_ handle: RequestHandle) {
        wake()
        carried.wakeOwner(of: handle)?.requestDrained(handle)
        own.requestDrained(handle)
    }

    // MARK: Stopping

    /// Transfers leadership, ends streams and finishes the requests in flight.
    package func drain(awaitingDownloads: Bool = false) {
        components.drain.awaitsDownloads = awaitingDownloads
        guard !environment.isStopping else { return }
        recordActivity()
        components.drain.begin()
        if awaitingDownloads { for shard in shards { shard.backups.flush() } }
    }

    package var isDrained: Bool { components.drain.isDrained }

    /// Asks the workers to stop, and disconnects the clients that still wait for a response.
    package func close() {
        invariant(!isClosed, "the replica is already closed")
        isClosed = true
        onWake = {}
        carried.closeAll()
        own.close()
        account.close()
        components.operations.exporter.contribute(isClosing: true)
        hosted.requestStop()
    }

    /// Returns a search for the locks, which may run on another thread.
    package func makeLockSearch() -> @Sendable () -> ReplicaLocks {
        let state: Keyspace = core.keyspace
        let unapplied: [Entry] = core.node.replica.unappliedEntries
        let hasData: Bool = core.eligibility.bootstrap == nil && core.outOfService == nil
        return { ReplicaLocks(state: state, unapplied: unapplied, hasData: hasData) }
    }

    package func hasClosed() -> Bool { hosted.hasStopped() }

    /// Waits for the workers after ``close()``.
    package func join() {
        invariant(isClosed, "the replica still needs its workers")
        hosted.stop()
    }
}

extension Namespace {
    /// Returns whether the group runs without this replica's vote, according to the catalogue.
    package func isJoining(_ replica: NodeID) -> Bool { isReady && !voters.contains { $0.id == replica } }
}
