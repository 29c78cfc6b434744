import API
import BackupStorage
import Consensus
import DiskIO
import HTTP
import NodeCore
import Platform
import Primitives
import Replication
import Store
import WAL

/// One replica of a namespace. It consists of the same components as the root replica, without those that
/// belong to the process, and takes its turns within the event loop's turn.
final class NamespaceReplica: EnvironmentAccess {
    /// The longest time between turns. Some components do periodic work without a deadline.
    private static let maxSleep = Instant.TimeAmount.milliseconds(500)
    private static let openingPhases = TurnPhase.allCases.prefix { $0 != .timers }
    private static let closingPhases = TurnPhase.allCases.drop { $0 != .timers }

    let environment: NodeEnvironment
    let directory: ReplicaDirectory
    let components: NodeComponents
    let mailbox: Mailbox<NodeInput>
    let mirror: AccessMirror
    private let root: RootReplica
    private let scheduler = TurnScheduler()
    private let locator: ReplicaLocator
    private let placement: PlacementFollower
    private let workers: ReplicaWorkers
    /// Holds the lock on the directory.
    private let lock: DataDirectory<PosixDisk>
    private var inputs: [NodeInput] = []
    private var isInTurn = false
    private var nextTurn = Instant.zero
    /// Whether the deadline depends on what clients read, which changes outside this replica's turns.
    private var hasOutput = false
    /// Whether the group is quiescent, or this replica has not heard from its leader since.
    private(set) var isWaking = false
    /// The requests that may become holds, by connection slot. A hold that outlives this replica needs its
    /// credentials.
    private var holdRequests: [UInt32: Request] = [:]
    /// Called when a turn begins.
    var onWake: () -> Void = {}
    private var detachedHolds: Set<RequestHandle> = []

