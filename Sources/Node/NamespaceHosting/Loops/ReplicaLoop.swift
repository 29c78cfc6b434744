import API
import Admission
import HTTP
import NamespaceRuntime
import NodeServices
import NodeSettings
import NodeStorage
import Platform
import Primitives
import ReplicaRuntime
import RootRuntime
import Store

/// The namespace replicas of one event loop. It passes them their input, runs their turns, and collects what
/// the main event loop must know.
final class ReplicaLoop {
    private struct Entry {
        let replica: NamespaceReplica
        let id: ReplicaID
        var reported: ReplicaSummary
    }

    let shared: SharedServices
    /// Nil on the main event loop.
    private let forwarding: ForwardingTransport?
    private var entries: [Entry] = []
    /// For each quiescent replica its next turn, and zero for the others. Visiting hundreds of idle replicas
    /// in every turn would cost more than their heartbeats.
    private var sleepsUntil: [Instant] = []
    private var indexes: [GroupID: Int] = [:]
    private var reports: [LoopReport] = []
    private var snapshot: RootSnapshot?
    private var isNodeStopping: Bool = false
    /// Set once a replica has lost its state, and the node is about to exit.
    private var isHalted: Bool = false

    init(shared: SharedServices, forwarding: ForwardingTransport? = nil) {
        self.shared = shared
        self.forwarding = forwarding
    }

    // MARK: Replicas

    func replica(of group: GroupID) -> NamespaceReplica? { indexes[group].map { entries[$0].replica } }

    func makeLink(for id: ReplicaID, snapshot: RootSnapshot) -> RootLink {
        RootLink(snapshot: snapshot) { [weak self] in self?.report(.root($0, id)) }
    }

    func add(_ replica: NamespaceReplica, as id: ReplicaID) {
        entries.append(Entry(replica: replica, id: id, reported: replica.status))
        reindex()
    }

    func remove(_ groups: Set<GroupID>) {
        entries.removeAll { groups.contains($0.id.group) }
        reindex()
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
        replica(of: GroupID(event.token - PollerToken.replicas.lowerBound))?.drainMailbox()
        return true
    }

    func drainMailboxes() { for entry in entries { entry.replica.drainMailbox() } }

    func perform(_ command: LoopCommand) {
        guard !isHalted else { return }
        switch command {
        case .request(let request, let client): serve(request, client)
        case .closed(let handle, let group, let client):
            if let client { forwarding?.recordClose(of: client) }
            replica(of: group)?.requestClosed(handle)
        case .drained(let handle, let group): replica(of: group)?.requestDrained(handle)
        case .progress(let progress): forwarding?.record(progress)
        case .recordActivity(let group): replica(of: group)?.recordActivity()
        case .snapshot(let snapshot): receive(snapshot)
        case .reply(let reply, let id):
            if let index = indexes[id.group], entries[index].id == id {
                entries[index].replica.receive(reply)
            }
        case .wakeAll: for entry in entries { entry.replica.wake() }
        case .drainAll:
            isNodeStopping = true
            for entry in entries { entry.replica.drain() }
        case .busy(let time): shared.clock.recordDelay(until: time)
        }
    }

    private func serve(_ routed: RoutedRequest, _ client: ForwardedClient?) {
        guard let index = indexes[routed.group] else { return report(.returned(routed)) }
        let replica: NamespaceReplica = entries[index].replica
        if let route = routed.route, !routed.request.isMetricsScrape {
            replica.recordActivity()
            let status: ReplicaSummary = replica.status
            guard route.scope == .replica || status.servesRequests,
                status.isReady(accessVersion: route.accessVersion)
            else {
                reportStatus(at: index)
                return report(.returned(routed))
            }
        }
        if let client { forwarding?.begin(client) }
        replica.route(routed.request, on: routed.handle)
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
        guard !isHalted else { return .never }
        var deadline: Instant = .never
        for (index, until) in sleepsUntil.enumerated() {
            deadline = min(deadline, until == .zero ? entries[index].replica.deadline : until)
        }
        return deadline
    }

    /// Runs the turns of the replicas that have input or are due.
    func runReplicas() {
        let now: Instant = shared.clock.now
        for index in entries.indices where sleepsUntil[index] <= now && !isHalted {
            let replica: NamespaceReplica = entries[index].replica
            guard replica.deadline <= now else { continue }
            if replica.hasHolds, !replica.acceptsClients { detachHolds(of: replica) }
            replica.finishTurn()
            sleepsUntil[index] = replica.isQuiescent ? replica.deadline : .zero
            checkHealth(of: replica)
            reportStatus(at: index)
        }
    }

    /// Stops a replica that has failed or does not fit. It acknowledges nothing that is not durable, so it
    /// can hand over its leadership and its clients while the node serves the others.
    private func checkHealth(of replica: NamespaceReplica) {
        if let obstacle = ReplicaAdmission.obstacle(toJoining: replica.environment), replica.isJoining {
            replica.environment.failure = obstacle
        }
        guard let failure = replica.environment.failure else { return }
        if replica.environment.hasLostState {
            isHalted = true
            report(.fatal("namespace \(replica.namespace.name): \(failure)"))
        }
        guard !replica.environment.isStopping else { return }
        report(.failed(replica.directory, reason: failure))
        replica.report(.warning("closing this node's replica: \(failure)"))
        detachHolds(of: replica)
        replica.drain()
    }

    /// A node that stops ends the holds of its own clients instead.
    func detachHolds(of replica: NamespaceReplica) {
        guard !isNodeStopping else { return }
        for (hold, request, handle) in replica.detachHolds() {
            forwarding?.release(handle)
            report(.holdDetached(hold, request, replica.namespace, handle))
        }
    }

    // MARK: Reports

    var hasReports: Bool { !reports.isEmpty }

    func report(_ report: LoopReport) { reports.append(report) }
    func takeReports() -> [LoopReport] { exchange(&reports, with: []) }

    private func reportStatus(at index: Int) {
        let status: ReplicaSummary = entries[index].replica.status
        guard status != entries[index].reported else { return }
        entries[index].reported = status
        report(.status(status, entries[index].id))
    }
}

extension Request {
    /// Scraping the metrics must not keep a group awake, and works in any state of its replica.
    var isMetricsScrape: Bool { path.elementsEqual("/metrics".utf8) }
}
