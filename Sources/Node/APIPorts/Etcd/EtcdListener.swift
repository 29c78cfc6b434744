import API
import Admission
import EtcdAPI
import HTTP
import HTTPServer
import NamespaceHosting
import NamespaceRuntime
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import RootRuntime
import Store

/// Connects one etcd port to the replica that it serves: passes calls through admission, and keeps streams
/// current.
final class EtcdListener: EnvironmentAccess {
    private static let tickInterval = Instant.TimeAmount.seconds(1)

    private struct Binding {
        let replica: EtcdReplicaAdapter, server: EtcdServer
    }

    let environment: NodeEnvironment
    let transport: EtcdTransport
    private let root: RootReplica
    private let host: NamespaceHost
    private let port: PortBinding
    private let settings: APIPort
    private let logins: EtcdLogins
    /// Nil while this node has no replica of the port's namespace.
    private var binding: Binding?
    private var metrics = EtcdMetrics()
    private var nextTick = Instant.zero
    private var hasBegunShutdown = false

    init(_ socket: APISocket, namespaces: NamespaceComponents) {
        root = namespaces.root
        host = namespaces.host
        port = PortBinding(socket, apiName: "etcd", minLevel: .etcdAPI, namespaces: namespaces)
        environment = root.environment
        settings = socket.settings
        logins = EtcdLogins(root: namespaces.root)
        transport = EtcdTransport(
            environment: environment, socket: socket, api: root.responder.api)
        root.process.shared.scheduler.responses.addMeter { [weak transport] in transport?.unsentBytes ?? 0 }
        root.process.shared.scheduler.responses.onShortage { [weak transport] in
            transport?.dropStalledReaders()
        }
        if settings.namespace == nil { bind(root.handle, namespace: nil) }
    }

    var url: String {
        transport.socket.url(
            on: environment.memberList.localMember, usesTLS: environment.configuration.tls != nil)
    }

    private func bind(_ handle: ReplicaHandle, namespace: NamespaceReplica?) {
        let replica = EtcdReplicaAdapter(handle, namespace: namespace)
        port.bind(to: replica)
        let options: EtcdOptions = environment.configuration.etcdOptions
        let limits: EtcdLimits = EtcdLimits(
            transactionOperations: options.maxTransactionOperations, requestBytes: options.maxRequestBytes,
            progressInterval: options.progressInterval)
        binding = Binding(
            replica: replica,
            server: EtcdServer(replica: replica, authority: logins, admission: port.admission, limits: limits)
        )
    }

    /// Serves this node's replica of the namespace. When it moves away, clients are disconnected and fail
    /// over.
    private func followNamespace(_ name: String) {
        let replica = host.servingReplica(ofNamespace: name)
        guard replica !== binding?.replica.namespace else { return }
        binding?.server.stop()
        guard binding?.replica.namespace?.isFinishingRequests != true else { return }
        close()
        if let replica { bind(replica.handle, namespace: replica) }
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
            core.keyspace.isHistoryComplete
            && binding.server.hasWork(at: core.keyspace.revision)
        return binding.replica.needsTurn || hasWork
            ? .zero : min(transport.deadline, nextTick, port.admission.deadline, binding.server.deadline)
    }

    func dispatch(on poller: borrowing Poller) {
        if let name = settings.namespace { followNamespace(name) }
        if binding?.replica.needsTurn == true { binding?.replica.wake() }
        transport.dispatch(to: self, on: poller)
        binding?.replica.needsTurn = false
    }

    /// Runs after the turns of all replicas.
    func finishTurn(on poller: borrowing Poller) {
        if environment.isStopping, !hasBegunShutdown {
            hasBegunShutdown = true
            transport.beginShutdown()
        }
        if nextTick <= now { tick() }
        if let binding {
            let (replica, server) = (binding.replica, binding.server)
            port.retryDelayed()
            if environment.isDraining { server.stop() }
            if server.hasLongCalls, port.takeReview() { server.reauthorize() }
            if server.hasLongCalls || server.hasWork(at: replica.core.keyspace.revision),
                replica.core.keyspace.isHistoryComplete
            {
                server.deliver()
            }
            if server.deadline <= now { server.tick(at: now) }
            replica.finishTransfers(at: now)
        }
        transport.flush(on: poller)
    }

    private func tick() {
        nextTick = now + Self.tickInterval
        transport.resetStalledStreams()
        guard let binding else { return }
        let (replica, server) = (binding.replica, binding.server)
        if server.hasLongCalls {
            replica.wake()
            if replica.handle.staleness.outage(maxLag: nil) != nil,
                replica.namespace?.isQuiescent != true
            {
                // After "no leader", etcd's Go client gives up a watch. After other errors it reconnects.
                server.endLongCalls { $0.requiresLeader ? .noLeader : .unhealthy }
            }
            server.reauthorizeExpired()
            for caller in server.longCallers { logins.recordUse(by: caller) }
        }
        logins.renewUsedTokens()
        publishSettings(through: replica)
    }

