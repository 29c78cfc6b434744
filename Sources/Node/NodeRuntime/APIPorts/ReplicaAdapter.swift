import API
import Primitives
import ReplicaRuntime
import Replication
import Store

/// What the etcd and Consul APIs both need from the replica that a port serves.
class ReplicaAdapter: EnvironmentAccess {
    static let timeout = Instant.TimeAmount.seconds(5)

    let environment: NodeEnvironment
    let hosted: HostedReplica
    let core: ReplicaCore
    /// Nil for the root replica.
    let namespace: NamespaceReplica?
    /// Whether the replica has input that only its next turn will process.
    final var needsTurn = false

    init(_ hosted: HostedReplica, namespace: NamespaceReplica?) {
        (environment, core) = (hosted.environment, hosted.core)
        self.hosted = hosted
        self.namespace = namespace
    }

    final var keyspace: Keyspace { core.keyspace }

    final func wake() {
        namespace?.recordActivity()
        needsTurn = true
    }

    /// Calls `then` when the replica has applied all committed writes, or with the reason why it can't.
    final func readIndex(before deadline: Instant, then: @escaping (ProblemCode?) -> Void) {
        wake()
        core.requestReadIndex(token: core.pending.insert(.continuation(then)), deadline: deadline)
    }

}
