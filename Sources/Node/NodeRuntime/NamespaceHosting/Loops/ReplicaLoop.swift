import API
import Admission
import Backups
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Store
import Transport

/// The namespace replicas of one event loop. It passes them their input, runs their turns, and collects what
/// the main event loop must know.
final class ReplicaLoop {
    private final class Entry {
        let replica: NamespaceReplica
        let id: ReplicaID
        let statistics: Published<ReplicaStatistics>
        var reported: ReplicaSummary = .starting
        /// The status for clients' requests, and the loop's `changeCount` when it was taken.
        var current: ReplicaSummary = .starting
        var currentAt: Int = 0
        /// The earliest time to publish the statistics again, and whether a turn has outdated them.
        var nextPublication: Instant = .zero
        var isOutdated: Bool = false
        var appliedIndex: LogIndex = .zero
        /// The pacer's review for which the replica was last counted as active.
        var countedIn: Int = 0
        /// Searches a closed replica for its locks, which takes too long for an event loop.
        var lockSearch: BackgroundTask<ReplicaLocks>?

        init(_ replica: NamespaceReplica, id: ReplicaID, statistics: Published<ReplicaStatistics>) {
            self.replica = replica
            self.id = id
            self.statistics = statistics
        }

        var deadline: Instant { min(replica.deadline, isOutdated ? nextPublication : .never) }
    }

    /// The statistics are published less often the more replicas or shards there are.
    private static let publishIntervalPerReplica: Instant.TimeAmount = .milliseconds(25)
    private static let maxPublishInterval: Instant.TimeAmount = .milliseconds(400)
    private static let closeInterval: Instant.TimeAmount = .milliseconds(20)

    let shared: SharedServices
    let ports: LoopPorts = LoopPorts()
    /// The main event loop has the first, and any other the second.
    let root: RootReplica?
    private let transport: LoopTransport?
    private let configuration: NodeConfiguration
    private let log: @Sendable (NodeLogEvent) -> Void
    private let requests: InFlightRequests.Storage = InFlightRequests.Storage()
    private var entries: [Entry] = []
    /// When each replica is due, or zero if it must be asked. A turn visits no other replica.
    private var sleepsUntil: [Instant] = []
    private var indexes: [GroupID: Int] = [:]
    /// The replicas whose mailboxes the poller does not know yet, and those whose workers have yet to end.
    private var starting: [Entry] = []
    private var closing: [Entry] = []
    private var reports: [LoopReport] = []
    private var pacer: BatchPacer = BatchPacer()
    private var saturation: LoopSaturation = LoopSaturation()
    private var review: (number: Int, activeGroups: Int) = (1, 0)
    private var snapshot: RootSnapshot?
    private var isNodeStopping: Bool = false
    private let replies: FrameReplies
    /// Counts the turns, and all input but clients' requests, which change no replica's status.
    private var changeCount: Int = 1

    /// Creates the main event loop's instance, or with `transport` that of another loop.
    init(beside root: RootReplica, shared: SharedServices, transport: LoopTransport? = nil) {
        self.root = transport == nil ? root : nil
        self.shared = shared
        self.transport = transport
        replies = FrameReplies(transport: shared.transport)
        configuration = root.configuration
        log = root.environment.report
        ports.onFailure = { [unowned self] in report(.fatal($0)) }
    }

    // MARK: Replicas

    func replica(of group: GroupID) -> NamespaceReplica? { indexes[group].map { entries[$0].replica } }

    private func replica(_ id: ReplicaID) -> NamespaceReplica? {
        indexes[id.group].flatMap { entries[$0].id == id ? entries[$0].replica : nil }
    }

