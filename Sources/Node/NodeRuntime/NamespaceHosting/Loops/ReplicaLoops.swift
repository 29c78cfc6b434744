import Admission
import Backups
import Messaging
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store
import Transport

/// What the main event loop knows about a replica.
final class OpenReplica {
    let id: ReplicaID
    let directory: ReplicaDirectory
    let loop: LoopHandle
    let transport: GroupTransport
    fileprivate(set) var status: ReplicaSummary = .starting
    /// The numbers of the commands whose outcomes a closing replica may never report.
    fileprivate var submissions: Set<UInt64> = []
    fileprivate let assignment: LoopAssignment.Candidate
    fileprivate let published: Published<ReplicaStatistics>
    var settings: ReplicaSettings {
        didSet { if settings != oldValue { loop.send(.update(id, settings)) } }
    }

    fileprivate init(
        _ id: ReplicaID, in directory: ReplicaDirectory, _ settings: ReplicaSettings, on loop: LoopHandle,
        peers: PeerClient
    ) {
        self.id = id
        self.directory = directory
        self.settings = settings
        self.loop = loop
        assignment = LoopAssignment.Candidate(settings, in: directory)
        published = Published(ReplicaStatistics(group: id.group))
        transport = GroupTransport(group: id.group, client: peers)
        transport.onReport = { loop.send(.peer($0, id)) }
    }

    var name: String { namespace.name }
    var namespace: Namespace { settings.namespace }
    var statistics: ReplicaStatistics { published.value }
}

/// Spreads a node's namespace replicas over its event loops. Only the main event loop uses it.
final class ReplicaLoops: EnvironmentAccess {
    /// How often the other loops get a copy of the gossip state and the node's counters.
    private static let publishInterval: Instant.TimeAmount = .milliseconds(100)
    private static let idlePublishInterval: Instant.TimeAmount = .milliseconds(500)
    /// The most bytes of request bodies that may be on their way to all loops.
    private static let maxBacklogBytes: Int = 32 << 20

    let environment: NodeEnvironment
    private let root: RootReplica
    private let peers: PeerClient
    private let ioThreads: IOThreadPool
    private let transport: HTTPTransport
    /// The services of the main loop, from which those of the others derive.
    private let shared: SharedServices
    /// The loop of the main thread.
    let local: ReplicaLoop
    private let localHandle: LoopHandle
    /// The loop of each I/O thread, which starts with its first replica.
    private var threads: [LoopHandle?]
    private var started: [LoopHandle] = []
    /// The namespaces that have an etcd or Consul port.
    private let portNamespaces: [String]
    private var wakeup: Wakeup?
    private var view: PublishedProcessView?
    private var nextPublication: Instant = .zero
    private var busyUntil: Instant = .zero
    private var hadFaults: Bool = false
    private var lastSerial: UInt64 = 0
    private(set) var all: [OpenReplica] = []
    /// The replicas whose workers have not ended yet.
    private(set) var closing: [OpenReplica] = []
    private var completions: [UInt64: ((any Sendable)?) -> Void] = [:]
    private var byGroup: [GroupID: OpenReplica] = [:]
    /// Called for each report, after the status of a replica has been updated.
    var onReport: (LoopReport) -> Void = { _ in }

    init(
        root: RootReplica, transport: HTTPTransport, ioThreads: IOThreadPool, peers: PeerClient,
        shared: SharedServices
    ) {
        self.peers = peers
        self.ioThreads = ioThreads
        self.transport = transport
        environment = root.environment
        self.root = root
        self.shared = shared
        local = ReplicaLoop(beside: root, shared: shared)
        localHandle = LoopHandle(local, http: transport)
        threads = Array(repeating: nil, count: ioThreads.count)
        let ports: [APIPort] = environment.configuration.etcdPorts + environment.configuration.consulPorts
        portNamespaces = Set(ports.compactMap(\.namespace)).sorted()
        shared.scheduler.others = { [weak self] in self?.started.compactMap(\.load) ?? [] }
    }

