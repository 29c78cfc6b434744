import API
import ConsulAPI
import HTTP
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store

/// The connection of one call.
final class ConsulConnection: ConsulChannel {
    let id: ConnectionID
    let client: ConnectionInfo
    /// The client whose limit on waiters the call counts against.
    var waiter: RateLimitKey?
    private unowned let listener: ConsulListener

    fileprivate init(_ id: ConnectionID, _ client: ConnectionInfo, _ listener: ConsulListener) {
        (self.id, self.client, self.listener) = (id, client, listener)
    }

    var address: String { client.address }

    func finish(_ call: ConsulCall, _ response: Response?) { listener.finish(call, response, on: self) }
}

extension ConsulCall {
    var connection: ConsulConnection? { channel as? ConsulConnection }
}

/// Connects one Consul port to the replica that it serves: admits requests, records them, and wakes blocking
/// queries.
final class ConsulListener: EnvironmentAccess {
    /// How long a request may wait for a replica that has just started or woken.
    private static let maxDelay = Instant.TimeAmount.seconds(2)

    let environment: NodeEnvironment
    private let socket: APISocket
    private let root: RootReplica
    private let host: NamespaceHost
    private let monitor: PortMonitor
    private let worker: ReadWorker
    private let api: HTTPAPI
    /// Nil while this node has no replica of the port's namespace.
    private var binding: (replica: ConsulReplicaAdapter, server: ConsulServer)?
    private var inbound: [Inbound] = []
    private var calls: [ConnectionID: ConsulCall] = [:]
    private var delayed: [(call: ConsulCall, deadline: Instant)] = []
    /// When the blocked queries are next checked for lost permissions and a lost leader.
    private var nextCheck = Instant.zero
    private var deliveredIndex = LogIndex.zero

    init(_ socket: APISocket, components: NodeComponents, namespaces: NamespaceComponents, worker: ReadWorker)
    {
        (root, host, environment) = (namespaces.root, namespaces.host, namespaces.root.environment)
        monitor = namespaces.ports
        (self.socket, self.worker, api) = (socket, worker, components.services.responder.nativeAPI)
        if socket.settings.namespace == nil { bind(components, namespace: nil) }
    }

    var blockedCount: Int { binding?.server.blockedCount ?? 0 }

    private func bind(_ components: NodeComponents, namespace: NamespaceReplica?) {
        let replica = ConsulReplicaAdapter(
            components, namespace: namespace, root: root, socket: socket, worker: worker)
        binding = (replica, ConsulServer(backend: replica, datacenter: configuration.consulDatacenter))
    }

    private func followNamespace(_ name: String) {
        let replica = host.servingReplica(ofNamespace: name)
        guard replica !== binding?.replica.namespace else { return }
        close()
        if let replica { bind(replica.components, namespace: replica) }
    }

    func close() {
        for call in Array(calls.values) { call.fail(.unavailable("the replica on this node has stopped")) }
        (binding, delayed) = (nil, [])
    }

    // MARK: Event loop

    var deadline: Instant {
        guard inbound.isEmpty, binding?.replica.needsTurn != true else { return .zero }
        let blocked = blockedCount > 0 ? min(nextCheck, binding?.server.deadline ?? .never) : .never
        return min(socket.server.deadline, blocked, delayed.first?.deadline ?? .never)
    }

