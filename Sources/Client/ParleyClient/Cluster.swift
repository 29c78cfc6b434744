public import JSON
public import Primitives

/// The cluster's current leader.
public struct Leader: Sendable {
    /// The node's name.
    public var name: String
    /// The node's URL.
    public var url: String
    /// The leader's term.
    public var term: Term
    /// The raw response body.
    public var body: [UInt8]
}

/// The status of one node.
public struct NodeStatus: Sendable {
    /// The node's name; empty if it is unknown.
    public var name: String
    /// The endpoint that was queried.
    public var endpoint: Endpoint
    /// The node's report; nil if the request failed, or if the node is foreign and still in service.
    public var report: NodeReport?
    /// The reason why the request failed.
    public var failure: String?
    /// Whether the node at the endpoint belongs to another cluster, bootstrap or restore than most others.
    public var isForeign = false
    /// Whether the node is ready, but rejects the credentials, such as the recovery token of another node.
    package var isReadyWithoutAccess: Bool = false
}

/// The values by which the nodes of one cluster recognize each other.
private struct ClusterIdentity {
    var name, id, history: String?

    /// A missing value matches any other, because empty nodes report no history.
    func matches(_ other: ClusterIdentity) -> Bool {
        (id == nil || other.id == nil || id == other.id)
            && (history == nil || other.history == nil || history == other.history)
    }
}

/// A node's view of itself and of the cluster.
public struct NodeReport: Sendable {
    /// The node's current term.
    public var term: UInt64?
    /// The name of the leader, which may be this node.
    public var leader: String?
    /// The revision of the node's store.
    public var revision: UInt64?
    /// The node's commit index.
    public var commitIndex: UInt64?
    /// `ok`, `degraded` or `no_quorum`.
    public var health: String?
    /// Why the node has no quorum, including the members that it cannot reach; nil if it has one.
    public var quorumFailure: String?
    /// Why the node is out of service, and how to repair it; nil if it is in service.
    public var outOfServiceReason: String?
    /// The response time.
    public var elapsed: Instant.TimeAmount
}

extension ClusterClient {
    /// Returns the leader. Throws ``ClientError/unavailable(_:_:)`` if no node knows one.
    public mutating func leader() throws(ClientError) -> Leader {
        let response = try sendChecked(ParleyRequest("GET", "/leader"))
        let json = try response.json()
        guard let name = json.text("name") else {
            throw .malformed("the leader's name is missing", response.endpoint)
        }
        return Leader(
            name: name, url: json.text("url") ?? "", term: Term(json.number("term") ?? 0), body: response.body
        )
    }

    /// Returns one node's member list, and the raw response body.
    public mutating func members(
        consistency: Consistency = .linearizable
    ) throws(ClientError) -> (items: [JSONValue], body: [UInt8]) {
        var request = ParleyRequest("GET", "/members")
        if consistency != .linearizable { request.query.append(("consistency", consistency.rawValue)) }
        let response = try sendChecked(request)
        guard let items = try response.json().items("items") else {
            throw .malformed("the \"items\" field is missing", response.endpoint)
        }
        return (items, response.body)
    }

    /// Returns the member list from the leader, the only node that knows the replication progress; nil if the
    /// leader does not respond.
    public mutating func membersFromLeader(among members: [JSONValue]) -> [JSONValue]? {
        let leader: [Endpoint] =
            members.first { $0.text("state") == "leader" }.map { addresses(of: $0) } ?? []
        let request = ParleyRequest("GET", "/members", query: [("consistency", "stale")])
        // Try the configured endpoints too, because the leader's URL may be reachable only by its peers.
        for endpoint in leader + endpoints {
            guard case .answered(let response) = send(request, to: endpoint, within: .seconds(1)),
                response.status == 200, let items = try? response.json().items("items"),
                items.contains(where: { $0.number("match_index") != nil })
            else { continue }
            return items
        }
        return nil
    }

    /// Transfers leadership to `name`, or to the most up-to-date member, and waits for the transfer to
    /// complete.
    public mutating func transferLeadership(to name: String?) throws(ClientError) -> (
        from: String, to: String, term: UInt64, body: [UInt8]
    ) {
        let response = try sendChecked(
            ParleyRequest("POST", "/leader/transfer", query: name.map { [("to", $0)] } ?? [], body: []))
        let json = try response.json()
        return (json.text("from") ?? "", json.text("to") ?? "", json.number("term") ?? 0, response.body)
    }

