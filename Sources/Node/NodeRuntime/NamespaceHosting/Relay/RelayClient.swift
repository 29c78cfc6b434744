import Admission
import HTTP
import Messaging
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Reservations
import Store
import Transport

/// Sends relayed requests to the nodes that have a replica, and passes the responses to their calls.
final class RelayClient: EnvironmentAccess {
    private static let noticeDelivery: PeerCall.Delivery = .whole(maxBytes: 2 << 20, timeout: .seconds(2))
    /// The memory that the limit on calls assumes for one on a channel, and for one with a connection.
    private static let callBytes: Int = 8 << 10
    private static let transferBytes: Int = 128 << 10
    private static let minTransfers: Int = 512
    private static let heartbeatInterval: Instant.TimeAmount = .seconds(1)
    private static let cancellationTimeout: Instant.TimeAmount = .seconds(10)
    /// The last key is that of pings. No Raft group uses the relay's channel.
    private static let frameTemplateKey: UInt64 = RequestTemplate.keyCount - 2
    /// The uploads of a restore, leader transfers and backups.
    private static let unloggedPaths: [StaticString] = ["/ns/", "/leader", "/snapshots"]

    let environment: NodeEnvironment
    let root: RootReplica
    let transport: HTTPTransport
    private let permissions: PermissionChecker
    let gate: ConnectionGate
    let host: NamespaceHost
    let peers: PeerClient
    let responder: Responder
    let selector: ReplicaSelector
    let rations: RelayRations
    private let maxCalls: Int
    /// The memory of the calls that have a connection of their own, including their responses' first windows.
    private var transferMemory: Reservation = Reservation()
    private let descriptorLimit = ProcessLimits.raiseDescriptorLimit(0)
    private let processID = Entropy.seed()
    private var templates: (keyringVersion: Int, request: RequestTemplate, frame: RequestTemplate)?
    private var commandCount: Int = 0
    private var lastNumber: UInt64 = 0
    private var calls: [UInt64: RelayCall] = [:]
    /// The calls whose responses have not begun. The others need a check only when a node's state changes.
    private var waiting: [UInt64: RelayCall] = [:]
    /// Without a channel, a cancellation can overtake its call. So it is repeated until the call has ended.
    private var cancellations: [(number: UInt64, attempt: RelayCall.Attempt, deadline: Instant)] = []
    /// A proxy does not forward the close of a frozen connection, so the node is notified separately.
    private var abandoned: [(number: UInt64, node: NodeID, deadline: Instant)] = []
    private var callsByNode: [NodeID: Int] = [:]
    private var nodeStates: [NodeID: MemberState] = [:]
    private var sessions: WriteSessions = WriteSessions()
    private var nextHeartbeat: Instant = .zero

    init(
        root: RootReplica, peers: PeerClient, responder: Responder, transport: HTTPTransport,
        permissions: PermissionChecker, gate: ConnectionGate, selector: ReplicaSelector
    ) {
        self.transport = transport
        self.permissions = permissions
        self.gate = gate
        environment = root.environment
        self.root = root
        host = selector.host
        self.peers = peers
        self.selector = selector
        rations = root.replica.admission.scheduler.node.relay
        maxCalls = environment.memoryBudget.limit / Self.callBytes
        self.responder = responder
        transport.limitRelayedRequests(to: maxCalls)
    }

    /// Whether another call may start.
    func hasRoom(for owner: FlowKey, isLongLived: Bool, isLeaseTraffic: () -> Bool = { false })
        -> Bool
    {
        let free = DescriptorBudget.relayConnections(
            descriptors: descriptorLimit, inbound: transport.openConnections,
            replicas: host.loops.all.count)
        let limit: Int = peers.transferCount >= Self.minTransfers ? min(maxTransfers, free) : maxCalls
        return rations.calls.hasRoom(for: owner, isLongLived: isLongLived, limit: limit)
            || !isLongLived && callCount < limit && isLeaseTraffic()
    }

    private var maxTransfers: Int {
        let pool: BufferPool = transport.buffers.connections
        let affordable: Int = (pool.limit / 4 * 3 - pool.used + transferMemory.bytes) / Self.transferBytes
        return max(Self.minTransfers, min(root.configuration.httpMaxConnections, affordable))
    }

    private func countTransfers() {
        transferMemory.hold(peers.transferCount * Self.transferBytes, in: transport.buffers.connections)
    }

    func owner(of handle: RequestHandle, in group: String) -> FlowKey {
        owner(of: handle, inNamespace: Namespace.split(group).namespace)
    }

    func owner(of handle: RequestHandle, inNamespace namespace: String) -> FlowKey {
        let user: String? = permissions.user(on: handle)
        return FlowKey(
            namespace: namespace,
            source: user.map(RateLimitKey.user) ?? .address(transport.connectionInfo(of: handle).address)
        )
    }

    var callCount: Int { calls.count + commandCount }

    /// Counts commands in frames as calls.
    func countCommands(_ change: Int, for owner: FlowKey) {
        commandCount += change
        rations.calls.add(change, for: owner)
    }

    /// Returns the ID for a client's write. Nil for a request that no log records, and while some replicas
    /// may be of a release that assigns its own IDs.
    func requestID(for request: Request, on handle: RequestHandle) -> RequestID? {
        guard !request.method.isSafe, root.level >= .writeIDs,
            !Self.unloggedPaths.contains(where: { request.hasPathPrefix($0) })
        else { return nil }
        return root.core.nextRequestID().sent(by: responder.inFlight.caller(on: handle))
    }

    func stamp(for shard: ShardID) -> WriteStamp {
        sessions.stamp(for: shard) { Set(host.shardNames.keys) }
    }

