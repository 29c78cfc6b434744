import API
import Admission
import EtcdAPI
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store
import Transport

/// Connects one etcd port to the replica that it serves: passes calls through admission, and keeps streams
/// current.
final class EtcdListener: EventSource {
    private static let tickInterval = Instant.TimeAmount.seconds(1)

    private final class Binding {
        let replica: EtcdReplicaAdapter
        let server: EtcdServer

        init(replica: EtcdReplicaAdapter, server: EtcdServer) {
            self.replica = replica
            self.server = server
        }
    }

    let transport: EtcdTransport
    private let context: PortContext
    private let port: PortBinding
    private let isDefault: Bool
    private let url: String
    private let logins: EtcdLogins
    /// Nil while this node has no replica of the port's namespace.
    private var binding: Binding?
    private var metrics = EtcdMetrics()
    private var nextTick = Instant.zero
    private var hasBegunShutdown = false

    init(_ socket: APISocket, at url: String, api: HTTPAPI, tokens: EtcdTokens, in context: PortContext) {
        self.context = context
        self.url = url
        isDefault = socket.settings.namespace == nil
        port = PortBinding(socket, in: context)
        logins = EtcdLogins(tokens: tokens, in: context)
        transport = EtcdTransport(
            context.configuration, socket: socket, gateway: EtcdGateway(api: api, gate: context.gate),
            clock: context.clock)
        context.onShortage = { [transport] in transport.dropStalledReaders() }
        if isDefault, let root = context.root { bind(root.replica, namespace: nil) }
    }

    private var now: Instant { context.now }

    private func bind(_ hosted: HostedReplica, namespace: NamespaceReplica?) {
        let replica = EtcdReplicaAdapter(hosted, namespace: namespace)
        port.bind(to: replica)
        let options: EtcdOptions = context.configuration.etcdOptions
        let limits: EtcdLimits = EtcdLimits(
            transactionOperations: options.maxTransactionOperations, requestBytes: options.maxRequestBytes,
            progressInterval: options.progressInterval)
        binding = Binding(
            replica: replica,
            server: EtcdServer(
                replica: replica, authority: logins, admission: hosted.admission, limits: limits)
        )
    }

    /// Serves this node's replica of the namespace. When it moves away, clients are disconnected and fail
    /// over.
    private func followNamespace() {
        let replica = context.replica
        guard replica !== binding?.replica.namespace else { return }
        binding?.server.stop()
        guard binding?.replica.namespace?.isFinishingRequests != true else { return }
        close()
        if let replica { bind(replica.hosted, namespace: replica) }
    }

    func close() {
        // A pending transfer's completion holds the replica, which holds the transfer.
        binding?.replica.finishTransfers(at: .never)
        transport.closeAll(self)
        binding = nil
        port.bind(to: nil)
    }

    // MARK: Event loop

    var deadline: Instant {
        guard let binding else { return min(transport.deadline, nextTick) }
        let core = binding.replica.core
        let hasWork =
            binding.server.hasWork(at: core.keyspace.revision) && core.keyspace.isHistoryComplete
        return binding.replica.needsTurn || hasWork
            ? .zero : min(transport.deadline, nextTick, port.deadline, binding.server.deadline)
    }

    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        transport.handle(event, on: poller)
    }

    func dispatch(on poller: borrowing Poller) {
        if !isDefault { followNamespace() }
        if binding?.replica.needsTurn == true { binding?.replica.wake() }
        transport.dispatch(to: self, on: poller)
        binding?.replica.needsTurn = false
    }

    /// Runs after the turns of all replicas.
    func finishTurn(on poller: borrowing Poller) {
        let now: Instant = self.now
        if context.status.isStopping, !hasBegunShutdown {
            hasBegunShutdown = true
            transport.beginShutdown()
        }
        if nextTick <= now { tick() }
        if let binding {
            let (replica, server) = (binding.replica, binding.server)
            port.retryDelayed()
            server.expireCalls(at: now)
            if context.status.isDraining { server.stop() }
            if server.hasLongCalls, port.takeReview() { server.reauthorize() }
            if server.hasLongCalls || server.hasWork(at: replica.core.keyspace.revision),
                replica.core.keyspace.isHistoryComplete
            {
                server.deliver()
            }
            if server.deadline <= now { server.tick(at: now) }
            replica.finishTransfers(at: now)
        }
    }

    func flush(on poller: borrowing Poller) { transport.flush(on: poller) }

    private func tick() {
        nextTick = now + Self.tickInterval
        transport.resetStalledStreams()
        guard let binding else { return }
        let (replica, server) = (binding.replica, binding.server)
        if server.hasLongCalls {
            replica.wake()
            if replica.hosted.staleness.outage(maxLag: nil) != nil,
                replica.namespace?.isQuiescent != true
            {
                // After "no leader", etcd's Go client gives up a watch. After other errors it reconnects.
                server.endLongCalls { $0.requiresLeader ? .noLeader : .unhealthy }
            }
            server.reauthorizeExpired()
            for caller in server.longCallers { logins.recordUse(by: caller, on: replica) }
        }
        logins.renewUsedTokens()
        publishSettings(through: replica)
    }

    /// Records the port's URL, and leaves compaction to the clients unless the operator has set limits.
    private func publishSettings(through replica: EtcdReplicaAdapter) {
        let (keyspace, member) = (replica.keyspace, replica.memberList.localID)
        guard replica.core.leaderHint != nil, !replica.core.isRemoved,
            keyspace.etcdURL(of: member) != url || !keyspace.hasCustomHistoryBounds
        else { return }
        replica.wake()
        guard replica.core.lagMilliseconds.map({ $0 < 1_000 }) == true else { return }
        let submitter = replica.hosted.submitter
        submitter.submitInternal(.act(AnyAction(PublishEtcdURL { ($0.member, $0.url) = (member, url) })))
        if !keyspace.hasCustomHistoryBounds { submitter.submitInternal(.history(.keepingAll)) }
    }

    // MARK: Outcomes

    private func record(_ call: EtcdCall, _ error: EtcdError?) {
        logins.recordEnd(of: call)
        call.conclude(
            isDenied: error?.denial != nil,
            count: { metrics.record(call.method, error?.code, duration: now - call.startedAt) },
            audit: { audit(call, error) })
    }

    private func audit(_ call: EtcdCall, _ error: EtcdError?) {
        let status: Int = error?.denial?.status ?? error?.code.http.status ?? 200
        port.audit(
            call, .post, path: call.method.gatewayPath,
            status: error?.code == .canceled ? nil : status, denial: error?.denial)
    }
}

