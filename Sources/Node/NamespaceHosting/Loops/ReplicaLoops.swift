import Admission
import FaultInjection
import HTTPServer
import NamespaceRuntime
import NodeServices
import NodeSettings
import NodeStorage
import Platform
import Primitives
import ReplicaRuntime
import RootRuntime
import Store

/// An open replica, as far as the main event loop knows it without borrowing its loop.
final class OpenReplica {
    let id: ReplicaID
    let directory: ReplicaDirectory
    let name: String
    let loop: LoopHandle
    fileprivate(set) var status: ReplicaSummary
    fileprivate let assignment: LoopAssignment.Candidate
    private let instance: NamespaceReplica

    fileprivate init(_ replica: NamespaceReplica, id: ReplicaID, on loop: LoopHandle) {
        self.id = id
        self.loop = loop
        instance = replica
        directory = replica.directory
        name = replica.namespace.name
        status = replica.status
        assignment = LoopAssignment.Candidate(replica.namespace, in: replica.directory)
    }

    /// Borrows the replica's loop. The result must not be kept, unless the main event loop runs the replica.
    func borrow() -> NamespaceReplica {
        _ = loop.borrow()
        return instance
    }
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
    private let shared: SharedServices
    /// The loop of the main thread.
    let local: ReplicaLoop
    private let localHandle: LoopHandle
    /// The loop of each I/O thread, which starts with its first replica.
    private var threads: [LoopHandle?]
    private var started: [LoopHandle] = []
    private var wakeup: Wakeup?
    private var view: PublishedProcessView?
    private var nextPublication: Instant = .zero
    private var busyUntil: Instant = .zero
    private var hadFaults: Bool = false
    private var wasMemoryScarce: Bool = false
    private var lastSerial: UInt64 = 0
    private(set) var all: [OpenReplica] = []
    private var byGroup: [GroupID: OpenReplica] = [:]
    /// Called for each report, after the status of a replica has been updated.
    var onReport: (LoopReport) -> Void = { _ in }

    init(root: RootReplica) {
        environment = root.environment
        self.root = root
        shared = root.process.shared
        localHandle = LoopHandle(onMainLoop: shared)
        local = localHandle.borrow()
        threads = Array(repeating: nil, count: root.process.ioThreads.count)
        shared.scheduler.others = { [weak self] in self?.borrowAll().map(\.shared.scheduler) ?? [] }
    }

    subscript(group: GroupID) -> OpenReplica? { byGroup[group] }
    subscript(id: ReplicaID) -> OpenReplica? { byGroup[id.group].flatMap { $0.id == id ? $0 : nil } }

    /// Whether the node has replicas, and all of them are quiescent.
    var isQuiescent: Bool { !all.isEmpty && all.allSatisfy(\.status.isQuiescent) }

    /// Borrows the loops of all I/O threads.
    @discardableResult func borrowAll() -> [ReplicaLoop] {
        for loop in started { loop.request() }
        return started.map { $0.borrow() }
    }

    func broadcast(_ command: LoopCommand) {
        localHandle.send(command)
        for loop in started { loop.send(command) }
    }

    // MARK: Opening and closing

    /// Chooses a loop, and adds the replica that `make` returns.
    func open(
        _ namespace: Namespace, in directory: ReplicaDirectory, on poller: borrowing Poller,
        _ make: (SharedServices, RootLink) throws -> NamespaceReplica
    ) throws -> NamespaceReplica {
        let handle: LoopHandle = try chooseLoop(for: namespace, in: directory, on: poller)
        let loop: ReplicaLoop = handle.borrow()
        lastSerial += 1
        let id: ReplicaID = ReplicaID(group: directory.group, serial: lastSerial)
        let replica: NamespaceReplica = try make(
            loop.shared, loop.makeLink(for: id, snapshot: root.snapshot()))
        do {
            try handle.withPoller(main: poller) { poller throws(SystemError) in
                let token: UInt64 = PollerToken.replicas.lowerBound + directory.group.rawValue
                try poller.add(replica.mailbox.wakeup.descriptor, token: token, for: .read)
            }
        } catch {
            replica.close()
            replica.join()
            throw error
        }
        loop.add(replica, as: id)
        invariant(byGroup[id.group] == nil, "a node runs at most one replica of a group")
        let open: OpenReplica = OpenReplica(replica, id: id, on: handle)
        all.append(open)
        byGroup[id.group] = open
        return replica
    }

