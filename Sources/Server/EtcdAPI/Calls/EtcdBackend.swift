// What the etcd services need from the node. All callbacks run on the event loop.

package import Primitives
package import Store

/// The limits that the operator can change.
package struct EtcdLimits {
    /// For each list of a transaction. A nested transaction may use what its parent leaves of it.
    let transactionOperations: Int
    /// As in etcd, it includes the keys.
    let requestBytes: Int
    let progressInterval: Instant.TimeAmount

    package init(transactionOperations: Int, requestBytes: Int, progressInterval: Instant.TimeAmount) {
        self.transactionOperations = transactionOperations
        self.requestBytes = requestBytes
        self.progressInterval = progressInterval
    }
}

/// A replica's view of its Raft group.
package struct ReplicaStatus {
    package struct Member {
        package let id: NodeID, name: String, peerURL: String, isLearner: Bool

        package init(id: NodeID, name: String, peerURL: String, isLearner: Bool) {
            (self.id, self.name, self.peerURL, self.isLearner) = (id, name, peerURL, isLearner)
        }
    }

    package var members: [Member] = []
    package var leader: NodeID?
    package var commitIndex = LogIndex.zero
    /// Whether writes are rejected for lack of memory or disk space.
    package var isOutOfSpace = false

    package init() {}
}

/// The replica that an etcd port serves.
package protocol EtcdReplica: AnyObject {
    var keyspace: Keyspace { get }
    var header: ResponseHeader { get }
    var status: ReplicaStatus { get }
    /// Whether the replica belongs to a namespace, whose members and users are managed elsewhere.
    var isNamespace: Bool { get }
    /// Whether a leader has confirmed the replica's state recently.
    var isCurrent: Bool { get }

    /// Reads the store without copying it. `body` must not use the replica.
    func withKeyspace(_ body: (Keyspace) -> Void)
    func propose(
        _ operation: Operation, by caller: ResolvedPrincipal?,
        then: @escaping (Result<Outcome, EtcdError>) -> Void)
    /// Waits until the replica has applied everything that was committed before the call.
    func readIndex(then: @escaping (EtcdError?) -> Void)
    /// Writes a warning to the node's log.
    func warn(_ text: String)
    func millisecondsLeft(onTimer timer: UInt64) -> Int64?
    func transferLeadership(to member: NodeID, then: @escaping (EtcdError?) -> Void)
}

/// The node's password hashing.
package protocol EtcdAuthority: AnyObject {
    /// Checks a password, and returns a token.
    func logIn(
        _ user: String, _ password: Redacted, for call: EtcdCall,
        then: @escaping (Result<String, EtcdError>) -> Void)
    func hash(_ password: Redacted, for call: EtcdCall, then: @escaping (Result<Redacted, EtcdError>) -> Void)
}
