import NodeServices
import NodeSettings
import PeerAuthentication
import PeerTransport
import Platform
import Primitives
import ReplicaRuntime
package import Store

/// Connects a namespace's replica to its peers, with the URLs, addresses and credentials that the root
/// replica has for their nodes.
///
/// Each replica has its own connections, so its heartbeats do not queue behind another group's entries, and a
/// closed connection concerns exactly one group.
final class ReplicaLocator: PeerLocator, PeerChannel, EnvironmentAccess {
    /// The header that names the Raft group of a peer request. Requests for the root group have none.
    static let groupHeader = "Parley-Group"

    let environment: NodeEnvironment
    private let root: RootLink
    private let shared: SharedServices
    private let transport: PeerTransport
    private var namespace: Namespace
    /// What the transport has been given.
    private var addresses: [NodeID: ResolvedAddresses] = [:]
    private var keyringVersion: Int

    init(
        environment: NodeEnvironment, namespace: Namespace, root: RootLink, shared: SharedServices,
        reports: Mailbox<ReplicaInput>
    ) throws {
        (self.environment, self.namespace, self.root) = (environment, namespace, root)
        self.shared = shared
        keyringVersion = shared.gate.keyring.version
        transport = try shared.makePeerTransport(
            headers: Self.headers(namespace, environment, root, shared.gate.keyring)
        ) {
            reports.deliver(.peer($0))
        }
        update(namespace)
    }

    private static func headers(
        _ namespace: Namespace, _ environment: NodeEnvironment, _ root: RootLink, _ keyring: PeerKeyring
    )
        -> [String]
    {
        var members = root.snapshot.memberList
        members.advertise(members.localMember.baseURL(of: namespace.name), for: members.localID)
        return peerHeaders(environment.configuration, members, keyring)
            + ["\(groupHeader): \(namespace.group.rawValue)"]
    }

    func stop() { transport.stop() }

    func post(_ command: PeerCommand) -> Bool {
        let version = shared.gate.keyring.version
        if version != keyringVersion,
            transport.post(
                .setHeaders(headers: Self.headers(namespace, environment, root, shared.gate.keyring)))
        {
            keyringVersion = version
        }
        switch command {
        case .send(let peer, _, _, _), .fetch(_, let peer, _, _, _):
            let node: NodeID? = memberList.member(peer)?.node
            return node.map { shared.isPartitioned(root.snapshot.memberList.localID, from: $0) } != true
                && transport.post(command)
        default: return transport.post(command)
        }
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
            guard let found = root.snapshot.addresses[node.id], found != addresses[member.id],
                transport.post(
                    .setAddresses(peer: member.id, authority: found.authority, addresses: found.all))
            else { continue }
            addresses[member.id] = found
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
