import API
import Admission
import NodeSettings
import Primitives
import ReplicaRuntime
import Store
import Transport

/// The root replica's end of each `RootLink`.
final class RootGateway {
    private let root: RootReplica
    private let loops: ReplicaLoops
    /// Set before the first turn.
    unowned var courier: ShardCourier!
    private var published: RootSnapshot?

    init(root: RootReplica, loops: ReplicaLoops) {
        self.root = root
        self.loops = loops
    }

    /// Passes the current snapshot to the replicas.
    func publish() {
        guard !loops.all.isEmpty else { return }
        let snapshot: RootSnapshot = root.snapshot()
        guard snapshot !== exchange(&published, with: snapshot) else { return }
        loops.broadcast(.snapshot(snapshot))
    }

    /// Ignores the requests of a closed replica.
    func handle(_ request: RootRequest, from id: ReplicaID) {
        guard let replica = loops[id] else { return }
        let reply: (RootReply) -> Void = { [unowned loops] in loops[id]?.loop.send(.reply($0, id)) }
        switch request {
        case .peer(let command, let node): replica.transport.perform(command, on: node)
        case .submit(let action): root.submit(erased: action)
        case .deliver(let id, let change, let group):
            courier.deliver(change, to: group) { reply(.delivered(id: id, $0)) }
        case .release(let command, let shard):
            courier.release(command, in: shard, of: replica.namespace.baseName)
        case .relocate(let node): if root.memberList.member(node) != nil { root.relocate(node) }
        case .catchUp(let id):
            root.catchUp { [unowned root] in
                reply(.caughtUp(id: id, accessVersion: root.accessVersion, failure: $0))
            }
        case .verifyPassword(let id, let password, let user, let version, let address):
            // After a restart, the root replica may be behind the namespace's copy.
            guard root.core.keyspace.access.users[user]?.passwordVersion == version else {
                let detail: String = "this node has not caught up with a change of the password"
                return reply(.verdict(id: id, .unchecked(Problem(.namespaceUnavailable, detail))))
            }
            root.passwords.verify(password, of: user, for: root.passwords.remoteClient(at: address)) {
                reply(.verdict(id: id, $0))
            }
        }
    }
}