    /// Opens the replica's data directory, or creates it, and starts its workers.
    init(_ namespace: Namespace, in directory: ReplicaDirectory, root: RootReplica, divisor: Int) throws {
        let configuration = root.configuration.forReplica(of: namespace.name, in: directory)
        let cluster = Namespace.clusterID(of: namespace.group, in: root.memberList.cluster)
        var settings = RestoreSettings(
            configuration, cluster: cluster, localID: directory.replica, voters: namespace.founders)
        (settings.newDisk, settings.hasPeers) = (Entropy.seed(), namespace.replicas.count > 1)
        settings.options.maxBytesInFlight = root.environment.memoryBudget.share(
            of: settings.options.maxBytesInFlight, divisor: divisor)
        settings.replicaLimits.quiescenceDelay = configuration.heartbeat * 50
        try Files.createDirectory(ReplicaDirectory.parent(in: root.configuration.dataDirectory))
        try Files.syncDirectory(root.configuration.dataDirectory)
        let seed = Entropy.seed()
        var restored = try restore(settings, disk: PosixDisk(), seed: seed, now: Clock.now())
        let replica = restored.takeReplica()
        let members = MemberList(
            cluster: cluster, localID: directory.replica, members: Self.members(of: namespace, replica))
        let environment = NodeEnvironment(
            configuration: configuration, memberList: members,
            account: ResourceAccount(namespace: namespace.baseName, in: root.account.ledger),
            report: Self.logger(for: namespace.name, root.environment.report))
        environment.account.divisor = divisor
        for note in restored.notes { environment.report(.warning(note)) }
        let eligibility = VoteEligibility(
            localID: members.localID, peers: members.peers.map(\.id), voterState: restored.voterState,
            newDisk: restored.newDisk, at: environment.now)
        let queues = try ReplicaQueues()
        let locator = try ReplicaLocator(
            environment: environment, namespace: namespace, root: root, reports: queues.mailbox)
        var isOpen: Bool = false
        defer { if !isOpen { locator.stop() } }
        let core = ReplicaCore(
            environment: environment, replica: consume replica, eligibility: eligibility, seed: seed)
        if namespace.isReady { core.assumeBootstrapped() }

        var process = root.process
        (process.queues, process.peerChannel, process.faultControl) = (queues, locator, nil)
        process.persistedLevel = restored.directory.level
        process.backupWriter = BackupOwner.writer(
            of: directory.path, salt: restored.directory.identity?.salt ?? 0)
        let components = NodeComponents(
            core: core, process: process, scheduler: scheduler, host: .init(root: root, locator: locator))
        let mirror = AccessMirror(services: components.services, root: root, namespace: namespace.baseName)
        let placement = PlacementFollower(
            services: components.services, root: root, namespace: namespace)
        components.services.admissionHost.authority = mirror
        components.operations.backups.startsWhenCurrent = namespace.isReady
        mirror.register(with: scheduler)
        placement.register(with: scheduler)
        components.services.permissions.assessAuthState()
        try components.operations.serviceState.restore()

        let store = restored.checkpoints
        let lock = restored.directory
        workers = ReplicaWorkers(
            log: restored.log, on: process.workers.namespaceLogs, store: store,
            api: components.services.responder.api, environment: environment, process: process,
            diskDelay: root.process.faultControl?.diskDelay)
        (self.environment, self.directory, self.components) = (environment, directory, components)
        (self.mirror, self.root, self.locator, self.placement) = (mirror, root, locator, placement)
        mailbox = queues.mailbox
        self.lock = lock
        isOpen = true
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

    var core: ReplicaCore { components.services.core }
    var namespace: Namespace { placement.namespace }

    /// Whether clients should use this replica. One that is joining or has left has no current data.
    var acceptsClients: Bool {
        let isVoter = core.node.replica.raft.configuration.isVoter(memberList.localID)
        let isRebuilding: Bool =
            core.node.replica.currentAsOf == nil && core.eligibility.bootstrap?.isReplaced == true
        return isVoter && !isRebuilding && !core.node.isRemoved && !environment.isStopping
            && core.outOfService == nil && !root.freshness.obsoleteGroups.contains(directory.group)
    }

    /// Whether the replica is still copying its data, so that its group does not depend on it.
    var isJoining: Bool {
        namespace.isJoining(directory.replica)
            && !core.node.replica.raft.configuration.isVoter(directory.replica)
    }

    var servesRequests: Bool { acceptsClients && placement.namespace.isReady }
    var isQuiescent: Bool { core.node.replica.raft.isQuiescent }
    var memoryBytes: Int { core.node.replica.memoryUsage.total }

    /// Whether the replica knows how fresh its state is, and has this version of the permissions.
    func isReady(accessVersion: UInt64?) -> Bool {
        !isWaking && accessVersion.map { root.freshness.isUsable && mirror.includes($0) } ?? true
    }

    /// Keeps the group from quiescing, or wakes it.
    func recordActivity() {
        wake()
        core.node.wake(at: now, wall: logTime)
    }

    func update(_ namespace: Namespace) {
        if namespace != placement.namespace { recordActivity() }
        if namespace.version != placement.namespace.version { components.operations.backups.flush() }
        placement.namespace = namespace
        locator.update(namespace)
    }

    // MARK: Turns

    var deadline: Instant {
        if isInTurn || mirror.hasResults { return .zero }
        return hasOutput ? min(nextTurn, scheduler.nextDeadline) : nextTurn
    }

    /// Begins a turn, if none has begun. Every input to the components must follow this call.
    func wake() {
        guard !isInTurn else { return }
        onWake()
        (isInTurn, environment.now) = (true, max(now, root.now))
        environment.replicaCount = root.environment.replicaCount
        components.services.clocks.updateWallTime()
        core.node.setServesClients(root.servesClients)
        for phase in Self.openingPhases { scheduler.run(phase) }
    }

    func finishTurn() {
        wake()
        let replica = components.hostedReplica
        core.node.setHasClients(
            hasOutput || !replica.isIdle || !replica.holds.isEmpty || environment.isStopping
                || !placement.namespace.isSettled || replica.health.isActive)
        for phase in Self.closingPhases { scheduler.run(phase) }
        core.sharedAllowance?.finishTurn(&core.node)
        (isInTurn, isWaking) = (false, core.isUnconfirmed)
        hasOutput =
            components.hostedReplica.hasOutput || !components.services.buffers.isEmpty
            || !components.operations.downloads.isEmpty
        nextTurn = min(scheduler.nextDeadline, now + Self.maxSleep * (isQuiescent ? 20 : 1))
    }

    func drainMailbox() {
        wake()
        mailbox.drain(into: &inputs)
        for index in inputs.indices { components.inputRouter.route(inputs[index]) }
        inputs.removeAll(keepingCapacity: true)
    }

    func route(_ request: Request, on handle: RequestHandle) {
        wake()
        if !request.hasPathPrefix("/kv/"), !request.hasPathPrefix("/peer/") {
            holdRequests[handle.slot] = request
            holdRequests[handle.slot]?.body = []
        }
        components.requestRouter.route(request, on: handle)
    }

    /// Gives up the holds if the replica is moving away, and returns those that this node must relay.
    func detachHolds() -> [(HoldDescriptor, Request, RequestHandle)] {
        wake()
        return components.hostedReplica.holds.detachAll().compactMap { handle, hold in
            detachedHolds.insert(handle)
            return holdRequests[handle.slot].map { (hold, $0, handle) }
        }
    }

    var hasHolds: Bool { !components.hostedReplica.holds.isEmpty }

    func requestClosed(_ handle: RequestHandle) {
        wake()
        holdRequests[handle.slot] = nil
        scheduler.requestClosed(handle)
    }

    func requestDrained(_ handle: RequestHandle) {
        wake()
        components.hostedReplica.watches.reportUnsent(on: handle)
    }

    // MARK: Stopping

    /// Transfers leadership, ends streams and finishes the requests in flight.
    func drain() {
        guard !environment.isStopping else { return }
        recordActivity()
        components.shutdown.requestStop()
    }

    var isDrained: Bool { components.shutdown.isDrained }

    /// Asks the workers to stop, and disconnects the clients that still wait for a response.
    func close() {
        let transport = components.services.transport
        for (handle, _) in components.services.inFlight.all
        where transport.isWaiting(handle) && !detachedHolds.contains(handle) {
            transport.close(handle)
        }
        onWake = {}
        mirror.cancel()
        account.close()
        locator.stop()
        workers.requestStop()
    }

    func hasClosed() -> Bool { workers.haveEnded() }

    /// Waits for the workers after ``close()``.
    func join() { workers.stop() }
}

extension Namespace {
    /// Returns whether the group runs without this replica's vote, according to the catalogue.
    func isJoining(_ replica: NodeID) -> Bool { isReady && !voters.contains { $0.id == replica } }
}