    /// Whether nodes report on the calls that have a connection of their own.
    var monitorsCalls: Bool { root.level >= .liveChannels }

    // MARK: Event loop

    var isIdle: Bool { calls.isEmpty && cancellations.isEmpty && abandoned.isEmpty }

    /// Checks the timeouts, and returns whether any call has one that is due soon.
    func checkTimeouts() -> Bool {
        var hasChanged: Bool = false
        for node in callsByNode.keys {
            let state: MemberState = selector.gossipState(of: node)
            if nodeStates.updateValue(state, forKey: node) != state { hasChanged = true }
        }
        for call in Array((hasChanged ? calls : waiting).values) { call.checkTimeouts() }
        if nextHeartbeat <= now {
            sendHeartbeats()
            repeatCancellations()
        }
        return waiting.values.contains { $0.isUrgent }
    }

    /// Tells the replicas' nodes that this process still watches the clients that hold or wait for something.
    /// Their responses confirm the calls that have no channel.
    private func sendHeartbeats() {
        nextHeartbeat = now + Self.heartbeatInterval
        var monitored: Set<NodeID> = []
        for call in Array(calls.values) { if let node = call.checkLiveness() { monitored.insert(node) } }
        for node in callsByNode.keys where !root.isPartitioned(from: node) {
            _ = send(
                nil, to: node, as: RelayMessage.heartbeatNumber, .control,
                isMonitored: monitored.contains(node)
            ) { [self] in receive(report: $0) }
        }
    }

    private func receive(report response: CallReport) {
        guard response.head?.status == 200, let report = try? RelayReport(decoding: response.body),
            report.process == processID
        else { return }
        for call in report.calls { calls[call.number]?.confirm(sent: call.sent) }
    }

    private func repeatCancellations() {
        abandoned.removeAll { $0.deadline <= now }
        for (number, node, _) in abandoned {
            _ = send(nil, to: node, as: number, .control, isMonitored: true) { [self] response in
                if response.head?.status == 204 { abandoned.removeAll { $0.number == number } }
            }
        }
        for (_, attempt, deadline) in cancellations where deadline <= now { peers.cancel(attempt.call) }
        cancellations.removeAll { !peers.isTransfer($0.attempt.call) }
        for (number, attempt, _) in cancellations {
            _ = send(nil, to: attempt.node, as: number, .control) { _ in }
        }
    }

    // MARK: Calls

    /// Registers a call under a new transfer number.
    func register(_ call: RelayCall) -> UInt64 {
        lastNumber += 1
        calls[lastNumber] = call
        waiting[lastNumber] = call
        rations.calls.add(1, for: call.owner)
        return lastNumber
    }

    func recordHead(of number: UInt64) { waiting[number] = nil }

    /// Sends a request, or without content a notice about the request with this number.
    func send(
        _ content: RelayMessage.Content?, to node: NodeID, as number: UInt64, _ trafficClass: TrafficClass,
        isMonitored: Bool = false, handler: @escaping (CallReport) -> Void
    ) -> PeerCall {
        let message: RelayMessage = RelayMessage(
            cluster: memberList.cluster, recipient: node, id: .init(process: processID, number: number),
            content: content, isMonitored: isMonitored)
        if content != nil { callsByNode[node, default: 0] += 1 }
        defer { countTransfers() }
        return peers.start(
            currentTemplates().request, body: message.encode(), to: node, as: trafficClass,
            content == nil ? Self.noticeDelivery : .parts, handler: handler)
    }

    func send(_ frame: CommandFrame, handler: @escaping (CallReport) -> Void) -> PeerCall {
        defer { countTransfers() }
        return peers.start(
            currentTemplates().frame, body: frame.encode(), to: frame.header.recipient, as: .relay, .parts,
            handler: handler)
    }

    func endFrame(_ call: PeerCall) {
        peers.cancel(call)
        countTransfers()
    }

    private func currentTemplates() -> (request: RequestTemplate, frame: RequestTemplate) {
        let keyring: PeerKeyring = gate.keyring
        let version: Int = keyring.version
        if let templates, templates.keyringVersion == version { return (templates.request, templates.frame) }
        let headers: [String] =
            ["Content-Type: application/octet-stream"] + keyring.headers.map { "\($0.name): \($0.value)" }
        let request: RequestTemplate = RequestTemplate(key: 0, url: RelayMessage.path, headers: headers)
        let frame: RequestTemplate = RequestTemplate(
            key: Self.frameTemplateKey, url: CommandFrame.path, headers: headers)
        templates = (version, request, frame)
        return (request, frame)
    }

    /// The node may have a new address.
    func recordConnectFailure(of node: NodeID) {
        if node != memberList.localID, memberList.member(node) != nil { root.relocate(node) }
    }

    /// Ends an attempt. With `clientClosed`, its node learns that the client has disconnected.
    func end(_ number: UInt64, _ attempt: RelayCall.Attempt?, clientClosed: Bool = false) {
        let ended: RelayCall? = calls.removeValue(forKey: number)
        if let ended { rations.calls.add(-1, for: ended.owner) }
        waiting[number] = nil
        guard let (node, call) = attempt else { return }
        defer { countTransfers() }
        callsByNode[node] = callsByNode[node].flatMap { $0 > 1 ? $0 - 1 : nil }
        if callsByNode[node] == nil { nodeStates[node] = nil }
        if !clientClosed, ended?.keepsResources == true, peers.isTransfer(call) {
            abandoned.append((number, node, now + Self.cancellationTimeout))
        }
        guard clientClosed, peers.isTransfer(call) else {
            return peers.cancel(call, clientClosed: clientClosed)
        }
        _ = send(nil, to: node, as: number, .control) { _ in }
        cancellations.append((number, (node, call), now + Self.cancellationTimeout))
    }
}
