import API
import Consensus
import EtcdAPI
import HTTP
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store

/// Connects one etcd port to the replica that it serves: admits calls, records them, and keeps streams
/// current.
final class EtcdListener: EnvironmentAccess {
    private static let tickInterval = Instant.TimeAmount.seconds(1)
    /// How long, and how many, calls may wait for a replica that has just started or woken.
    private static let maxWait = Instant.TimeAmount.seconds(2), maxWaiting = 10_000

    private struct Binding {
        let replica: EtcdReplicaAdapter, authenticator: EtcdAuthenticator, server: EtcdServer
    }

    let environment: NodeEnvironment
    let transport: EtcdTransport
    private let root: RootReplica
    private let host: NamespaceHost
    private let monitor: PortMonitor
    private let worker: ReadWorker
    private let settings: APIPort
    /// Nil while this node has no replica of the port's namespace.
    private var binding: Binding?
    private var waiting: [(call: EtcdCall, deadline: Instant)] = []
    private var metrics = EtcdMetrics()
    private var nextTick = Instant.zero
    private var accessVersion: UInt64 = 0
    private var hasBegunShutdown = false

    init(_ socket: APISocket, components: NodeComponents, namespaces: NamespaceComponents, worker: ReadWorker)
    {
        (root, host, monitor) = (namespaces.root, namespaces.host, namespaces.ports)
        (environment, self.worker, settings) = (root.environment, worker, socket.settings)
        transport = EtcdTransport(
            environment: environment, socket: socket, api: root.services.responder.nativeAPI)
        if settings.namespace == nil { bind(components, namespace: nil) }
    }

    var url: String { transport.socket.url(in: environment) }

    private func bind(_ components: NodeComponents, namespace: NamespaceReplica?) {
        let replica = EtcdReplicaAdapter(components, namespace: namespace, worker: worker) {
            [weak transport] in
            transport?.unsentBytes ?? 0
        }
        let authenticator = EtcdAuthenticator(root: root, replica: replica)
        binding = Binding(
            replica: replica, authenticator: authenticator,
            server: EtcdServer(replica: replica, authority: authenticator))
    }

    /// Serves this node's replica of the namespace. When it moves away, clients are disconnected and fail
    /// over.
    private func followNamespace(_ name: String) {
        let replica = host.servingReplica(ofNamespace: name)
        guard replica !== binding?.replica.namespace else { return }
        binding?.server.endLongCalls { _ in .stopped }
        close()
        if let replica { bind(replica.components, namespace: replica) }
    }

    func close() {
        // A pending transfer's completion holds the replica, which holds the transfer.
        binding?.replica.finishTransfers(at: .never)
        transport.closeAll()
        (binding, waiting) = (nil, [])
    }

    // MARK: Event loop

    var deadline: Instant {
        guard let binding else { return min(transport.deadline, nextTick) }
        let core = binding.replica.core
        let hasWork =
            core.node.replica.keyspace.isHistoryComplete
            && binding.server.hasWork(at: core.node.replica.keyspace.revision)
        return binding.replica.needsTurn || hasWork
            ? .zero : min(transport.deadline, nextTick, waiting.first?.deadline ?? .never)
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
            if !waiting.isEmpty { retryWaiting() }
            if environment.isDraining { server.endLongCalls { _ in .stopped } }
            if accessVersion != replica.core.node.replica.keyspace.access.version {
                accessVersion = replica.core.node.replica.keyspace.access.version
                server.reauthorize()
            }
            if server.hasLongCalls || server.hasWork(at: replica.core.node.replica.keyspace.revision),
                replica.core.node.replica.keyspace.isHistoryComplete
            {
                server.deliver()
            }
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
            if replica.components.hostedReplica.staleness.outage(maxLag: nil) != nil,
                replica.namespace?.isQuiescent != true
            {
                // After "no leader", etcd's Go client gives up a watch. After other errors it reconnects.
                server.endLongCalls { $0.requiresLeader ? .noLeader : .unhealthy }
            }
            server.reauthorizeExpired()
            server.tick(at: now)
        }
        publishSettings(through: replica)
    }

    /// Records the port's URL, and leaves compaction to the clients unless the operator has set limits.
    private func publishSettings(through replica: EtcdReplicaAdapter) {
        let (keyspace, member) = (replica.keyspace, replica.memberList.localID)
        guard keyspace.agreedLevel >= .etcdAPI, replica.core.leaderHint != nil, !replica.core.node.isRemoved,
            keyspace.etcdURL(of: member) != url || !keyspace.hasCustomHistoryBounds
        else { return }
        replica.wake()
        guard replica.core.lagMilliseconds.map({ $0 < 1_000 }) == true else { return }
        let submitter = replica.components.services.submitter
        submitter.submitInternal(.act(AnyAction(PublishEtcdURL { ($0.member, $0.url) = (member, url) })))
        if !keyspace.hasCustomHistoryBounds { submitter.submitInternal(.history(.keepingAll)) }
    }

    // MARK: Admission

    /// Why a call can't be served yet; nil if it can.
    private func delay(of call: EtcdCall, _ replica: EtcdReplicaAdapter) -> EtcdError? {
        if call.method.isPublic, call.method != .authenticate { return nil }
        guard replica.components.services.permissions.knowsAuthState,
            replica.namespace?.isReady(accessVersion: root.accessVersion) ?? true
        else { return .noLeader }
        guard replica.core.node.replica.keyspace.agreedLevel >= .etcdAPI else {
            return EtcdError(
                .unavailable, "the etcd API needs format level \(FormatLevel.etcdAPI): upgrade all nodes")
        }
        return nil
    }

    private func retryWaiting() {
        guard let binding else { return }
        let calls = waiting
        waiting = []
        for (call, deadline) in calls where !call.isFinished {
            guard let error = delay(of: call, binding.replica) else {
                binding.server.begin(call)
                continue
            }
            if deadline <= now { call.finish(error) } else { waiting.append((call, deadline)) }
        }
    }

    private func record(_ call: EtcdCall, _ error: EtcdError?) {
        metrics.record(call.method, error?.code)
        binding?.authenticator.chargeResponses(of: call)
        let denial: ProblemCode? =
            switch error {
            case .permissionDenied?: .permissionDenied
            case .invalidToken?, .emptyUserName?, .wrongPassword?: .unauthenticated
            case .tooManyRequests?: .rateLimited
            default: nil
            }
        guard denial != nil || call.auditedNames != nil else { return }
        let request = AuditedRequest(
            path: Array("/v3\(call.method.route.path)".utf8), changing: call.auditedNames)
        (binding?.replica.components.services ?? root.services).auditor.record(
            request, from: call.client, by: call.caller?.principal,
            status: error?.code == .canceled ? nil : denial?.status ?? error?.code.http.status ?? 200,
            problem: denial)
    }
}