    /// Returns false if the event belongs to another port.
    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        guard socket.server.owns(event.token) else { return false }
        socket.server.handle(event, at: now, on: poller, into: &inbound)
        return true
    }

    func dispatch(on poller: borrowing Poller) {
        if let name = socket.settings.namespace { followNamespace(name) }
        if binding?.replica.needsTurn == true { binding?.replica.wake() }
        socket.server.decrypt(into: &inbound)
        if socket.server.deadline <= now { socket.server.expire(at: now, on: poller, into: &inbound) }
        var position = 0
        // A response may append the next pipelined request.
        while position < inbound.count {
            let event = inbound[position]
            if case .request(let id, let request) = event { begin(request, on: id) }
            if case .closed(let id) = event, let call = calls[id] { call.cancel() }
            position += 1
        }
        inbound.removeAll(keepingCapacity: true)
        binding?.replica.needsTurn = false
    }

    /// Runs after the turns of all replicas.
    func finishTurn(on poller: borrowing Poller) {
        if !delayed.isEmpty {
            let waiting = delayed
            delayed = []
            for (call, deadline) in waiting where !call.isFinished { admit(call, until: deadline) }
        }
        if let (replica, server) = binding, server.blockedCount > 0 {
            if environment.isDraining { server.failBlocked(ConsulError(.shuttingDown)) }
            if nextCheck <= now { checkBlocked(replica, server) }
            if deliveredIndex != replica.core.node.replica.keyspace.appliedIndex || server.deadline <= now {
                server.deliver()
                if replica.core.node.replica.keyspace.isHistoryComplete {
                    deliveredIndex = replica.core.node.replica.keyspace.appliedIndex
                }
            }
        }
        socket.server.flush(at: now, on: poller, into: &inbound)
    }

    private func checkBlocked(_ replica: ConsulReplicaAdapter, _ server: ConsulServer) {
        nextCheck = now + .seconds(1)
        if replica.namespace != nil { replica.wake() }
        if let outage = replica.components.hostedReplica.staleness.outage(maxLag: nil),
            replica.namespace?.isQuiescent != true
        {
            server.failBlocked(.unavailable("\(ConsulError.noLeader.message): \(outage.detail)"))
        }
        server.reauthorize()
    }

    // MARK: Calls

    private func begin(_ request: Request, on id: ConnectionID) {
        let client = socket.server.connectionInfo(of: id)
        let call = ConsulCall(request, on: ConsulConnection(id, client, self))
        calls[id] = call
        do throws(Problem) {
            _ = try api.allowedOrigin(of: request)
        } catch { return call.fail(ConsulError(error.code.status, error.detail)) }
        let isAuthEnabled = (binding?.replica.core ?? root.core).node.replica.keyspace.access.isEnabled
        if let code = root.process.gate.rejectionCode(ofClient: client, isAuthEnabled: isAuthEnabled) {
            return call.fail(ConsulError(code))
        }
        if binding?.replica.namespace != nil { binding?.replica.wake() }
        admit(call, until: now + Self.maxDelay)
    }

    private func admit(_ call: ConsulCall, until deadline: Instant) {
        guard !environment.isDraining else { return call.fail(ConsulError(.shuttingDown)) }
        guard let (replica, server) = binding else {
            let problem = monitor.reason(forMissing: socket.settings.namespace ?? "")
            return call.fail(.unavailable("the namespace of this port \(problem)"))
        }
        if let outage = replica.components.hostedReplica.staleness.permanentOutage {
            return call.fail(.unavailable(outage.detail))
        }
        let isReady =
            replica.components.services.permissions.knowsAuthState
            && replica.namespace?.isReady(accessVersion: root.accessVersion) ?? true
        if isReady, replica.core.node.replica.keyspace.agreedLevel >= .consulAPI { return server.begin(call) }
        guard deadline <= now else { return delayed.append((call, deadline)) }
        let needsUpgrade = "the Consul API needs format level \(FormatLevel.consulAPI): upgrade all nodes"
        call.fail(isReady ? .unavailable(needsUpgrade) : .noLeader)
    }

    fileprivate func finish(_ call: ConsulCall, _ response: Response?, on connection: ConsulConnection) {
        calls[connection.id] = nil
        if var response {
            // The user may well have the missing permission in another namespace.
            if response.status == 403, call.caller != nil, let name = socket.settings.namespace {
                response.body += " (in the namespace '\(name)')".utf8
            }
            socket.server.respond(to: connection.id, response, at: now, into: &inbound)
            root.services.metrics.recordConsulRequest(to: call.route, status: response.status)
        }
        binding?.replica.charge(call, on: connection, responseBytes: response?.body.count ?? 0)
        let denial: ProblemCode? =
            switch response?.status {
            case 403: call.caller == nil ? .unauthenticated : .permissionDenied
            case 429: .rateLimited
            default: nil
            }
        guard denial != nil || call.auditedNames != nil else { return }
        let path = PercentEncoding.decode(call.request.path[...]) ?? call.request.path
        (binding?.replica.components.services.auditor ?? root.services.auditor).record(
            AuditedRequest(call.request.method, path: path, changing: call.auditedNames),
            from: connection.client,
            by: call.caller?.principal, status: response?.status, problem: denial)
    }
}