    subscript(group: GroupID) -> OpenReplica? { byGroup[group] }
    subscript(id: ReplicaID) -> OpenReplica? { byGroup[id.group].flatMap { $0.id == id ? $0 : nil } }

    /// Whether the node has replicas, and all of them are quiescent.
    var isQuiescent: Bool { !all.isEmpty && all.allSatisfy(\.status.isQuiescent) }

    /// Runs `body` on a replica's event loop, and later `completion` on this one. Its argument is nil if the
    /// replica has closed meanwhile.
    func run<Value: Sendable>(
        on replica: OpenReplica, _ body: @escaping @Sendable (NamespaceReplica) -> Value,
        completion: @escaping (Value?) -> Void = { _ in }
    ) {
        lastSerial += 1
        completions[lastSerial] = { completion($0 as? Value) }
        replica.loop.send(.run(replica.id, number: lastSerial) { body($0) })
    }

    /// Proposes a command to one of a replica's shards, or to its group as a carrier.
    func submit(
        _ command: CoordinationCommand, to address: ShardID, in replica: OpenReplica,
        completion: @escaping (Outcome?) -> Void
    ) {
        lastSerial += 1
        completions[lastSerial] = { [number = lastSerial] in
            replica.submissions.remove(number)
            completion($0 as? Outcome)
        }
        replica.submissions.insert(lastSerial)
        replica.loop.send(.submit(replica.id, number: lastSerial, command, to: address))
    }

    func pause(for duration: Instant.TimeAmount) {
        for loop in started { loop.send(.pause(duration)) }
        flush()
    }

    func broadcast(_ command: LoopCommand) {
        localHandle.send(command)
        for loop in started { loop.send(command) }
    }

    // MARK: Opening and closing

    /// Chooses a loop, and has it start a replica.
    func start(_ loaded: LoadedReplica, _ settings: ReplicaSettings, on poller: borrowing Poller)
        throws(SystemError)
    {
        let loop: LoopHandle = try chooseLoop(for: settings, in: loaded.directory, on: poller)
        lastSerial += 1
        let id: ReplicaID = ReplicaID(group: loaded.directory.group, serial: lastSerial)
        invariant(byGroup[id.group] == nil, "a node runs at most one replica of a group")
        let open: OpenReplica = OpenReplica(
            id, in: loaded.directory, settings, on: loop, peers: peers)
        all.append(open)
        byGroup[id.group] = open
        loop.send(.start(id, loaded, settings, root.snapshot(), open.published))
    }

    func close(_ replica: OpenReplica) {
        byGroup[replica.id.group] = nil
        all.removeAll { $0 === replica }
        closing.append(replica)
        replica.loop.send(.close(replica.id))
        for number in replica.submissions.sorted() { completions.removeValue(forKey: number)?(nil) }
    }

    /// Forgets and returns a replica whose workers have ended.
    func remove(_ id: ReplicaID) -> OpenReplica? {
        if let open = self[id] { close(open) }
        return closing.firstIndex { $0.id == id }.map { closing.remove(at: $0) }
    }

    /// Ends the other loops after the main one's last turn, and closes all replicas.
    func closeAll() {
        ioThreads.stop()
        completions = [:]
        for loop in [localHandle] + started {
            loop.close()
            loop.receive(audit: shared.audit) { if case .closed = $0 { onReport($0) } }
        }
    }

    private func chooseLoop(
        for settings: ReplicaSettings, in directory: ReplicaDirectory, on poller: borrowing Poller
    )
        throws(SystemError) -> LoopHandle
    {
        let name: String = settings.namespace.name
        if portNamespaces.contains(name) { return try loop(forPortOf: name, on: poller) }
        let index: Int = LoopAssignment.loop(
            for: LoopAssignment.Candidate(settings, in: directory),
            among: ([localHandle] + threads).map { loop in all.filter { $0.loop === loop }.map(\.assignment) }
        )
        return try loop(at: index, on: poller)
    }

