import Admission
import FaultInjection
import Gossip
import HTTPServer
import NamespaceRuntime
import NodeServices
import NodeSettings
import PeerAuthentication
import PeerTransport
import Platform
import Primitives
import ReplicaRuntime
import RootRuntime
import Store

/// Sends relayed requests to the nodes that have a replica, and passes the responses to their calls.
final class RelayClient: EnvironmentAccess {
    private struct Route: Hashable { let group: GroupID, node: NodeID }

    /// How long a replica that has failed is tried last.
    private static let avoidance = Instant.TimeAmount.seconds(5)
    private static let noticeTimeout = Instant.TimeAmount.seconds(2)
    private static let heartbeatInterval: Instant.TimeAmount = .seconds(1)

    let environment: NodeEnvironment
    let root: RootReplica
    let host: NamespaceHost
    /// The maximum number of calls. Each has a connection and may buffer some of its response.
    private let capacity: Int
    private let descriptorLimit = ProcessLimits.raiseDescriptorLimit(0)
    private let processID = Entropy.seed()
    /// Started for the first request, because most clusters relay none.
    private var transport: RelayTransport?
    private var isRegistered = false
    private var keyringVersion: Int?
    private var commands: [RelayCommand] = []
    private var reports: [RelayReport] = []
    private var lastNumber: UInt64 = 0
    private var calls: [UInt64: RelayCall] = [:]
    /// For each notice that a client has disconnected, the transfer to cancel once it has been delivered.
    /// A heartbeat has none.
    private var notices: [UInt64: (transfer: UInt64?, deadline: Instant)] = [:]
    private var shares: RelayShares = RelayShares()
    private var avoided: [Route: Instant] = [:]
    private var nextHeartbeat: Instant = .zero

    init(root: RootReplica, host: NamespaceHost) {
        (environment, self.root, self.host) = (root.environment, root, host)
        capacity = max(512, min(root.configuration.httpMaxConnections, environment.memoryBudget.limit >> 17))
    }

    /// Whether another call may start.
    func hasRoom(for owner: RelayShares.Owner, isLongLived: Bool, isLeaseTraffic: () -> Bool = { false })
        -> Bool
    {
        let free = DescriptorBudget.relayConnections(
            descriptors: descriptorLimit, inbound: root.transport.openConnections,
            replicas: host.loops.all.count)
        let limit = min(capacity, free)
        return shares.hasRoom(for: owner, isLongLived: isLongLived, limit: limit)
            || !isLongLived && calls.count < limit && isLeaseTraffic()
    }

    func owner(of handle: RequestHandle, in group: String) -> RelayShares.Owner {
        let user: String? = root.services.permissions.user(on: handle)
        return RelayShares.Owner(
            namespace: Namespace.split(group).namespace,
            source: user.map(RateLimitKey.user) ?? .address(root.transport.connectionInfo(of: handle).address)
        )
    }

    var callCount: Int { calls.count }

    // MARK: Event loop

    var hasCommands: Bool { !commands.isEmpty }
    var isIdle: Bool { calls.isEmpty && notices.isEmpty }

    func drainReports() {
        transport?.reports.drain(into: &reports)
        for report in reports {
            if let call = calls[report.id] { call.receive(report) } else { finishNotice(report.id) }
        }
        reports.removeAll(keepingCapacity: true)
    }

    /// Checks the timeouts, and returns whether any call has one that is due soon.
    func checkTimeouts() -> Bool {
        avoided = avoided.filter { now < $0.value }
        for (number, notice) in notices where notice.deadline <= now { finishNotice(number) }
        for call in Array(calls.values) { call.checkTimeouts() }
        if nextHeartbeat <= now { sendHeartbeats() }
        return calls.values.contains { $0.isUrgent }
    }

    /// Tells the replicas' nodes that this process still watches the clients that hold or wait for something.
    private func sendHeartbeats() {
        nextHeartbeat = now + Self.heartbeatInterval
        for node in Set(calls.values.compactMap(\.node)) where !isPartitioned(from: node) {
            lastNumber += 1
            guard send(nil, to: node, as: lastNumber, about: RelayMessage.heartbeatNumber) == nil else {
                continue
            }
            notices[lastNumber] = (nil, now + Self.noticeTimeout)
        }
    }

    func flush(on poller: borrowing Poller) {
        guard hasCommands, let transport else { return }
        if !isRegistered {
            do {
                try poller.add(transport.reports.wakeup.descriptor, token: PollerToken.relay, for: .read)
            } catch {
                environment.failure = "can't wait for relayed responses: \(error)"
            }
            isRegistered = true
        }
        let keyring = root.gate.keyring
        if keyringVersion != keyring.version {
            keyringVersion = keyring.version
            commands.insert(.setHeaders(keyring.headers.map { "\($0.name): \($0.value)" }), at: 0)
        }
        transport.post(commands)
        commands.removeAll(keepingCapacity: true)
    }

