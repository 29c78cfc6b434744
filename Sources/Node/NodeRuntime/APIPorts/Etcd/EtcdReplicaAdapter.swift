import API
import Consensus
import EtcdAPI
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Gives the etcd services access to the root replica, or to a namespace's.
final class EtcdReplicaAdapter: ReplicaAdapter, EtcdReplica {
    /// Pending proposals must not retain the replica, and a weak reference would slow down all others.
    private final class Failures {
        var count: UInt64 = 0
    }

    private var transfers: [(target: NodeID, deadline: Instant, completion: (EtcdError?) -> Void)] = []
    private let failures: Failures = Failures()

    var failedProposals: UInt64 { failures.count }
    var isNamespace: Bool { namespace != nil }

    var header: ResponseHeader {
        var header = ResponseHeader(revision: core.keyspace.revision)
        (header.cluster, header.member) = (
            environment.memberList.cluster.rawValue, environment.memberList.localID.rawValue
        )
        header.term = core.raft.term.rawValue
        return header
    }

    var isCurrent: Bool { hosted.staleness.outage(maxLag: .zero) == nil || core.isQuiescent }

    var status: ReplicaStatus {
        let (raft, list) = (core.raft, core.keyspace.memberList)
        var status = ReplicaStatus()
        status.members = memberList.members.filter { !list.hasRemoved($0.id) }.map {
            .init(id: $0.id, name: $0.name, peerURL: $0.url, isLearner: !raft.configuration.isVoter($0.id))
        }
        (status.leader, status.commitIndex) = (raft.leader, raft.commit)
        status.isOutOfSpace = hosted.isOutOfSpace
        return status
    }

    func withKeyspace(_ body: (Keyspace) -> Void) {
        // `inout`, because reading the property would copy the store.
        func read(_ node: inout RaftNode) { body(node.replica.keyspace) }
        read(&core.node)
    }

    func propose(
        _ operation: Operation, by caller: ResolvedPrincipal?,
        then: @escaping (Result<Outcome, EtcdError>) -> Void
    ) {
        var operation = operation
        if !isNamespace, let action = operation.action {
            if type(of: action) == ChangeMembers.self {
                hosted.quorum.addUnreachableMembers(to: &operation)
                guard hosted.quorum.quorumRisk(in: operation) == nil else {
                    return then(.failure(.unhealthy))
                }
            } else if type(of: action) == EditAccess.self,
                let reason = environment.configuration.refusal(ofDisabling: action)
            {
                return then(.failure(EtcdError(.permissionDenied, reason)))
            }
        }
        wake()
        hosted.submitter.submit(operation, by: caller, deadline: now + Self.timeout) { [failures] result in
            if case .failure = result { failures.count += 1 }
            then(result.mapError { EtcdError($0.code) })
        }
    }

    func readIndex(then: @escaping (EtcdError?) -> Void) {
        readIndex(before: now + Self.timeout) { then($0.map(EtcdError.init)) }
    }

    func warn(_ text: String) { report(.warning(text)) }

    func millisecondsLeft(onTimer timer: UInt64) -> Int64? {
        namespace?.wake()
        return core.timeLeft()(timer)
    }

    func transferLeadership(to member: NodeID, then: @escaping (EtcdError?) -> Void) {
        guard transfers.count < 16 else { return then(.tooManyRequests) }
        wake()
        core.step(.transferLeadership(to: member))
        transfers.append((member, now + Self.timeout, then))
    }

    /// Completes the leader transfers that have succeeded or timed out.
    func finishTransfers(at now: Instant) {
        guard !transfers.isEmpty else { return }
        let leader = core.raft.leader
        let finished = transfers.filter { $0.target == leader || $0.deadline <= now }
        transfers.removeAll { $0.target == leader || $0.deadline <= now }
        for transfer in finished { transfer.completion(transfer.target == leader ? nil : .timedOut) }
    }
}

extension EtcdError {
    init(_ code: ProblemCode) {
        switch code {
        case .noLeader, .notLeader: self = .noLeader
        case .overloaded: self = .overloaded
        case .rateLimited: self = .tooManyRequests
        case .storageFull, .memoryFull: self = .noSpace
        case .shuttingDown: self = .stopped
        default: self = .timedOut
        }
    }
}