    /// Whether a further group of the namespace would get a loop that none of its others has.
    func hasSpareLoop(for namespace: String) -> Bool {
        all.count { $0.assignment.namespace == namespace }
            < LoopAssignment.usable(among: 1 + threads.count).count
    }

    /// Returns the loop of a namespace's etcd and Consul ports, which call its replica directly.
    func loop(forPortOf namespace: String?, on poller: borrowing Poller) throws(SystemError) -> LoopHandle {
        guard let position = portNamespaces.firstIndex(where: { $0 == namespace }) else { return localHandle }
        return try loop(at: LoopAssignment.loop(forPort: position, among: 1 + threads.count), on: poller)
    }

    private func loop(at index: Int, on poller: borrowing Poller) throws(SystemError) -> LoopHandle {
        guard index > 0 else { return localHandle }
        if let loop = threads[index - 1] { return loop }
        return try startLoop(onThread: index - 1, on: poller)
    }

    private func startLoop(onThread index: Int, on poller: borrowing Poller) throws(SystemError) -> LoopHandle
    {
        let wakeup: Wakeup = if let wakeup { wakeup } else { try Wakeup() }
        if self.wakeup == nil {
            try poller.add(wakeup.event.descriptor, token: PollerToken.loops, for: .read)
        }
        self.wakeup = wakeup
        let view: PublishedProcessView = view ?? PublishedProcessView(of: shared)
        self.view = view
        let thread: LoopThread = try LoopThread(
            root: root, main: shared, http: transport, node: view, mainWakeup: wakeup)
        let loop: LoopHandle = LoopHandle(
            thread.loop, on: thread, http: transport,
            maxBacklogBytes: environment.memoryBudget.share(of: Self.maxBacklogBytes) / threads.count)
        loop.send(.snapshot(root.snapshot()))
        ioThreads.run(thread, onThread: index)
        threads[index] = loop
        started.append(loop)
        return loop
    }

    // MARK: The main event loop's turn

    var deadline: Instant { local.hasReports ? .zero : local.deadline }

    /// Returns false if the event belongs to another source.
    func handle(_ event: Poller.Ready) -> Bool {
        guard event.token == PollerToken.loops else { return local.handle(event) }
        receiveFromThreads()
        return true
    }

    func readUrgentInput() {
        local.drainMailboxes()
        receiveFromThreads()
    }

    func runLocalReplicas(on poller: borrowing Poller) {
        local.runReplicas(on: poller)
        localHandle.receive(audit: shared.audit, dispatch)
    }

    func flush() { for loop in started { loop.flush() } }

    /// Gives the other loops a current copy of the gossip state and the node's counters.
    func publishView() {
        view?.update(from: shared)
        nextPublication = now + (isQuiescent ? Self.idlePublishInterval : Self.publishInterval)
    }

    /// Passes on what has changed in this turn, after the connections have been flushed.
    func endTurn() {
        guard !started.isEmpty else { return }
        // An injected partition must begin and end at once.
        let hasFaults: Bool = shared.node.faults?.isEmpty == false
        if exchange(&hadFaults, with: hasFaults) || hasFaults || nextPublication <= now { publishView() }
        if exchange(&busyUntil, with: shared.clock.busyUntil) < busyUntil {
            broadcast(.busy(until: busyUntil))
        }
        flush()
    }

    private func receiveFromThreads() {
        wakeup?.reset()
        for loop in started { loop.receive(audit: shared.audit, dispatch) }
    }

    private func dispatch(_ report: LoopReport) {
        if case .status(let status, let id) = report { self[id]?.status = status }
        if case .result(let number, let value) = report { completions.removeValue(forKey: number)?(value) }
        onReport(report)
    }
}

extension LoopAssignment.Candidate {
    fileprivate init(_ settings: ReplicaSettings, in directory: ReplicaDirectory) {
        self.init(
            namespace: settings.namespace.baseName, leads: settings.preferredLeader == directory.replica)
    }
}