    func stop() { transport?.stop() }

    // MARK: Calls

    /// Returns the nodes that may serve a namespace, the best first. A node keeps choosing the same replica,
    /// which a client that downloads a backup depends on.
    func candidates(of namespace: Namespace) -> [NodeID] {
        let replicas = namespace.replicas
        let first = Int(
            (memberList.localID.rawValue &+ namespace.group.rawValue) % UInt64(max(1, replicas.count)))
        var ranked: [(rank: (Int, Int, Int), node: NodeID)] = []
        for (index, replica) in replicas.enumerated() where !isPartitioned(from: replica.node) {
            let isLocal = replica.node == memberList.localID
            guard !isLocal || host.loops[namespace.group]?.status.acceptsClients == true else { continue }
            let hasFailed =
                !avoided.isEmpty && avoided[Route(group: namespace.group, node: replica.node)] != nil
            // A leaving replica may have left already, and its successor may not be a confirmed voter yet.
            let state = !replica.isVoter ? 2 : replica.isLeaving ? 1 : 0
            let distance = isLocal ? -1 : (index + replicas.count - first) % replicas.count
            ranked.append(
                (
                    (hasFailed || gossipState(of: replica.node) != .alive ? 1 : 0, state, distance),
                    replica.node
                ))
        }
        return ranked.sorted { $0.rank < $1.rank }.map(\.node)
    }

    func gossipState(of node: NodeID) -> MemberState {
        node == memberList.localID
            ? .alive : root.process.shared.mainLoop.datagrams.membership.state(of: node) ?? .dead
    }

    func avoid(_ node: NodeID, for group: GroupID) {
        avoided[Route(group: group, node: node)] = now + Self.avoidance
    }

    /// Registers a call under a new transfer number.
    func register(_ call: RelayCall) -> UInt64 {
        lastNumber += 1
        calls[lastNumber] = call
        shares.add(1, for: call.owner)
        return lastNumber
    }

    /// Returns why the request can't be sent, or nil if it has been queued.
    func send(
        _ content: RelayMessage.Content?, to node: NodeID, as number: UInt64, about subject: UInt64? = nil
    )
        -> String?
    {
        let address =
            node == memberList.localID ? root.transport.boundAddress : root.addresses[node]?.all.first
        guard let member = memberList.member(node), let address else { return "its address is not known" }
        do {
            transport =
                try transport
                ?? root.process.shared.makeRelayTransport(
                    idleConnections:
                        max(256, min(capacity, root.configuration.sparePeerConnections)))
        } catch { return "\(error)" }
        let message = RelayMessage(
            cluster: memberList.cluster, recipient: node,
            id: .init(process: processID, number: subject ?? number),
            content: content)
        commands.append(
            .send(
                id: number, url: member.url + RelayMessage.path, address: address.description,
                body: message.encode()))
        return nil
    }

    /// Makes the next request to a node use another of its addresses.
    func recordConnectFailure(of node: NodeID) {
        guard node != memberList.localID, memberList.member(node) != nil else { return }
        root.addresses[node]?.rotate()
        root.locator.relocate(node)
    }

    func acknowledge(_ count: Int, of number: UInt64) {
        commands.append(.acknowledge(id: number, count: count))
    }

    /// Ends a transfer. If `node` is set, that node first learns that the client has disconnected.
    func end(_ number: UInt64, isRunning: Bool, notifying node: NodeID? = nil) {
        if let call = calls.removeValue(forKey: number) { shares.add(-1, for: call.owner) }
        guard isRunning else { return }
        lastNumber += 1
        guard let node, send(nil, to: node, as: lastNumber, about: number) == nil else {
            return commands.append(.cancel(id: number))
        }
        notices[lastNumber] = (number, now + Self.noticeTimeout)
    }

    private func finishNotice(_ number: UInt64) {
        guard let notice = notices.removeValue(forKey: number) else { return }
        if let transfer = notice.transfer { commands.append(.cancel(id: transfer)) }
        commands.append(.cancel(id: number))
    }

    private func isPartitioned(from node: NodeID) -> Bool {
        guard let table = root.process.shared.mainLoop.faultControl?.table else { return false }
        return table.isBlocked(memberList.localID, node, at: now)
            || table.isBlocked(node, memberList.localID, at: now)
    }
}
