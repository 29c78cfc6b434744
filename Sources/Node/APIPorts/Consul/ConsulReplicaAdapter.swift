import API
import Consensus
import ConsulAPI
import Gossip
import HTTPServer
import NamespaceHosting
import NamespaceRuntime
import NodeCore
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import RootRuntime
import Store

/// Gives the Consul API access to a replica.
final class ConsulReplicaAdapter: ReplicaAdapter, ConsulBackend {
    private let root: RootReplica
    let formerNodeNames: FormerNodeNames = FormerNodeNames()

    init(
        _ handle: ReplicaHandle, namespace: NamespaceReplica?, root: RootReplica
    ) {
        self.root = root
        super.init(handle, namespace: namespace)
    }

    var now: Instant { root.now }

    var members: [ConsulMember] { describe(memberList, of: core) }
    var clusterNodes: [ConsulMember] { describe(root.memberList, of: root.core) }

    private func describe(_ memberList: MemberList, of core: ReplicaCore) -> [ConsulMember] {
        let (raft, list) = (core.raft, core.keyspace.memberList)
        return memberList.members.filter { !list.hasRemoved($0.id) }.map { known in
            let (host, port) = known.peerAddress ?? ("", 0)
            var member = ConsulMember(name: known.name, host: host, port: port)
            (member.isLeader, member.isVoter) = (
                known.id == raft.leader, raft.configuration.isVoter(known.id)
            )
            member.isLocal = known.id == memberList.localID
            member.isAlive =
                member.isLocal
                || root.process.shared.mainLoop.datagrams.membership.state(of: known.id) != .dead
            return member
        }
    }

    var leaderContact: (isKnown: Bool, age: Int64) {
        var confirmedAt: WallTime = handle.staleness.bookmarkTime
        // After a restart, the state is only known to be as recent as its last entry.
        if core.currentAsOf == nil { confirmedAt = min(confirmedAt, core.keyspace.lastTime) }
        return (core.leaderHint != nil, wall.milliseconds - confirmedAt.milliseconds)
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
            handle.submitter.submit(.act(action), by: caller, deadline: now + Self.timeout) {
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
        handle.heartbeats.confirm(heartbeat, by: caller, deadline: now + Self.timeout) {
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