extension EtcdListener: EtcdTransportDelegate {
    var acceptsConnections: Bool { binding != nil && !environment.isStopping }

    func begin(_ call: EtcdCall) {
        call.onFinish = { [weak self] in self?.record($0, $1) }
        if let code = rejection(of: call.client) { return call.finish(EtcdError(code)) }
        guard !environment.isDraining else { return call.finish(.stopped) }
        guard let binding else {
            let problem = monitor.reason(forMissing: settings.namespace ?? "")
            return call.finish(EtcdError(.unavailable, "the namespace of this port \(problem)"))
        }
        let replica = binding.replica
        if replica.isNamespace { replica.wake() }
        if let outage = replica.components.hostedReplica.staleness.permanentOutage {
            return call.finish(EtcdError(.unavailable, outage.detail))
        }
        // A dead leader's clients reconnect during the election, and would give up their watches.
        if call.requiresLeader, replica.core.leaderHint == nil,
            replica.components.hostedReplica.staleness.outage(maxLag: .zero) != nil
        {
            return call.finish(.noLeader)
        }
        guard delay(of: call, replica) != nil else { return binding.server.begin(call) }
        guard waiting.count < Self.maxWaiting else { return call.finish(.tooManyRequests) }
        waiting.append((call, now + Self.maxWait))
    }

    private func rejection(of client: ConnectionInfo) -> ProblemCode? {
        let isAuthEnabled = (binding?.replica.core ?? root.core).node.replica.keyspace.access.isEnabled
        return root.process.gate.rejectionCode(ofClient: client, isAuthEnabled: isAuthEnabled)
    }

    func serve(_ request: Request, from client: ConnectionInfo, respond: @escaping (Response) -> Void) -> Bool
    {
        let path = String(decoding: request.path, as: UTF8.self)
        guard path == "/metrics" || EtcdProbes.paths.contains(path) else { return false }
        if path != "/livez", path != "/readyz", let code = rejection(of: client) {
            respond(EtcdTransport.text(code.status, code.entry.cause))
        } else if request.method != .get, request.method != .head {
            var response = EtcdTransport.text(405, "Method Not Allowed")
            response.addField("Allow", "GET" as StaticString)
            respond(response)
        } else if path == "/metrics" {
            respond(
                Response(
                    status: 200, contentType: "text/plain; version=0.0.4; charset=utf-8", body: exposition()))
        } else if path == "/readyz", let check = root.status.startupChecks().first(where: { !$0.isPassing }) {
            respond(EtcdTransport.text(503, check.reason))
        } else {
            EtcdProbes.serve(path, request, binding?.replica, respond: respond)
        }
        return true
    }

    private func exposition() -> [UInt8] {
        guard let binding else { return metrics.exposition(after: []) }
        let (keyspace, operations) = (binding.replica.keyspace, binding.replica.components.operations)
        metrics.set(
            watchers: binding.server.watcherCount, compactRevision: keyspace.compactRevision.rawValue,
            bytes: keyspace.memoryUsage.total, limit: environment.memoryBudget.limit)
        return metrics.exposition(
            after: operations.exporter.exposition(of: operations.statusReporter.status(), openMetrics: false))
    }
}
