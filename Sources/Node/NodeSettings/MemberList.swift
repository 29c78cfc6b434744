import Platform
package import Primitives
package import Store
package import WAL

/// The names, IDs and URLs of the members.
@usableFromInline package struct MemberList: Sendable {
    package struct Member: Sendable {
        package var id: NodeID
        package var name: String
        /// The URL at which peers reach the member.
        package var url: String
        /// The URL for clients, if it differs.
        package var advertisedURL: String?
        /// An alternative peer URL, reported by the member itself or by the cluster.
        var alternativeURL: String?
        /// The peer URL in the replicated member list, if there is one.
        package var committedURL: String?
        /// The earliest time at which the alternative URL is tried.
        var nextSwitch = Instant.zero
        /// In a namespace, whose members are replicas, the cluster member that hosts this one.
        package var node: NodeID?
        /// The IP address of the host in the peer URL, once it has been looked up.
        package var resolvedAddress: String?

        /// The IP address if it is known, and otherwise the host name.
        package var address: String { resolvedAddress ?? peerAddress?.host ?? "" }

        /// The URL at which clients reach the member.
        package var clientURL: String { advertisedURL ?? url }

        /// The hosts in the peer URL and the client URL.
        package var hosts: [String] { [url, clientURL].compactMap { Self.address(in: $0)?.host } }
        package var peerAddress: (host: String, port: UInt16)? { Self.address(in: url) }

        private static func address(in url: String) -> (host: String, port: UInt16)? {
            url.split(separator: "/").dropFirst().first.map {
                SocketAddress.split(String($0)) ?? (String($0), 0)
            }
        }
    }

    /// The members, sorted by ID.
    package private(set) var members: [Member]
    package let localID: NodeID
    /// The cluster ID. For a cluster bootstrapped from a member list, it is derived from the names, so that
    /// nodes with different lists reject each other.
    package let cluster: ClusterID

    /// Creates the initial member list from the configuration. IDs are assigned in name order.
    package init(_ configuration: NodeConfiguration) throws(StartError) {
        let sorted = configuration.members.sorted { $0.name < $1.name }
        guard !sorted.isEmpty else { throw .usage("the cluster has no members") }
        var members: [Member] = []
        for (index, member) in sorted.enumerated() {
            guard ClusterMember.isValidName(member.name) else {
                throw .usage(
                    "'\(member.name)' is not a valid name: use at most 64 letters, digits, '-', '_' and '.'")
            }
            guard members.last?.name != member.name else {
                throw .usage("the cluster names '\(member.name)' twice")
            }
            guard let url = ClusterMember.normalised(url: member.url) else {
                throw .usage("'\(member.url)' is not a URL of the form http://host:port")
            }
            if let other = members.first(where: { $0.url == url }) {
                throw .usage("members '\(other.name)' and '\(member.name)' have the same URL \(url)")
            }
            members.append(Member(id: NodeID(UInt64(index + 1)), name: member.name, url: url))
        }
        guard let localID = members.first(where: { $0.name == configuration.name }) else {
            let names = members.map(\.name).joined(separator: ", ")
            throw .usage("node '\(configuration.name)' is not a member of the cluster (\(names))")
        }
        self.members = members
        self.localID = localID.id
        let identity = "\(configuration.clusterName)\n" + members.map(\.name).joined(separator: "\n")
        cluster = ClusterID(fnv1a(identity.utf8))
        if let url = configuration.advertise {
            guard Self.isValidClientURL(url.utf8) else {
                throw .usage("'\(url)' is not a valid URL to advertise to clients")
            }
            advertise(url, for: localID.id)
        }
    }

    /// Creates the member list of an existing data directory. A URL from the command line overrides the
    /// stored one, because it may be newer.
    package init(
        of identity: DirectoryIdentity, _ agreed: [ClusterMember], startedAs listed: MemberList,
        guessesURL: Bool
    ) {
        (localID, cluster) = (identity.node, identity.cluster)
        members = []
        update(agreed)
        for index in members.indices {
            guard let known = listed.member(named: members[index].name) else { continue }
            if members[index].id == localID {
                members[index].advertisedURL = known.advertisedURL
                if guessesURL && agreed.count > 1 { continue }
            }
            if members[index].url != known.url { members[index].alternativeURL = members[index].url }
            members[index].url = known.url
        }
    }

    /// Creates the member list of a namespace's replica.
    package init(cluster: ClusterID, localID: NodeID, members agreed: [ClusterMember]) {
        (self.localID, self.cluster, members) = (localID, cluster, [])
        update(agreed)
    }

    /// Records the node that hosts a replica, and adopts its name and peer URL.
    package mutating func locate(_ replica: NodeID, on node: Member, clientURL: String) {
        guard let index = members.firstIndex(where: { $0.id == replica }) else { return }
        (members[index].node, members[index].name) = (node.id, node.name)
        (members[index].url, members[index].advertisedURL) = (node.url, clientURL)
    }

    /// Adopts the replicated member list. Returns the members whose URL has changed.
    @discardableResult package mutating func update(_ agreed: [ClusterMember]) -> [Member] {
        var moved: [Member] = []
        members = agreed.map { member in
            var known = self.member(member.id) ?? Member(id: member.id, name: member.name, url: member.url)
            if let last = known.committedURL, last != member.url, known.url != member.url {
                (known.url, known.alternativeURL) = (member.url, nil)
                moved.append(known)
            }
            known.committedURL = member.url
            // Update the name too: a peer that made contact before it appeared in the replicated member list
            // had no name until now.
            known.name = member.name
            return known
        }
        return moved
    }

    package func member(_ id: NodeID) -> Member? { position(of: id).map { members[$0] } }
    package func peerURL(of id: NodeID) -> String? { position(of: id).map { members[$0].url } }
    package func advertisedURL(of id: NodeID) -> String? {
        position(of: id).flatMap { members[$0].advertisedURL }
    }
    private func position(of id: NodeID) -> Int? { members.indices.first { members[$0].id == id } }
    package func member(named name: String) -> Member? { members.first { $0.name == name } }
    /// This node, or a placeholder after it has been removed.
    package var localMember: Member { member(localID) ?? Member(id: localID, name: "\(localID)", url: "") }
    package var peers: [Member] { members.filter { $0.id != localID } }

    /// Sets a member's client URL; nil to use its peer URL.
    package mutating func advertise(_ url: String?, for member: NodeID) {
        guard let index = members.firstIndex(where: { $0.id == member }) else { return }
        members[index].advertisedURL = url == members[index].url ? nil : url
    }

    package mutating func setResolvedAddress(_ address: String, of member: NodeID) {
        guard let index = members.firstIndex(where: { $0.id == member }) else { return }
        members[index].resolvedAddress = address
    }

    /// Records the peer URL that a member reports for itself.
    package mutating func announce(_ url: String?, for member: NodeID) {
        guard let index = members.firstIndex(where: { $0.id == member }) else { return }
        let url = url.flatMap { ClusterMember.normalised(url: $0) }
        members[index].alternativeURL = url == members[index].url ? nil : url
    }

    /// Switches an unreachable member to its alternative URL, if it has one, and returns that URL. Another
    /// failure switches back, because which URL works may differ from node to node.
    package mutating func switchURL(_ member: NodeID, at now: Instant) -> String? {
        guard let index = members.firstIndex(where: { $0.id == member }), now >= members[index].nextSwitch,
            let other = members[index].alternativeURL
        else { return nil }
        members[index].alternativeURL = members[index].url
        members[index].url = other
        members[index].nextSwitch = now + .seconds(1)
        return other
    }

    /// Whether a URL is safe to include in headers and responses.
    package static func isValidClientURL(_ url: some Collection<UInt8>) -> Bool {
        url.count <= 512 && url.starts(with: "http".utf8) && url.allSatisfy { $0 > 32 && $0 < 127 }
    }

    package func name(of node: NodeID) -> String { member(node)?.name ?? "\(node)" }
}