    /// Records the port's URL, and leaves compaction to the clients unless the operator has set limits.
    private func publishSettings(through replica: EtcdReplicaAdapter) {
        let (keyspace, member) = (replica.keyspace, replica.memberList.localID)
        guard keyspace.agreedLevel >= .etcdAPI, replica.core.leaderHint != nil, !replica.core.isRemoved,
            keyspace.etcdURL(of: member) != url || !keyspace.hasCustomHistoryBounds
        else { return }
        replica.wake()
        guard replica.core.lagMilliseconds.map({ $0 < 1_000 }) == true else { return }
        let submitter = replica.handle.submitter
        submitter.submitInternal(.act(AnyAction(PublishEtcdURL { ($0.member, $0.url) = (member, url) })))
        if !keyspace.hasCustomHistoryBounds { submitter.submitInternal(.history(.keepingAll)) }
    }

    // MARK: Outcomes

    private func record(_ call: EtcdCall, _ error: EtcdError?) {
        call.conclude(
            isDenied: error?.denial != nil,
            count: { metrics.record(call.method, error?.code, duration: now - call.startedAt) },
            audit: { audit(call, error) })
    }

    private func audit(_ call: EtcdCall, _ error: EtcdError?) {
        let status: Int = error?.denial?.status ?? error?.code.http.status ?? 200
        port.audit(
            call, .post, path: Array("/v3\(call.method.route.path)".utf8),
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
        let obstacle: Obstacle? = port.obstacle(for: call.exposure)
        if case .permanent? = obstacle { return obstacle }
        // A dead leader's clients reconnect during the election, and would give up their watches.
        guard call.requiresLeader, let replica = binding?.replica, replica.core.leaderHint == nil,
            replica.handle.staleness.outage(maxLag: .zero) != nil
        else { return obstacle }
        return .permanent(.notCaughtUp(nil))
    }

    func isOpen(_ call: EtcdCall) -> Bool { !call.isFinished }

    func assignConnection(of call: EtcdCall, to account: Int) -> Bool {
        if let connection = call.connection { transport.socket.server.assign(connection, to: account) }
        return false
    }

    func serve(_ call: EtcdCall) {
        if let caller = call.caller { logins.recordUse(by: caller) }
        binding?.server.begin(call)
    }

    func refuse(_ call: EtcdCall, _ refusal: Refusal) {
        if let binding { binding.server.refuse(call, refusal) } else { call.refuse(refusal) }
    }
}

extension EtcdListener: EtcdTransportDelegate {
    var acceptsConnections: Bool { binding != nil && !environment.isStopping }

    func begin(_ call: EtcdCall) {
        call.onFinish = { [weak self] in self?.record($0, $1) }
        if call.method.isLongLived { call.onDenial = { [weak self] in self?.audit($0, $1) } }
        port.admit(call, from: self)
    }

    func serve(_ request: Request, from client: ClientInfo, respond: @escaping (Response) -> Void) -> Bool {
        let path = String(decoding: request.path, as: UTF8.self)
        guard path == "/metrics" || EtcdProbes.paths.contains(path) else { return false }
        if path != "/livez", path != "/readyz",
            let code = port.admission.violation(by: client).map({ ProblemCode($0) })
        {
            respond(EtcdGateway.text(code.status, code.entry.cause))
        } else if request.method != .get, request.method != .head {
            var response = EtcdGateway.text(405, "Method Not Allowed")
            response.addField("Allow", "GET" as StaticString)
            respond(response)
        } else if path == "/metrics" {
            respond(
                Response(
                    status: 200, contentType: "text/plain; version=0.0.4; charset=utf-8", body: exposition()))
        } else if path == "/readyz", let check = root.status.startupChecks().first(where: { !$0.isPassing }) {
            respond(EtcdGateway.text(503, check.reason))
        } else {
            EtcdProbes.serve(path, request, binding?.replica, respond: respond)
        }
        return true
    }

    private func exposition() -> [UInt8] {
        guard let binding else { return metrics.exposition(after: []) }
        let keyspace: Keyspace = binding.replica.keyspace
        let node: NodeStatus = root.handle.status
        metrics.set(peers: node.links, failedProposals: binding.replica.failedProposals)
        metrics.set(
            watchers: binding.server.watcherCount, compactRevision: keyspace.compactRevision.rawValue,
            bytes: keyspace.memoryUsage.total,
            freeBytes: max(0, environment.memoryBudget.full - node.memoryBytes))
        return metrics.exposition(
            after: binding.replica.handle.exposition())
    }
}
