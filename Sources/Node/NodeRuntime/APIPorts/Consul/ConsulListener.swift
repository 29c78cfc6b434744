import API
import Admission
import ConsulAPI
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store
import Transport

/// Connects one Consul port to the replica that it serves: passes calls through admission, and wakes
/// blocking queries.
final class ConsulListener: EventSource {
    private static let replicaStopped: ConsulError = .unavailable("the replica on this node has stopped")
    /// Further calls do not wait for their host's name.
    private static let maxUnnamed: Int = 1_024
    private static let namePollInterval: Instant.TimeAmount = .milliseconds(10)

    let socket: APISocket
    private let context: PortContext
    private let port: PortBinding
    private let datacenter: String
    private let proxies: TrustedProxies
    private let api: HTTPAPI
    /// Nil while this node has no replica of the port's namespace.
    private var binding: (replica: ConsulReplicaAdapter, server: ConsulServer)?
    private var inbound: [Inbound] = []
    private var calls: [ConnectionID: ConsulCall] = [:]
    /// The admitted calls that wait for their host's name, at most for ``HostNames/timeout``.
    private var unnamed: [(call: ConsulCall, deadline: Instant)] = []
    private var nextNamePoll: Instant = .never
    /// When the blocked queries are next checked for lost permissions and a lost leader.
    private var nextCheck = Instant.zero
    private var deliveredIndex = LogIndex.zero
    /// This port's part of the metric of blocked queries.
    private var reportedCount: Int = 0

    init(_ socket: APISocket, api: HTTPAPI, in context: PortContext) {
        self.socket = socket
        self.api = api
        self.context = context
        port = PortBinding(socket, in: context)
        datacenter = context.configuration.consulDatacenter
        proxies = context.configuration.consulProxies
        context.onShortage = { [self] in
            socket.server.dropReaders(stalledFor: ResponseMemory.stallTimeout, at: now, into: &inbound)
        }
        if socket.settings.namespace == nil, let root = context.root { bind(root.replica, namespace: nil) }
    }

    private var now: Instant { context.now }
    private var blockedCount: Int { binding?.server.blockedCount ?? 0 }

    private func bind(_ hosted: HostedReplica, namespace: NamespaceReplica?) {
        let replica = ConsulReplicaAdapter(
            hosted, namespace: namespace, clock: context.clock, node: context.node)
        port.bind(to: replica)
        binding = (
            replica, ConsulServer(backend: replica, admission: hosted.admission, datacenter: datacenter)
        )
    }

    private func followNamespace() {
        let replica = context.replica
        guard replica !== binding?.replica.namespace else { return }
        binding?.server.failBlocked(Self.replicaStopped)
        guard binding?.replica.namespace?.isFinishingRequests != true else { return }
        close()
        if let replica { bind(replica.hosted, namespace: replica) }
    }

    func close() {
        for call in Array(calls.values) { call.fail(Self.replicaStopped) }
        binding = nil
        port.bind(to: nil)
    }

    // MARK: Event loop

    var deadline: Instant {
        guard inbound.isEmpty, binding?.replica.needsTurn != true else { return .zero }
        let blocked = blockedCount > 0 ? min(nextCheck, binding?.server.deadline ?? .never) : .never
        return min(socket.server.deadline, blocked, port.deadline, nextNamePoll)
    }