    private func start(
        _ id: ReplicaID, _ loaded: LoadedReplica, _ settings: ReplicaSettings, _ snapshot: RootSnapshot,
        _ statistics: Published<ReplicaStatistics>
    ) {
        let link: RootLink = RootLink(snapshot: snapshot) { [unowned self] in report(.root($0, id)) }
        do {
            let replica: NamespaceReplica = try NamespaceReplica(
                settings.namespace, from: loaded, divisor: settings.divisor, shared: shared, root: link,
                requests: requests, report: log)
            replica.backups.description = settings.backupDescription
            replica.setPreferredLeader(settings.preferredLeader)
            connect(replica.outlet, of: id.group)
            replica.update(settings.namespace, shards: settings.shards)
            let entry: Entry = Entry(replica, id: id, statistics: statistics)
            entries.append(entry)
            starting.append(entry)
            reindex()
            reportStatus(at: entries.count - 1)
        } catch {
            let reason: String = (error as? StartError)?.message ?? "\(error)"
            log(.warning("namespace \(settings.namespace.name): can't open this node's replica: \(reason)"))
            report(.failed(loaded.directory, reason: reason))
            report(.closed(ClosedReplica(id: id)))
        }
    }

    private func close(_ id: ReplicaID) {
        guard let index = entries.firstIndex(where: { $0.id == id }) else { return }
        let entry: Entry = entries.remove(at: index)
        entry.replica.close()
        entry.lockSearch = BackgroundTask(on: shared.workers.checkpoints) {
            [search = entry.replica.makeLockSearch()] _ in search()
        }
        closing.append(entry)
        reindex()
    }

    /// Waits for the workers of all replicas, after the last turn.
    func closeAll() {
        ports.close()
        for entry in entries { entry.replica.close() }
        closing += exchange(&entries, with: [])
        starting = []
        reindex()
        for entry in exchange(&closing, with: []) { finishClosing(entry) }
    }

    private func finishClosing(_ entry: Entry) {
        let replica: NamespaceReplica = entry.replica
        replica.join()
        let locks: ReplicaLocks = entry.lockSearch?.result ?? replica.makeLockSearch()()
        let closed: ClosedReplica = ClosedReplica(
            id: entry.id, backupSource: replica.backups.source(with: locks.delay), locks: locks,
            hasFailed: replica.environment.failure != nil, isJoining: replica.isJoining)
        report(.closed(closed))
    }

    private func updateMailboxes(on poller: borrowing Poller) {
        for entry in exchange(&starting, with: []) {
            do {
                let token: UInt64 = PollerToken.replicas.lowerBound + entry.id.group.rawValue
                try poller.add(entry.replica.hosted.mailbox.wakeup.descriptor, token: token, for: .read)
            } catch { entry.replica.environment.failure = "\(error)" }
        }
        for entry in exchange(&closing, with: []) {
            // A worker that copies a backup may keep the mailbox open for much longer.
            poller.remove(entry.replica.hosted.mailbox.wakeup.descriptor)
            let hasClosed: Bool = entry.replica.hasClosed() && entry.lockSearch?.result != nil
            if hasClosed { finishClosing(entry) } else { closing.append(entry) }
        }
    }

    private func reindex() {
        indexes = [:]
        sleepsUntil = entries.map { _ in .zero }
        for (index, entry) in entries.enumerated() {
            indexes[entry.id.group] = index
            entry.replica.onWake = { [unowned self] in sleepsUntil[index] = .zero }
        }
    }

    // MARK: Input

    /// Returns false if the event belongs to no replica's mailbox.
    func handle(_ event: Poller.Ready) -> Bool {
        guard PollerToken.replicas.contains(event.token) else { return false }
        changeCount += 1
        replica(of: GroupID(event.token - PollerToken.replicas.lowerBound))?.drainMailbox()
        return true
    }

    func drainMailboxes() {
        changeCount += 1
        for entry in entries { entry.replica.drainMailbox() }
    }