extension EtcdError {
    /// The audit log's code for the error, if it denies access.
    fileprivate var denial: ProblemCode? {
        switch self {
        case .permissionDenied: .permissionDenied
        case .emptyUserName, .wrongPassword: .unauthenticated
        case .tooManyRequests: .rateLimited
        default: code == .unauthenticated ? .unauthenticated : nil
        }
    }
}

extension EtcdListener: Frontend {
    var traits: FrontendTraits { FrontendTraits() }

    func obstacle(to call: EtcdCall) -> Obstacle? {
        let obstacle: Obstacle? = port.obstacle(to: call)
        if case .permanent? = obstacle { return obstacle }
        // A dead leader's clients reconnect during the election, and would give up their watches.
        guard call.requiresLeader, let replica = binding?.replica, replica.core.leaderHint == nil,
            replica.hosted.staleness.outage(maxLag: .zero) != nil
        else { return obstacle }
        return .permanent(.notCaughtUp(nil))
    }

    func isOpen(_ call: EtcdCall) -> Bool { !call.isFinished }

    func assignConnection(of call: EtcdCall, to account: Int) -> Bool {
        if let connection = call.connection { transport.socket.server.assign(connection, to: account) }
        return false
    }

    func serve(_ call: EtcdCall) {
        if let caller = call.caller, let binding { logins.recordUse(by: caller, on: binding.replica) }
        binding?.server.begin(call)
    }

    func refuse(_ call: EtcdCall, _ refusal: Refusal) {
        if let binding { binding.server.refuse(call, refusal) } else { call.refuse(refusal) }
    }
}

extension EtcdListener: EtcdTransportDelegate {
    var acceptsConnections: Bool { binding != nil && !context.status.isStopping }

    func begin(_ call: EtcdCall) {
        // A call releases these when it ends, which is at the latest in `close`.
        call.onFinish = { [self] in record($0, $1) }
        if call.method.isLongLived { call.onDenial = { [self] in audit($0, $1) } }
        port.admit(call, from: self)
    }

    func serve(_ request: Request, from client: ClientInfo, respond: @escaping (Response) -> Void) -> Bool {
        let path = String(decoding: request.path, as: UTF8.self)
        guard path == "/metrics" || EtcdProbes.paths.contains(path) else { return false }
        if !EtcdProbes.livenessPaths.contains(path), !EtcdProbes.readinessPaths.contains(path),
            let code = port.violation(by: client).map({ ProblemCode($0) })
        {
            respond(EtcdGateway.text(code.status, code.entry.cause))
        } else if request.method != .get, request.method != .head {
            var response = EtcdGateway.text(405, "Method Not Allowed")
            response.addField("Allow", "GET" as StaticString)
            respond(response)
        } else if path == "/metrics" {
            context.askRoot {
                $1($0.replica.status)
            } then: { [self] (node: NodeStatus) in
                let contentType: StaticString = "text/plain; version=0.0.4; charset=utf-8"
                respond(Response(status: 200, contentType: contentType, body: exposition(of: node)))
            }
        } else if path == "/readyz" {
            context.askRoot { root, reply in
                reply(root.startupChecks.first { !$0.isPassing }?.reason)
            } then: { [self] (reason: String?) in
                if let reason { return respond(EtcdGateway.text(503, reason)) }
                EtcdProbes.serve(path, request, binding?.replica, respond: respond)
            }
        } else {
            EtcdProbes.serve(path, request, binding?.replica, respond: respond)
        }
        return true
    }

    private func exposition(of node: NodeStatus) -> [UInt8] {
        guard let binding else { return metrics.exposition(after: []) }
        let keyspace: Keyspace = binding.replica.keyspace
        metrics.set(peers: node.links, failedProposals: binding.replica.failedProposals)
        metrics.set(
            watchers: binding.server.watcherCount, compactRevision: keyspace.compactRevision.rawValue,
            bytes: keyspace.memoryUsage.total,
            freeBytes: max(0, context.configuration.memory.full - node.memoryBytes))
        return metrics.exposition(
            after: binding.replica.hosted.exposition())
    }
}
