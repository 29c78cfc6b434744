import NodeServices
import NodeSettings
import Primitives
package import Store
import Transport

/// Connects a namespace's replica to its peers, with the URLs and credentials that the root replica has for
/// their nodes.
final class ReplicaLocator: PeerLocator, PeerChannel, EnvironmentAccess {
    /// The header that names the Raft group of a peer request. Requests for the root group have none.
    static let groupHeader = "Parley-Group"

    let environment: NodeEnvironment
    private let root: RootLink
    private let keyring: PeerKeyring
    private let process: any ProcessView
    private let clock: LoopClock
    private var namespace: Namespace
    /// The node of each replica. A removed one stays, because it must be told of its removal.
    private var nodes: [NodeID: NodeID] = [:]
    /// The version of the credentials that the transport has.
    private var keyringVersion: Int?

    init(
        environment: NodeEnvironment, namespace: Namespace, root: RootLink, keyring: PeerKeyring,
        process: any ProcessView, clock: LoopClock
    ) {
        (self.environment, self.namespace, self.root) = (environment, namespace, root)
        self.keyring = keyring
        self.process = process
        self.clock = clock
        update(namespace)
    }

    private var headers: [String] {
        var members = root.snapshot.memberList
        members.advertise(members.localMember.baseURL(of: namespace.name), for: members.localID)
        return peerHeaders(configuration, members, keyring)
            + ["\(Self.groupHeader): \(namespace.group.rawValue)"]
    }

    func post(_ command: PeerCommand) -> Bool {
        if exchange(&keyringVersion, with: keyring.version) != keyringVersion {
            root.send(.peer(.setHeaders(headers: headers), node: nil))
        }
        switch command {
        case .send(let peer, _, _, _), .fetch(_, let peer, _, _, _):
            guard let node = nodes[peer],
                !process.isPartitioned(root.snapshot.memberList.localID, from: node, at: clock.now)
            else { return false }
            root.send(.peer(command, node: node))
        default: root.send(.peer(command, node: nil))
        }
        return true
    }

    func membersChanged(previousPeers _: [MemberList.Member], moved _: [MemberList.Member]) {
        update(namespace)
    }

    func relocate(_ peer: NodeID) {
        // The root replica may never contact that node itself, because followers don't contact each other.
        guard let node = memberList.member(peer)?.node, root.snapshot.memberList.member(node) != nil else {
            return
        }
        root.send(.relocate(node))
    }

    /// Adopts the catalogue's entry, and the current location of each replica's node.
    func update(_ namespace: Namespace) {
        self.namespace = namespace
        for member in memberList.members {
            guard let node = node(of: member) else { continue }
            environment.memberList.locate(member.id, on: node, clientURL: node.baseURL(of: namespace.name))
            nodes[member.id] = node.id
        }
    }

    private func node(of member: MemberList.Member) -> MemberList.Member? {
        if let replica = namespace.replicas.first(where: { $0.id == member.id }) {
            return root.snapshot.memberList.member(replica.node)
        }
        // The group knows a replica that this node's copy of the catalogue does not list yet, or any more.
        return root.snapshot.memberList.members.first {
            $0.url == member.url || $0.committedURL == member.url
        }
    }
}

extension MemberList {
    /// Returns the base URLs of a namespace's voting replicas.
    package func baseURLs(of namespace: Namespace) -> [String] {
        namespace.voters.compactMap { member($0.node)?.baseURL(of: namespace.name) }
    }
}

extension MemberList.Member {
    /// Returns the base URL at which clients reach a namespace on this member.
    package func baseURL(of namespace: String) -> String { "\(clientURL)/ns/\(namespace)" }
}