    func perform(_ command: LoopCommand) {
        if case .request = command {} else { changeCount += 1 }
        switch command {
        case .start(let id, let loaded, let settings, let snapshot, let statistics):
            start(id, loaded, settings, snapshot, statistics)
        case .update(let id, let settings):
            replica(id)?.backups.description = settings.backupDescription
            replica(id)?.account.divisor = settings.divisor
            replica(id)?.setPreferredLeader(settings.preferredLeader)
            replica(id)?.update(settings.namespace, shards: settings.shards)
        case .drain(let id, let awaitsDownloads):
            guard let replica = replica(id) else { return }
            detachHolds(of: replica)
            replica.drain(awaitingDownloads: awaitsDownloads && replica.environment.failure == nil)
        case .close(let id): close(id)
        case .run(let id, let number, let body): report(.result(number, replica(id).map(body)))
        case .submit(let id, let number, let command, let address):
            guard let replica = replica(id) else { return report(.result(number, nil)) }
            replica.submit(command, to: address) { [unowned self] in report(.result(number, $0)) }
        case .peer(let report, let id): replica(id)?.receive(report)
        case .peerClosed(let connection): for entry in entries { entry.replica.peerClosed(connection) }
        case .pause(let duration): CurrentThread.sleep(for: duration)
        case .request(let request, let client): serve(request, client)
        case .closed(let handle, let group):
            transport?.release(handle)
            replica(of: group)?.requestClosed(handle)
            transport?.forget(handle)
        case .drained(let handle, let group): replica(of: group)?.requestDrained(handle)
        case .openPort(let index, let status, let start):
            let context: PortContext = PortContext(
                index: index, status: status, on: self, configuration: configuration)
            ports.add(context, at: index, start: start)
        case .port(let index, let command): ports.perform(command, at: index)
        case .recordActivity(let group): replica(of: group)?.recordActivity()
        case .snapshot(let snapshot): receive(snapshot)
        case .reply(let reply, let id): replica(id)?.receive(reply)
        case .wakeAll: for entry in entries { entry.replica.wakeAll() }
        case .drainAll:
            isNodeStopping = true
            for entry in entries { entry.replica.drain() }
        case .busy(let time): shared.clock.recordDelay(until: time)
        }
    }

    private func serve(_ routed: RoutedRequest, _ client: SharedRequest?) {
        if routed.route == nil, routed.request.isCommandFrame { return serveFrame(routed, client) }
        guard let index = indexes[routed.group] else { return report(.returned(routed)) }
        let entry: Entry = entries[index]
        if let route = routed.route, !routed.request.isMetricsScrape {
            prepareForClients(entry)
            guard
                route.scope == .replica
                    || entry.current.servesRequests && entry.current.shards.serves(route.shard),
                entry.current.isReady(accessVersion: route.accessVersion)
            else {
                reportStatus(at: index)
                return report(.returned(routed))
            }
        } else {
            changeCount += 1
        }
        if let client { transport?.begin(client) }
        entry.replica.route(routed.request, to: routed.route?.shard, on: routed.handle)
    }

    private func serveFrame(_ routed: RoutedRequest, _ client: SharedRequest?) {
        if let client { transport?.begin(client) }
        if let index = indexes[routed.group], let frame = try? CommandFrame(decoding: routed.request.body) {
            let entry: Entry = entries[index]
            prepareForClients(entry)
            if entry.current.servesRequests, entry.current.isReady(accessVersion: frame.header.accessVersion)
            {
                let reply: FrameReply = FrameReply(
                    to: routed.handle, itemCount: frame.items.count, in: replies)
                return entry.replica.serve(frame, reply: reply)
            }
        }
        shared.transport.respond(to: routed.handle, CommandFrame.refusal)
    }

    /// Wakes a replica and takes its status, once for a series of clients' requests.
    private func prepareForClients(_ entry: Entry) {
        guard exchange(&entry.currentAt, with: changeCount) != changeCount else { return }
        entry.replica.recordActivity()
        entry.current = entry.replica.status
    }

    private func receive(_ new: RootSnapshot) {
        let old: RootSnapshot? = exchange(&snapshot, with: new)
        for index in entries.indices {
            let replica: NamespaceReplica = entries[index].replica
            replica.receive(new)
            if new.level != old?.level { replica.recordActivity() }
            if new.access.version != old?.access.version, !replica.isQuiescent { replica.wake() }
            reportStatus(at: index)
        }
    }

    // MARK: Turns

    var deadline: Instant {
        guard !replies.hasOutput else { return .zero }
        var deadline: Instant = closing.isEmpty ? .never : shared.clock.now + Self.closeInterval
        for (index, until) in sleepsUntil.enumerated() {
            deadline = min(deadline, until == .zero ? entries[index].deadline : until)
        }
        return deadline
    }