    /// Queries each endpoint and each member in turn for its own status. Throws only if no node reports it:
    /// ``ClientError/refused(_:)`` if the credentials or a sharded namespace are the cause.
    public mutating func status() throws(ClientError) -> [NodeStatus] {
        var nodes: [NodeStatus] = []
        var fallbacks: [Int: Endpoint] = [:]
        var denial: ClientError?
        do throws(ClientError) {
            for member in try members(consistency: .stale).items {
                let addresses: [Endpoint] = addresses(of: member)
                guard let endpoint = addresses.first else { continue }
                fallbacks[nodes.count] = addresses.dropFirst().first
                nodes.append(NodeStatus(name: member.text("name") ?? "", endpoint: endpoint))
            }
        } catch {
            // Without the member list, query only the endpoints.
            if case .refused(let problem) = error,
                [401, 403].contains(problem.status) || problem.code == "cross_shard"
            {
                denial = error
            }
        }
        let unlisted = endpoints.filter { endpoint in !nodes.contains { $0.endpoint == endpoint } }
        nodes += unlisted.map { NodeStatus(name: "", endpoint: $0) }
        let listed = nodes
        let identities = nodes.indices.map { report(into: &nodes[$0], fallback: fallbacks[$0]) }
        let own = prevailing(identities.compactMap { $0 })
        for index in nodes.indices {
            guard let own, let identity = identities[index], !identity.matches(own) else { continue }
            // A node that is out of service serves no data, and its own report explains the repair.
            guard nodes[index].report?.outOfServiceReason == nil else {
                nodes[index].isForeign = true
                continue
            }
            let origin = identity.id == own.id ? "bootstrap or restore" : "cluster"
            let node = "node \(nodes[index].name), cluster name \(identity.name ?? "unknown")"
            nodes[index] = listed[index]
            nodes[index].isForeign = true
            nodes[index].failure =
                "a node of another \(origin) responds at \(nodes[index].endpoint.url) (\(node))"
        }
        // A member that shares its address with others, as behind a load balancer, must keep its own entry.
        for (index, member) in listed.enumerated()
        where !member.name.isEmpty && nodes[index].name != member.name && !nodes[index].isForeign {
            let responder: NodeStatus = nodes[index]
            nodes[index] = member
            nodes[index].failure = "\(responder.name) responds at \(member.endpoint.url)"
            nodes.append(responder)
        }
        nodes.removeAll { $0.name.isEmpty && !$0.isForeign && fallbacks.values.contains($0.endpoint) }
        nodes = merged(nodes)
        guard nodes.contains(where: { $0.report != nil }) else {
            if let denial { throw denial }
            throw .unavailable(
                nodes.map { "\($0.endpoint): \($0.failure ?? "")" }.joined(separator: "; "), nil)
        }
        return nodes
    }

    /// Returns the identity that most nodes report, or the first of several such. The node that returned the
    /// member list is no authority, because it may be the foreign one.
    private func prevailing(_ identities: [ClusterIdentity]) -> ClusterIdentity? {
        func count(_ identity: ClusterIdentity) -> Int {
            identities.count { $0.id == identity.id && $0.history == identity.history }
        }
        return identities.max { count($0) < count($1) }
    }

    /// Returns a member's advertised URL, and then its peer URL if that differs. A published port of a
    /// container, for example, is closed inside the containers.
    private func addresses(of member: JSONValue) -> [Endpoint] {
        guard let advertised = member.text("url") else { return [] }
        var urls: [String] = [advertised]
        // Credentials must not fall back to an unencrypted connection.
        if let peer = member.text("peer_url"), peer != advertised, !isWildcard(peer),
            peer.hasPrefix("https:") || !advertised.hasPrefix("https:")
        {
            urls.append(peer)
        }
        return urls.compactMap { Endpoint($0)?.with(credentialsOf: endpoints[0]) }
    }

    /// A single node's peer URL may be its listen address, which would lead to the client's own machine.
    private func isWildcard(_ url: String) -> Bool {
        let authority: Substring = url.drop { $0 != "/" }
        return authority.hasPrefix("//0.0.0.0:") || authority.hasPrefix("//[::]:")
    }

    /// Queries a node, if necessary at its other address. If both fail, the first result is kept.
    private mutating func report(into node: inout NodeStatus, fallback: Endpoint?) -> ClusterIdentity? {
        let name: String = node.name
        let first: ClusterIdentity? = report(into: &node)
        guard let fallback, first == nil || node.name != name, !node.isReadyWithoutAccess else {
            return first
        }
        var other: NodeStatus = NodeStatus(name: name, endpoint: fallback)
        let identity: ClusterIdentity? = report(into: &other)
        guard identity != nil || other.isReadyWithoutAccess, other.name == name else { return first }
        node = other
        return identity
    }

    /// Queries a node, and returns the identity of its cluster if it responds.
    private mutating func report(into node: inout NodeStatus) -> ClusterIdentity? {
        let start = ContinuousClock.now
        let request = ParleyRequest("GET", "/cluster", query: [("consistency", "stale")])
        let attempt = sendWithRetries(request, to: node.endpoint)
        let elapsed = (ContinuousClock.now - start).span
        switch attempt {
        case .failed(let reason, _):
            node.failure = reason
            return nil
        case .answered(let response):
            let json: JSONValue
            do throws(ClientError) {
                json = try response.json()
            } catch {
                node.failure = "\(error)"
                return nil
            }
            guard response.status == 200 else {
                node.failure = Problem(response).description
                if response.status == 401,
                    case .answered(let probe) = sendWithRetries(
                        ParleyRequest("GET", "/readyz"), to: node.endpoint)
                {
                    node.isReadyWithoutAccess = probe.status == 200
                }
                return nil
            }
            if let name = response.header("parley-node") { node.name = name }
            node.report = NodeReport(
                term: json.number("term"), leader: json.text("leader"), revision: json.number("revision"),
                commitIndex: json.number("commit_index"), health: json.text("health"),
                quorumFailure: json.text("quorum_failure"), outOfServiceReason: json.text("out_of_service"),
                elapsed: elapsed)
            return ClusterIdentity(
                name: json.text("name"), id: json.text("id"), history: json.text("history"))
        }
    }

    /// Removes duplicate entries for the same node. A configured endpoint may be another address of a listed
    /// member.
    private func merged(_ nodes: [NodeStatus]) -> [NodeStatus] {
        var seen: [NodeStatus] = []
        for node in nodes {
            if !node.name.isEmpty, node.report != nil,
                let index = seen.firstIndex(where: { $0.name == node.name })
            {
                if seen[index].report == nil { seen[index] = node }
            } else {
                seen.append(node)
            }
        }
        return seen
    }
}
