import Consensus
package import Primitives
package import Store

/// Decides what a namespace's leader does next to bring its group to the replicas that the catalogue lists.
///
/// The node is passed `inout` only because reading it would copy it.
package struct ReplicaSetReconciler {
    package enum Step: Equatable {
        /// Propose ``SetReplicas`` for this version in the group.
        case adopt(version: UInt64)
        case transferLeadership(to: NodeID)
        /// Propose ``SettleNamespace`` for this version in the root group.
        case confirm(version: UInt64)
    }

    private static let retryInterval = Instant.TimeAmount.seconds(1)

    /// The replica that should lead once the group has reached its desired replicas.
    package var preferredLeader: NodeID?
    /// Whether a new carrier has created its shards, without which it must not become ready.
    package var hasShards: Bool = true
    private var lastAttempt: (step: Step, retryAt: Instant)?
    /// The last version for which this replica has tried to pass on its leadership.
    private var transferVersion: UInt64 = 0

    package init() {}

    package func deadline(for namespace: Namespace, _ node: inout RaftNode, at now: Instant) -> Instant {
        nextStep(for: namespace, &node, at: now).map(deadline) ?? .never
    }

    /// Returns the step that is due, and records the attempt.
    package mutating func takeStep(for namespace: Namespace, _ node: inout RaftNode, at now: Instant) -> Step?
    {
        guard let step = nextStep(for: namespace, &node, at: now), deadline(of: step) <= now else {
            return nil
        }
        lastAttempt = (step, now + Self.retryInterval)
        if case .transferLeadership = step { transferVersion = namespace.version }
        return step
    }

    private func deadline(of step: Step) -> Instant {
        lastAttempt.flatMap { $0.step == step ? $0.retryAt : nil } ?? .zero
    }

    private func nextStep(for namespace: Namespace, _ node: inout RaftNode, at now: Instant) -> Step? {
        guard namespace.settledVersion < namespace.version, node.replica.isReady,
            node.replica.keyspace.historyID != nil, !namespace.restored.awaitsLocks
        else { return nil }
        let adopted = node.replica.keyspace.memberList.version
        if adopted < namespace.version { return .adopt(version: namespace.version) }
        if isPlanted(.confirmsMoveEarly) { return .confirm(version: adopted) }
        let isDone =
            adopted == namespace.version
            && node.replica.raft.configurationIndex <= node.replica.keyspace.appliedIndex
            && node.membershipStep(at: now) == .done
        // A new namespace takes no writes before its size limit is in force.
        if !namespace.servesClients, namespace.maxBytes > 0, !namespace.isCarrier,
            !node.replica.keyspace.sizeLimit.isSet
        {
            return nil
        }
        guard isDone, hasShards, node.replica.raft.transferTarget == nil else { return nil }
        return transferTarget(in: namespace, &node, at: now).map { .transferLeadership(to: $0) }
            ?? .confirm(version: adopted)
    }

    /// Returns the replica that should lead; nil if that is this one, or can't take over now.
    private func transferTarget(in namespace: Namespace, _ node: inout RaftNode, at now: Instant) -> NodeID? {
        guard transferVersion < namespace.version, !namespace.replicas.contains(where: \.isLeaving) else {
            return nil
        }
        let isCaughtUp = node.replica.raft.peers.contains { peer in
            peer.id == preferredLeader && peer.match > .zero
                && peer.lastContact.map { now - $0 < .milliseconds(250) } == true
        }
        return preferredLeader.flatMap { isCaughtUp && !node.isImpaired($0) ? $0 : nil }
    }
}