    /// Runs the turns of the replicas that have input or are due.
    func runReplicas(on poller: borrowing Poller) {
        if !starting.isEmpty || !closing.isEmpty { updateMailboxes(on: poller) }
        let now: Instant = shared.clock.now
        if !entries.isEmpty, pacer.isDue(at: now) {
            pacer.review(groups: review.activeGroups, at: now, statistics: SchedulerStatistics.currentThread)
            review = (review.number + 1, 0)
        }
        for index in entries.indices where sleepsUntil[index] <= now {
            let entry: Entry = entries[index]
            let replica: NamespaceReplica = entry.replica
            if replica.deadline <= now {
                if replica.hasHolds, !replica.acceptsClients || replica.isLeftBehind {
                    detachHolds(of: replica)
                }
                replica.core.node.setBatchInterval(pacer.interval)
                replica.finishTurn()
                countWrites(of: entry)
                entry.isOutdated = true
                checkHealth(of: replica)
                reportStatus(at: index)
            }
            if entry.isOutdated, entry.nextPublication <= now || replica.isQuiescent { publish(entry) }
            sleepsUntil[index] = replica.hasOutput ? .zero : entry.deadline
        }
        changeCount += 1
        replies.flush()
    }

    private func countWrites(of entry: Entry) {
        let index: LogIndex = entry.replica.core.keyspace.appliedIndex
        guard exchange(&entry.appliedIndex, with: index) != index,
            exchange(&entry.countedIn, with: review.number) != review.number
        else { return }
        review.activeGroups += 1
    }

    private func publish(_ entry: Entry) {
        var statistics: ReplicaStatistics = ReplicaStatistics(of: entry.replica)
        statistics.isLoopSaturated =
            statistics.shards.count > 1 && !entry.replica.isQuiescent
            && saturation.isSaturated(at: shared.clock.now, statistics: SchedulerStatistics.currentThread)
        let count: Int = max(entries.count, statistics.shards.count)
        entry.statistics.value = statistics
        entry.nextPublication =
            shared.clock.now + min(Self.publishIntervalPerReplica * count, Self.maxPublishInterval)
        entry.isOutdated = false
    }

    /// Stops a replica that has failed or does not fit. It acknowledges nothing that is not durable, so it
    /// can hand over its leadership and its clients while the node serves the others.
    private func checkHealth(of replica: NamespaceReplica) {
        if let obstacle = HostingCapacity.obstacle(toJoining: replica.environment), replica.isJoining {
            replica.environment.failure = obstacle
        }
        guard let failure = replica.environment.failure, !replica.environment.isStopping else { return }
        report(.failed(replica.directory, reason: failure))
        replica.report(.warning("closing this node's replica: \(failure)"))
        detachHolds(of: replica)
        replica.drain()
    }

    /// A node that stops ends the holds of its own clients instead.
    private func detachHolds(of replica: NamespaceReplica) {
        if !isNodeStopping { replica.detachHolds() }
    }

    private func connect(_ outlet: ShardOutlet, of group: GroupID) {
        outlet.relayHold = { [unowned self] hold, request, handle, entry in
            release(handle)
            report(.holdDetached(hold, request, entry, handle))
        }
        outlet.returnRequest = { [unowned self] request, handle, entry in
            release(handle)
            let route: RoutedRequest.Route = RoutedRequest.Route(
                name: entry.name, shard: entry.address, scope: .namespace, isRelayed: false,
                accessVersion: nil,
                deadline: nil)
            report(.returned(RoutedRequest(request: request, handle: handle, group: group, route: route)))
        }
    }

    /// The output so far must reach the connection's owner before that of the main loop.
    private func release(_ handle: RequestHandle) {
        transport?.release(handle)
        transport?.flush()
    }

    // MARK: Reports

    var hasReports: Bool { !reports.isEmpty }

    func report(_ report: LoopReport) { reports.append(report) }
    func takeReports() -> [LoopReport] { reports.takeBatch() }

    private func reportStatus(at index: Int) {
        let status: ReplicaSummary = entries[index].replica.status
        guard status != entries[index].reported else { return }
        entries[index].reported = status
        publish(entries[index])
        report(.status(status, entries[index].id))
    }
}

extension Request {
    /// Scraping the metrics must not keep a group awake, and works in any state of its replica.
    var isMetricsScrape: Bool { path.elementsEqual("/metrics".utf8) }
}
