import API
import Consensus
import ConsulAPI
import HTTP
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store

/// Gives the Consul API access to a replica, and to the node's users and rate limits.
final class ConsulReplicaAdapter: ReplicaAdapter, ConsulBackend {
    private let root: RootReplica
    private let socket: APISocket
    /// The number of blocking queries of each client that has a limit on them.
    private var waiters: [RateLimitKey: Int] = [:]

    init(
        _ components: NodeComponents, namespace: NamespaceReplica?, root: RootReplica, socket: APISocket,
        worker: ReadWorker
    ) {
        (self.root, self.socket) = (root, socket)
        super.init(components, namespace: namespace, worker: worker)
    }

    var now: Instant { root.now }
    var responseBudget: Int { components.services.buffers.limit - socket.server.bufferedOutput }

    var members: [ConsulMember] {
        let (raft, list) = (core.node.replica.raft, core.node.replica.keyspace.memberList)
        return memberList.members.filter { !list.hasRemoved($0.id) }.map { known in
            let authority = String(known.url.split(separator: "/").dropFirst().first ?? "")
            let (host, port) = SocketAddress.split(authority) ?? (authority, 0)
            var member = ConsulMember(name: known.name, host: host, port: port)
            (member.isLeader, member.isVoter) = (
                known.id == raft.leader, raft.configuration.isVoter(known.id)
            )
            return member
        }
    }

    var leaderContact: (isKnown: Bool, age: Int64) {
        (
            core.leaderHint != nil,
            wall.milliseconds - components.hostedReplica.staleness.bookmarkTime.milliseconds
        )
    }

    func row(_ key: [UInt8]) -> Row? {
        // `inout`, because reading the property would copy the node.
        func read(_ node: inout Node) -> Row? { try? node.replica.keyspace.row(key).get() }
        return read(&core.node)
    }

    func propose(
        _ action: any Action, by caller: ResolvedPrincipal?,
        then: @escaping (Result<Outcome, ConsulError>) -> Void
    ) {
        func submit() {
            wake()
            components.services.submitter.submit(.act(action), by: caller, deadline: now + Self.timeout) {
                result in
                then(result.mapError { ConsulError($0.code) })
            }
        }
        // Writes of keys skip the slow casts below.
        guard type(of: action) != ApplyKeyOperations.self else { return submit() }
        if let refusal = configuration.checkNetworks.refusal(of: action, on: configuration.name) {
            return then(.failure(ConsulError(403, refusal)))
        }
        guard let heartbeat = action as? UpdateCheck else { return submit() }
        wake()
        components.hostedReplica.heartbeats.confirm(heartbeat, by: caller, deadline: now + Self.timeout) {
            result in
            switch result {
            case .confirmed(let outcome): then(.success(outcome))
            case .needsWrite: submit()
            case .failed(let code): then(.failure(ConsulError(code)))
            }
        }
    }

    func readIndex(then: @escaping (ConsulError?) -> Void) {
        readIndex(before: now + Self.timeout) { then($0.map(ConsulError.init)) }
    }

    // MARK: Authentication

    var isAuthEnabled: Bool { core.node.replica.keyspace.access.isEnabled }

    func identify(_ call: ConsulCall) {
        let permissions = components.services.permissions
        if let caller = call.caller, permissions.isCurrent(caller) { return }
        let credentials = call.token.map(Credentials.init(bearerToken:)) ?? .none
        let client = call.connection?.client ?? ConnectionInfo()
        call.caller = components.authenticator.principal(with: credentials, from: client)
            .map { ResolvedPrincipal($0, in: core.node.replica.keyspace.access, at: permissions.authTime) }
            .flatMap { permissions.isCurrent($0) ? $0 : nil }
    }

    func refreshAccess(then: @escaping () -> Void) {
        guard let mirror = namespace?.mirror else { return readIndex { _ in then() } }
        wake()
        mirror.catchUp { [self] in readIndex { _ in then() } }
    }

    // MARK: Rate limits

    /// Returns whose limits a call counts against; nil if no limits are set.
    private func consumer(of call: ConsulCall) -> RateLimitKey? {
        guard !root.core.node.replica.keyspace.access.limits.isEmpty else { return nil }
        return call.caller.map { .user($0.principal.user) } ?? .address(call.channel.address)
    }

    func admit(_ call: ConsulCall) -> Bool {
        consumer(of: call).map { root.services.rateLimits.admit(bytes: call.request.body.count, as: $0) }
            ?? true
    }

    func beginWaiting(_ call: ConsulCall) -> Bool {
        guard let connection = call.connection else { return false }
        if let consumer = consumer(of: call),
            let limit = root.services.rateLimits.limits(of: consumer)?.waiters
        {
            guard waiters[consumer, default: 0] < limit else { return false }
            waiters[consumer, default: 0] += 1
            connection.waiter = consumer
        }
        socket.server.beginLongPoll(on: connection.id)
        return true
    }

    /// Settles a finished call with its client's limits.
    func charge(_ call: ConsulCall, on connection: ConsulConnection, responseBytes: Int) {
        if let waiter = connection.waiter {
            waiters[waiter] = waiters[waiter].flatMap { $0 > 1 ? $0 - 1 : nil }
        }
        if let consumer = consumer(of: call) {
            root.services.rateLimits.charge(bytes: responseBytes, as: consumer)
        }
    }
}

extension ConsulError {
    init(_ code: ProblemCode) {
        switch code {
        case .noLeader, .notLeader, .noQuorum: self = .noLeader
        case .overloaded, .rateLimited: self = .rateLimited
        case .storageFull, .memoryFull: self.init(507, code.entry.cause)
        case .encryptionNeeded, .certificateNeeded: self.init(403, code.entry.cause)
        default: self = .unavailable("\(code.name): \(code.entry.cause)")
        }
    }
}
