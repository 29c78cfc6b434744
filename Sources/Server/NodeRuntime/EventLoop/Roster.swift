import Primitives
import Store
import WAL

/// Who is who: names, numbers and URLs of the members.
struct Roster: Sendable {
    struct Member: Sendable {
        var id: NodeID
        var name: String
        /// Where the other nodes reach it.
        var url: String
        /// What clients are told instead, if it is another URL.
        var advertised: String?
        /// Where it says itself that it is, or the cluster does, if that is somewhere else.
        var announced: String?
        /// Where the cluster says that it is, if it says so.
        var agreed: String?
        /// Until when it is not looked for elsewhere.
        var staysUntil = Instant.zero

        /// Where clients reach it.
        var clientURL: String { advertised ?? url }
    }

    /// By number.
    private(set) var members: [Member]
    let own: NodeID
    /// Of a cluster that was begun with a list it follows from the names, so that nodes that were given
    /// different lists refuse each other.
    let cluster: ClusterID

    /// The members of a cluster that begins with a list: their numbers are their places among the names.
    init(_ configuration: NodeConfiguration) throws(StartError) {
        let sorted = configuration.members.sorted { $0.name < $1.name }
        guard !sorted.isEmpty else { throw .usage("the cluster has no members") }
        var members: [Member] = []
        for (place, member) in sorted.enumerated() {
            guard ClusterMember.isName(member.name) else {
                throw .usage(
                    "'\(member.name)' is not a name: use letters, digits, '-', '_' and '.', 64 at most")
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
            guard Self.isFitToTell(url.utf8) else { throw .usage("'\(url)' can't be told to clients") }
            advertise(url, for: own.id)
        }
    }

    /// The members that a data folder knows of. Where a list from the start names one, it says where that one
    /// is: it may be newer.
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

    /// Takes over who belongs to the cluster now. Answers who is somewhere else than before.
    @discardableResult mutating func follow(_ agreed: [ClusterMember]) -> [Member] {
        var moved: [Member] = []
        members = agreed.map { member in
            var known = self.member(member.id) ?? Member(id: member.id, name: member.name, url: member.url)
            if let last = known.agreed, last != member.url, known.url != member.url {
                (known.url, known.announced) = (member.url, nil)
                moved.append(known)
            }
            known.agreed = member.url
            // Who was met before the state told of it has no name until then.
            known.name = member.name
            return known
        }
        return moved
    }

    func member(_ id: NodeID) -> Member? { members.first { $0.id == id } }
    func member(named name: String) -> Member? { members.first { $0.name == name } }
    /// This node; after it has been removed what it was.
    var ownMember: Member { member(own) ?? Member(id: own, name: "\(own)", url: "") }
    var peers: [Member] { members.filter { $0.id != own } }

    /// A member wants clients to be told this URL, or none but that of the list.
    mutating func advertise(_ url: String?, for member: NodeID) {
        guard let place = members.firstIndex(where: { $0.id == member }) else { return }
        members[place].advertised = url == members[place].url ? nil : url
    }

    /// A member says that nodes reach it at this URL.
    mutating func announce(_ url: String?, for member: NodeID) {
        guard let place = members.firstIndex(where: { $0.id == member }) else { return }
        let url = url.flatMap { ClusterMember.normalised(url: $0) }
        members[place].announced = url == members[place].url ? nil : url
    }

    /// A member was not reached. If it says that it is somewhere else, that is tried from now on, and after a
    /// while the first place again: which of the two is right may differ from node to node.
    mutating func turn(_ member: NodeID, at now: Instant) -> String? {
        guard let place = members.firstIndex(where: { $0.id == member }), now >= members[place].staysUntil,
            let other = members[place].announced
        else { return nil }
        members[place].announced = members[place].url
        members[place].url = other
        members[place].staysUntil = now + .seconds(1)
        return other
    }

    /// Whether a URL may stand in headers and answers.
    static func isFitToTell(_ url: some Collection<UInt8>) -> Bool {
        url.count <= 512 && url.starts(with: "http".utf8) && url.allSatisfy { $0 > 32 && $0 < 127 }
    }
}
