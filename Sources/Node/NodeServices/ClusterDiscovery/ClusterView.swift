import JSON
package import Primitives

/// A node's response to `GET /peer/cluster`: the information that a node with an empty data directory needs
/// to join or rejoin.
package struct ClusterView: Sendable, Equatable {
    package struct Member: Sendable, Equatable {
        var id: NodeID
        var name: String
        var url: String
        /// Whether a new member may take over its URL.
        var isDisposable: Bool

        package init(id: NodeID, name: String, url: String, isDisposable: Bool = false) {
            self.id = id
            self.name = name
            self.url = url
            self.isDisposable = isDisposable
        }
    }

    package static let path = "/peer/cluster"
    /// Names a host that may have been removed in its absence.
    package static let returnParameter: String = "returning"

    /// The name of the responding node.
    var node: String
    var cluster: ClusterID
    var clusterName: String
    /// Empty until the cluster has committed its member list.
    package var members: [Member]
    /// Whether the node is in service and in contact with a leader, so that `members` is up to date.
    package var isCurrent: Bool
    /// Whether the node has a level that excludes older nodes. Release 0.5.0 omits it.
    package var isServing: Bool = false
    /// The peer URL of the leader, if another node leads.
    package var leaderURL: String?
    package var appliedIndex = LogIndex.zero
    /// The position of the node's newest checkpoint.
    package var checkpointIndex = LogIndex.zero, checkpointTerm = Term.zero

    package init(
        node: String, cluster: ClusterID, clusterName: String, members: [Member] = [], isCurrent: Bool = false
    ) {
        self.node = node
        self.cluster = cluster
        self.clusterName = clusterName
        self.members = members
        self.isCurrent = isCurrent
    }
}

extension ClusterView {
    func member(named name: String) -> Member? { members.first { $0.name == name } }

    package func encode() -> [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        json.field("node", node)
        json.field("cluster", cluster.description)
        json.field("cluster_name", clusterName)
        json.field("current", isCurrent)
        if isServing { json.field("serving", true) }
        if let leaderURL { json.field("leader_url", leaderURL) }
        json.field("applied_index", appliedIndex.description)
        json.field("checkpoint_index", checkpointIndex.description)
        json.field("checkpoint_term", checkpointTerm.description)
        json.name("members")
        json.beginArray()
        for member in members {
            json.beginObject()
            json.field("id", member.id.description)
            json.field("name", member.name)
            json.field("peer_url", member.url)
            if member.isDisposable { json.field("disposable", true) }
            json.endObject()
        }
        json.endArray()
        json.endObject()
        return json.take()
    }

    /// Parses a response body; nil if the body is not a valid `ClusterView`.
    init?(decoding body: [UInt8]) {
        func number(_ value: JSONValue?, radix: Int = 10) -> UInt64? {
            value?.string.flatMap { UInt64($0, radix: radix) }
        }
        guard let json = try? JSONValue(parsing: body), let node = json["node"]?.string,
            let cluster = number(json["cluster"], radix: 16), let clusterName = json["cluster_name"]?.string,
            case .bool(let isCurrent)? = json["current"], let applied = number(json["applied_index"]),
            let index = number(json["checkpoint_index"]), let term = number(json["checkpoint_term"]),
            let members = json["members"]?.elements
        else { return nil }
        self.init(
            node: node, cluster: ClusterID(cluster), clusterName: clusterName, isCurrent: isCurrent)
        appliedIndex = LogIndex(applied)
        checkpointIndex = LogIndex(index)
        checkpointTerm = Term(term)
        isServing = json["serving"] == .bool(true)
        leaderURL = json["leader_url"]?.string
        for member in members {
            guard let id = number(member["id"]), let name = member["name"]?.string,
                let url = member["peer_url"]?.string
            else { return nil }
            self.members.append(
                Member(
                    id: NodeID(id), name: name, url: url, isDisposable: member["disposable"] == .bool(true)))
        }
    }
}
