package import API
package import Admission
import NodeSettings
package import Primitives
package import Replication
package import Store
package import Transport

/// An immutable copy of what the replicas of namespaces know about the root group.
package final class RootSnapshot: Sendable {
    package let level: FormatLevel
    package let access: Access
    let memberList: MemberList
    let freshness: CatalogueFreshness
    /// Whether the node has started far enough for clients to reach it.
    let servesClients: Bool
    /// The number of replicas in the process.
    let replicaCount: Int

    package init(
        of core: ReplicaCore, freshness: CatalogueFreshness,
        servesClients: Bool
    ) {
        level = core.keyspace.agreedLevel
        access = core.keyspace.access
        memberList = core.memberList
        replicaCount = core.environment.replicaCount
        self.freshness = freshness
        self.servesClients = servesClients
    }
}

/// A message from a namespace's replica to the root replica. Each one with an ID gets a ``RootReply``.
package enum RootRequest: Sendable {
    /// A command for the group's transport, with the node that it addresses.
    case peer(PeerCommand, node: NodeID?)
    case submit(AnyAction)
    /// The node is unreachable, and may have a new address.
    case relocate(NodeID)
    /// Asks for the version of the permissions after a read index.
    case catchUp(id: UInt64)
    /// Checks a password against this version of the user's hash.
    case verifyPassword(id: UInt64, Redacted, user: String, version: UInt64?, address: String)
    /// Has another group apply a step of a move.
    case deliver(id: UInt64, ChangeShard, to: GroupID)
    /// Has a shard apply a release, in whichever group has it now.
    case release(CoordinationCommand, in: ShardID)
}

package enum RootReply: Sendable {
    case caughtUp(id: UInt64, accessVersion: UInt64, failure: ProblemCode?)
    case verdict(id: UInt64, PasswordVerdict)
    /// The result is nil if it is unknown.
    case delivered(id: UInt64, ShardChange?)

    var id: UInt64 {
        switch self {
        case .caughtUp(let id, _, _), .verdict(let id, _), .delivered(let id, _): id
        }
    }
}

/// A replica's only connection to the root group. Everything that crosses it is `Sendable`.
package final class RootLink {
    var snapshot: RootSnapshot
    /// Queues a request. The root replica handles it later, outside this replica's turn.
    let send: (RootRequest) -> Void
    private var lastID: UInt64 = 0

    package init(snapshot: RootSnapshot, send: @escaping (RootRequest) -> Void) {
        self.snapshot = snapshot
        self.send = send
    }

    func nextID() -> UInt64 {
        lastID += 1
        return lastID
    }
}
