import API
import Consensus
import ConsulAPI
import Messaging
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Store
import Transport

/// Gives the Consul API access to a replica.
final class ConsulReplicaAdapter: ReplicaAdapter, ConsulBackend {
    private static let interfaceLifetime: Instant.TimeAmount = .seconds(1)
    private static let warningInterval: Instant.TimeAmount = .seconds(600)

    private let clock: LoopClock
    private let node: any ProcessView
    private var interfaces: [NetworkInterface] = []
    private var nextInterfaceRead: Instant = .zero
    private var nextWarning: Instant = .zero
    private let hostNames: HostNames = HostNames()
    let formerNodeNames: FormerNodeNames = FormerNodeNames()

    init(_ hosted: HostedReplica, namespace: NamespaceReplica?, clock: LoopClock, node: any ProcessView) {
        self.clock = clock
        self.node = node
        super.init(hosted, namespace: namespace)
    }

    var now: Instant { clock.now }

    var members: [ConsulMember] {
        let (raft, list) = (core.raft, core.keyspace.memberList)
        let gossip: Membership = node.gossip.membership
        return memberList.members.filter { !list.hasRemoved($0.id) }.map { known in
            var member: ConsulMember = describe(known, in: memberList)
            member.isLeader = known.id == raft.leader
            member.isVoter = raft.configuration.isVoter(known.id)
            member.isAlive = member.isLocal || gossip.state(of: known.id) != .dead
            return member
        }
    }

    var clusterNodes: [ConsulMember] {
        guard let nodes = namespace?.nodes else { return members }
        return nodes.members.map { describe($0, in: nodes) }
    }

    private func describe(_ known: MemberList.Member, in list: MemberList) -> ConsulMember {
        let (host, port) = known.peerAddress ?? ("", 0)
        var member: ConsulMember = ConsulMember(name: known.name, host: host, port: port)
        member.isLocal = known.id == list.localID
        member.resolvedAddress = known.resolvedAddress
        return member
    }

    func isContainer(_ address: String) -> Bool {
        guard !CheckTarget.isLoopback(address) else { return false }
        if nextInterfaceRead <= now {
            nextInterfaceRead = now + Self.interfaceLifetime
            interfaces = NetworkInterface.all() ?? interfaces
        }
        return (namespace?.nodes ?? memberList).networks(interfaces).isContainer(address)
    }

    func hostName(of address: String) -> (name: String?, isPending: Bool) {
        hostNames.name(of: address, at: now)
    }

    func warn(_ text: String) {
        guard nextWarning <= now else { return }
        nextWarning = now + Self.warningInterval
        report(.warning(text))
    }

    var leaderContact: (isKnown: Bool, age: Int64) {
        var confirmedAt: WallTime = hosted.staleness.bookmarkTime
        // After a restart, the state is only known to be as recent as its last entry.
        if core.currentAsOf == nil { confirmedAt = min(confirmedAt, core.keyspace.lastTime) }
        return (core.leaderHint != nil, wall.milliseconds - confirmedAt.milliseconds)
    }

    func row(_ key: [UInt8]) -> Row? {
        // `inout`, because reading the property would copy the node.
        func read(_ node: inout RaftNode) -> Row? { try? node.replica.keyspace.row(key).get() }
        return read(&core.node)
    }

    func propose(
        _ action: any Action, by caller: ResolvedPrincipal?,
        then: @escaping (Result<Outcome, ConsulError>) -> Void
    ) {
        func submit() {
            wake()
            hosted.submitter.submit(.act(action), by: caller, deadline: now + Self.timeout) {
                result in
                then(result.mapError { ConsulError($0.code) })
            }
        }
        // Writes of keys skip the slow casts below.
        guard type(of: action) != ApplyKeyOperations.self else { return submit() }
        for step in (action as? UpdateHost)?.steps ?? [action] {
            guard let refusal = configuration.checkNetworks.refusal(of: step, on: configuration.name) else {
                continue
            }
            return then(.failure(ConsulError(403, refusal)))
        }
        guard let heartbeat = action as? UpdateCheck else { return submit() }
        wake()
        hosted.heartbeats.confirm(heartbeat, by: caller, deadline: now + Self.timeout) {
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
}

extension ConsulError {
    init(_ code: ProblemCode) {
        switch code {
        case .noLeader, .notLeader, .noQuorum: self = .noLeader
        case .overloaded, .rateLimited: self = .rateLimited
        case .storageFull, .memoryFull: self.init(507, code.entry.cause)
        default: self = .unavailable("\(code.name): \(code.entry.cause)")
        }
    }
}
