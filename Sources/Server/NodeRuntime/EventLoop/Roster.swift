import Primitives
import Store
import WAL

/// The names, IDs and URLs of the members.
struct Roster: Sendable {
    struct Member: Sendable {
        var id: NodeID
        var name: String
        /// The URL at which peers reach the member.
        var url: String
        /// The URL for clients, if it differs.
        var advertised: String?
        /// An alternative peer URL, reported by the member itself or by the cluster.
        var announced: String?
        /// The peer URL in the replicated member list, if there is one.
        var agreed: String?
        /// The earliest time at which the alternative URL is tried.
        var staysUntil = Instant.zero

        /// The URL at which clients reach the member.
        var clientURL: String { advertised ?? url }
    }

    /// Sorted by ID.
    private(set) var members: [Member]
    let own: NodeID
    /// For a cluster bootstrapped from a list, this is derived from the names, so that nodes with different
    /// lists reject each other.
    let cluster: ClusterID

    /// Creates the initial member list from the configuration. IDs are assigned in name order.
    init(_ configuration: NodeConfiguration) throws(StartError) {
        let sorted = configuration.members.sorted { $0.name < $1.name }
        guard !sorted.isEmpty else { throw .usage("the cluster has no members") }
        var members: [Member] = []
        for (place, member) in sorted.enumerated() {
            guard ClusterMember.isName(member.name) else {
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
            members.append(Member(id: NodeID(UInt64(place + 1)), name: member.name, url: url))
        }
        guard let own = members.first(where: { $0.name == configuration.name }) else {
            let names = members.map(\.name).joined(separator: ", ")
            throw .usage("node '\(configuration.name)' is not a member of the cluster (\(names))")
        }
        self.members = members
        self.own = own.id
        let identity = "\(configuration.clusterName)\n" + members.map(\.name).joined(separator: "\n")
        cluster = ClusterID(fnv1a(identity.utf8))
        if let url = configuration.advertise {
            guard Self.isFitToTell(url.utf8) else {
                throw .usage("'\(url)' is not a valid URL to advertise to clients")
            }
            advertise(url, for: own.id)
        }
    }

    /// Creates the member list of an existing data directory. A URL from the flags takes precedence, because
    /// it may be newer.
    init(
        of folder: FolderIdentity, _ agreed: [ClusterMember], startedAs listed: Roster, guessesURL: Bool
    ) {
        (own, cluster) = (folder.node, folder.cluster)
        members = []
        follow(agreed)
        for place in members.indices {
            guard let known = listed.member(named: members[place].name) else { continue }
            if members[place].id == own {
                members[place].advertised = known.advertised
                if guessesURL && agreed.count > 1 { continue }
            }
            if members[place].url != known.url { members[place].announced = members[place].url }
            members[place].url = known.url
        }
    }

    /// Adopts the replicated member list. Returns the members whose URL has changed.
    @discardableResult mutating func follow(_ agreed: [ClusterMember]) -> [Member] {
        var moved: [Member] = []
        members = agreed.map { member in
            var known = self.member(member.id) ?? Member(id: member.id, name: member.name, url: member.url)
            if let last = known.agreed, last != member.url, known.url != member.url {
                (known.url, known.announced) = (member.url, nil)
                moved.append(known)
            }
            known.agreed = member.url
            // A peer that made contact before the state listed it has had no name until now.
            known.name = member.name
            return known
        }
        return moved
    }

    func member(_ id: NodeID) -> Member? { members.first { $0.id == id } }
    func member(named name: String) -> Member? { members.first { $0.name == name } }
    /// This node, or a placeholder after it has been removed.
    var ownMember: Member { member(own) ?? Member(id: own, name: "\(own)", url: "") }
    var peers: [Member] { members.filter { $0.id != own } }

    /// Sets a member's client URL; nil to use its peer URL.
    mutating func advertise(_ url: String?, for member: NodeID) {
        guard let place = members.firstIndex(where: { $0.id == member }) else { return }
        members[place].advertised = url == members[place].url ? nil : url
    }

    /// Records the peer URL that a member reports for itself.
    mutating func announce(_ url: String?, for member: NodeID) {
        guard let place = members.firstIndex(where: { $0.id == member }) else { return }
        let url = url.flatMap { ClusterMember.normalised(url: $0) }
        members[place].announced = url == members[place].url ? nil : url
    }

    /// Switches an unreachable member to its alternative URL, if it has one, and returns that URL. Later
    /// failures switch back, because the correct URL may differ from node to node.
    mutating func turn(_ member: NodeID, at now: Instant) -> String? {
        guard let place = members.firstIndex(where: { $0.id == member }), now >= members[place].staysUntil,
            let other = members[place].announced
        else { return nil }
        members[place].announced = members[place].url
        members[place].url = other
        members[place].staysUntil = now + .seconds(1)
        return other
    }

    /// Whether a URL is safe to include in headers and responses.
    static func isFitToTell(_ url: some Collection<UInt8>) -> Bool {
        url.count <= 512 && url.starts(with: "http".utf8) && url.allSatisfy { $0 > 32 && $0 < 127 }
    }
}