    /// Returns false if the event belongs to another port.
    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        socket.handle(event, at: now, on: poller, into: &inbound)
    }

    func dispatch(on poller: borrowing Poller) {
        if socket.settings.namespace != nil { followNamespace() }
        if binding?.replica.needsTurn == true { binding?.replica.wake() }
        socket.server.decrypt(into: &inbound)
        if socket.server.deadline <= now { socket.server.expire(at: now, on: poller, into: &inbound) }
        if nextNamePoll <= now { serveNamed() }
        var position = 0
        // A response may append the next pipelined request.
        while position < inbound.count {
            let event = inbound[position]
            switch event {
            case .request(let id, let request): begin(request, on: id)
            case .closed(let id):
                calls[id]?.cancel()
                socket.continueResponse(on: id, at: now, into: &inbound)
            case .drained(let id): socket.continueResponse(on: id, at: now, into: &inbound)
            }
            position += 1
        }
        if position > 0 { inbound.removeAll(keepingCapacity: true) }
        binding?.replica.needsTurn = false
    }

    /// Runs after the turns of all replicas.
    func finishTurn(on poller: borrowing Poller) {
        port.retryDelayed()
        if let (replica, server) = binding, server.blockedCount > 0 {
            if context.status.isDraining { server.failBlocked(ConsulError(.shuttingDown)) }
            if nextCheck <= now || port.takeReview() { checkBlocked(replica, server) }
            if deliveredIndex != replica.core.keyspace.appliedIndex || server.deadline <= now {
                server.deliver()
                if replica.core.keyspace.isHistoryComplete {
                    deliveredIndex = replica.core.keyspace.appliedIndex
                }
            }
        }
        let change: Int = blockedCount - exchange(&reportedCount, with: blockedCount)
        if change != 0 { context.notifyRoot { $0.replica.metrics.addConsulQueries(blocked: change) } }
    }

    func flush(on poller: borrowing Poller) { socket.flush(at: now, on: poller, into: &inbound) }

    private func checkBlocked(_ replica: ConsulReplicaAdapter, _ server: ConsulServer) {
        nextCheck = now + .seconds(1)
        if replica.namespace != nil { replica.wake() }
        if let outage = replica.hosted.staleness.outage(maxLag: nil),
            replica.namespace?.isQuiescent != true
        {
            let error: ConsulError = .unavailable("\(ConsulError.noLeader.message): \(outage.detail)")
            if replica.hosted.staleness.permanentOutage == nil {
                server.failOutdated(error)
            } else {
                server.failBlocked(error)
            }
        }
        server.reauthorize()
    }

    // MARK: Calls

    private func begin(_ request: Request, on id: ConnectionID) {
        let peer: ClientInfo = ClientInfo(socket.server.connectionInfo(of: id))
        let client: ClientInfo? = proxies.isEmpty ? peer : forwardedClient(of: request, from: peer)
        let parsed: ConsulRequest =
            (socket.server.takeParsedRequest(on: id) as? ParsedConsulRequest)?.request
            ?? ConsulRequest(request, datacenter: datacenter, parsesBody: false)
        let call = ConsulCall(
            request, parsed, from: client ?? peer, on: ConsulConnection(id, self), to: binding?.replica)
        calls[id] = call
        guard client != nil else {
            return call.fail(ConsulError(400, "X-Forwarded-For must list IP addresses"))
        }
        do throws(Problem) {
            try context.gate.checkHost(of: request, hasCertificate: peer.certificateName != nil)
            _ = try api.allowedOrigin(of: request)
        } catch { return call.fail(ConsulError(error.code.status, error.detail)) }
        port.admit(call, from: self)
    }

    private func serveNamed() {
        for entry in exchange(&unnamed, with: []) where !entry.call.isFinished {
            if now < entry.deadline, binding?.server.awaitsHostName(entry.call) == true {
                unnamed.append(entry)
            } else {
                if binding?.replica.namespace != nil { binding?.replica.wake() }
                binding?.server.begin(entry.call)
            }
        }
        nextNamePoll = unnamed.isEmpty ? .never : now + Self.namePollInterval
    }

    private func forwardedClient(of request: Request, from peer: ClientInfo) -> ClientInfo? {
        proxies.client(behind: peer.address, forwardedFor: request.fields(named: "x-forwarded-for")).map {
            ClientInfo(
                address: $0, isEncrypted: peer.isEncrypted, certificateName: peer.certificateName,
                certificateIssuedAt: peer.certificateIssuedAt,
                isNode: peer.isNode, isRemote: peer.isRemote)
        }
    }

    func finish(_ call: ConsulCall, _ response: Response?, on connection: ConsulConnection) {
        calls[connection.id] = nil
        if var response {
            // The user may well have the missing permission in another namespace.
            if response.status == 403, call.caller != nil, let name = socket.settings.namespace {
                response.body += " (in the namespace '\(name)')".utf8
            }
            socket.respond(to: connection.id, response, at: now, into: &inbound)
            if response.body.count > ResponseMemory.smallBytes {
                port.admission?.scheduler.trackResponse(of: call) { [socket, id = connection.id] in
                    socket.unsentBytes(on: id)
                }
            }
        }
        conclude(call, status: response?.status)
    }

    func finish(_ call: ConsulCall, pending response: PendingResponse, on connection: ConsulConnection) {
        calls[connection.id] = nil
        socket.server.respond(to: connection.id, response, at: now, into: &inbound)
        conclude(call, status: 200)
    }

    private func conclude(_ call: ConsulCall, status: Int?) {
        let denial: ProblemCode? =
            switch status {
            case 403: call.caller == nil ? .unauthenticated : .permissionDenied
            case 429: .rateLimited
            default: nil
            }
        call.conclude(isDenied: denial != nil) {
            guard let status else { return }
            context.notifyRoot { [route = call.route, duration = now - call.startedAt] in
                $0.replica.metrics.recordConsulRequest(to: route, status: status, duration: duration)
            }
        } audit: {
            let path: [UInt8] = PercentEncoding.decode(call.request.path[...]) ?? call.request.path
            port.audit(call, call.request.method, path: path, status: status, denial: denial)
        }
    }
}

extension ConsulListener: Frontend {
    var traits: FrontendTraits { FrontendTraits() }

    func obstacle(to call: ConsulCall) -> Obstacle? { port.obstacle(to: call) }
    func isOpen(_ call: ConsulCall) -> Bool { !call.isFinished }

    func assignConnection(of call: ConsulCall, to account: Int) -> Bool {
        if let connection = call.connection { socket.server.assign(connection.id, to: account) }
        return false
    }

    func serve(_ call: ConsulCall) {
        guard let server = binding?.server else { return }
        guard server.awaitsHostName(call), unnamed.count < Self.maxUnnamed else { return server.begin(call) }
        unnamed.append((call, now + HostNames.timeout))
        nextNamePoll = min(nextNamePoll, now + Self.namePollInterval)
    }

    func refuse(_ call: ConsulCall, _ refusal: Refusal) { call.refuse(refusal) }
}