    /// Closes replicas. Their workers may still be running.
    func close(_ replicas: [OpenReplica], on poller: borrowing Poller) {
        for open in replicas {
            let replica: NamespaceReplica = open.borrow()
            // A worker that copies a backup may keep the mailbox open for much longer.
            try? open.loop.withPoller(main: poller) { $0.remove(replica.mailbox.wakeup.descriptor) }
        }
        remove(replicas)
    }

    /// Closes all replicas after the main event loop's last turn. Call ``flush()`` when they are released.
    func closeAll() {
        remove(all)
        for loop in started { loop.close() }
    }

    private func remove(_ replicas: [OpenReplica]) {
        guard !replicas.isEmpty else { return }
        let groups: Set<GroupID> = Set(replicas.map(\.id.group))
        for open in replicas {
            open.borrow().close()
            byGroup[open.id.group] = nil
        }
        all.removeAll { groups.contains($0.id.group) }
        for loop in [local] + borrowAll() { loop.remove(groups) }
    }

    private func chooseLoop(
        for namespace: Namespace, in directory: ReplicaDirectory, on poller: borrowing Poller
    )
        throws(SystemError) -> LoopHandle
    {
        // The etcd, Consul and DNS ports call their replicas directly.
        if configuration.namespacePorts.contains(where: { $0.namespace == namespace.name }) {
            return localHandle
        }
        let index: Int = LoopAssignment.loop(
            for: LoopAssignment.Candidate(namespace, in: directory),
            among: ([localHandle] + threads).map { loop in all.filter { $0.loop === loop }.map(\.assignment) }
        )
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
        let thread: LoopThread = try LoopThread(root: root, node: view, mainWakeup: wakeup)
        let loop: LoopHandle = LoopHandle(
            thread: thread, requests: ForwardedRequests(http: root.transport, shared: shared),
            maxBacklogBytes: environment.memoryBudget.share(of: Self.maxBacklogBytes) / threads.count)
        loop.send(.snapshot(root.snapshot()))
        root.process.ioThreads.run(thread, onThread: index)
        threads[index] = loop
        started.append(loop)
        return loop
    }

    // MARK: The main event loop's turn

    var deadline: Instant {
        invariant(
            !started.contains { $0.isBorrowed }, "a borrowed event loop would stall while this one waits")
        return local.hasReports ? .zero : local.deadline
    }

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

    func runLocalReplicas() {
        local.runReplicas()
        localHandle.receive(dispatch)
    }

    /// Sends the commands, and returns the borrowed loops.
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
        let hasFaults: Bool = shared.mainLoop.faultControl?.table.isEmpty == false
        if exchange(&hadFaults, with: hasFaults) || hasFaults || nextPublication <= now { publishView() }
        if exchange(&busyUntil, with: shared.clock.busyUntil) < busyUntil {
            broadcast(.busy(until: busyUntil))
        }
        let responses: ResponseMemory = shared.scheduler.responses
        let bytes: Int = responses.portBytes
        let hasFreedMemory: Bool = wasMemoryScarce && bytes < shared.ledger.portBytes
        shared.ledger.portBytes = bytes
        wasMemoryScarce = responses.isScarce
        for loop in started {
            loop.reportProgress()
            loop.flush()
            if hasFreedMemory { loop.wake() }
        }
    }

    private func receiveFromThreads() {
        wakeup?.reset()
        for loop in started { loop.receive(dispatch) }
    }

    private func dispatch(_ report: LoopReport) {
        if case .status(let status, let id) = report { self[id]?.status = status }
        onReport(report)
    }
}

extension LoopAssignment.Candidate {
    fileprivate init(_ namespace: Namespace, in directory: ReplicaDirectory) {
        self.init(namespace: namespace.baseName, leads: namespace.preferredLeader == directory.replica)
    }
}
