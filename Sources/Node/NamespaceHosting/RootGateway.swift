import API
import Admission
import NamespaceRuntime
import NodeSettings
import Primitives
import ReplicaRuntime
import RootRuntime
import Store

/// The root replica's end of each `RootLink`.
final class RootGateway {
    private let root: RootReplica
    /// Emptied in every turn. Each request stands for a waiting call, a failed link or a placement step.
    private var requests: [(sender: GroupID, request: RootRequest)] = []
    private var published: RootSnapshot?

    init(root: RootReplica) { self.root = root }

    var hasRequests: Bool { !requests.isEmpty }

    func makeLink(for group: GroupID) -> RootLink {
        RootLink(snapshot: root.snapshot()) { [self] in requests.append((group, $0)) }
    }

    /// Drops the requests of a closed replica, whose successor must not get their replies.
    func closeLink(of group: GroupID) { requests.removeAll { $0.sender == group } }

    /// Passes the current snapshot to the replicas, and wakes those that must act on it.
    func publish(to replicas: [NamespaceReplica]) {
        guard !replicas.isEmpty else { return }
        let snapshot: RootSnapshot = root.snapshot()
        guard snapshot !== published else { return }
        for replica in replicas {
            replica.receive(snapshot)
            if snapshot.level != published?.level { replica.recordActivity() }
            if snapshot.access.version != published?.access.version, !replica.isQuiescent { replica.wake() }
        }
        published = snapshot
    }

    func handleRequests(of replicas: [GroupID: NamespaceReplica]) {
        for (sender, request) in exchange(&requests, with: []) {
            handle(request) { [weak replica = replicas[sender]] in replica?.receive($0) }
        }
    }

    private func handle(_ request: RootRequest, reply: @escaping (RootReply) -> Void) {
        switch request {
        case .submit(let action): root.submit(erased: action)
        case .relocate(let node): if root.memberList.member(node) != nil { root.locator.relocate(node) }
        case .catchUp(let id):
            root.catchUp { [unowned root] _ in reply(.caughtUp(id: id, accessVersion: root.accessVersion)) }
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
