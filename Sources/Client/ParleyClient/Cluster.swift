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
    /// The node's report; nil if the request failed.
    public var report: NodeReport?
    /// The reason why the request failed.
    public var failure: String?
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
    /// The response time.
    public var elapsed: Instant.Span
}

extension ClusterClient {
    /// Returns the leader. Throws ``ClientError/unavailable(_:_:)`` if no node knows one.
    public mutating func leader() throws(ClientError) -> Leader {
        let answer = try succeed(Call("GET", "/leader"))
        let json = try answer.json()
        guard let name = json.text("name") else {
            throw .malformed("the leader's name is missing", answer.endpoint)
        }
        return Leader(
            name: name, url: json.text("url") ?? "", term: Term(json.number("term") ?? 0), body: answer.body)
    }

    /// Returns one node's member list, and the raw response body.
    public mutating func members(
        consistency: Consistency = .linearizable
    ) throws(ClientError) -> (items: [JSONValue], body: [UInt8]) {
        var call = Call("GET", "/members")
        if consistency != .linearizable { call.query.append(("consistency", consistency.rawValue)) }
        let answer = try succeed(call)
        guard let items = try answer.json().items("items") else {
            throw .malformed("the items are missing", answer.endpoint)
        }
        return (items, answer.body)
    }

    /// Returns the leader's member list, which alone includes replication progress; nil if the leader does
    /// not respond.
    public mutating func leadersMembers(among members: [JSONValue]) -> [JSONValue]? {
        let leader = members.first { $0.text("state") == "leader" }?.text("url").flatMap {
            Endpoint($0)?.with(credentialsOf: endpoints[0])
        }
        let call = Call("GET", "/members", query: [("consistency", "stale")])
        // The leader's URL may be reachable only by its peers.
        for endpoint in (leader.map { [$0] } ?? []) + endpoints {
            guard case .answered(let answer) = ask(call, at: endpoint, within: .seconds(1)),
                answer.status == 200, let items = try? answer.json().items("items"),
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
        let answer = try succeed(
            Call("POST", "/leader/transfer", query: name.map { [("to", $0)] } ?? [], body: []))
        let json = try answer.json()
        return (json.text("from") ?? "", json.text("to") ?? "", json.number("term") ?? 0, answer.body)
    }

    /// Queries each endpoint and each member in turn for its own status. Throws only if no node responds.
    public mutating func status() throws(ClientError) -> [NodeStatus] {
        var nodes: [NodeStatus] = []
        // If the member list is unavailable, query only the endpoints.
        if let members = try? members(consistency: .stale) {
            for member in members.items {
                guard let url = member.text("url"),
                    let endpoint = Endpoint(url)?.with(credentialsOf: endpoints[0])
                else { continue }
                nodes.append(NodeStatus(name: member.text("name") ?? "", endpoint: endpoint))
            }
        }
        let strangers = endpoints.filter { endpoint in !nodes.contains { $0.endpoint == endpoint } }
        nodes += strangers.map { NodeStatus(name: "", endpoint: $0) }
        for place in nodes.indices { report(into: &nodes[place]) }
        nodes = merged(nodes)
        guard nodes.contains(where: { $0.report != nil }) else {
            throw .unavailable(
                nodes.map { "\($0.endpoint): \($0.failure ?? "")" }.joined(separator: "; "), nil)
        }
        return nodes
    }

    private mutating func report(into node: inout NodeStatus) {
        let start = ContinuousClock.now
        let call = Call("GET", "/cluster", query: [("consistency", "stale")])
        let attempt = askWithRetries(call, at: node.endpoint)
        let elapsed = (ContinuousClock.now - start).span
        switch attempt {
        case .failed(let reason, _): node.failure = reason
        case .answered(let answer):
            let json: JSONValue
            do throws(ClientError) {
                json = try answer.json()
            } catch {
                node.failure = "\(error)"
                return
            }
            guard answer.status == 200 else {
                node.failure = Problem(answer).description
                return
            }
            if let name = answer.field("parley-node") { node.name = name }
            node.report = NodeReport(
                term: json.number("term"), leader: json.text("leader"), revision: json.number("revision"),
                commitIndex: json.number("commit_index"), health: json.text("health"),
                quorumFailure: json.text("quorum_failure"), elapsed: elapsed)
        }
    }

    /// Returns one entry per node: an endpoint may be another address of a listed member.
    private func merged(_ nodes: [NodeStatus]) -> [NodeStatus] {
        var seen: [NodeStatus] = []
        for node in nodes {
            if !node.name.isEmpty, node.report != nil,
                let place = seen.firstIndex(where: { $0.name == node.name })
            {
                if seen[place].report == nil { seen[place] = node }
            } else {
                seen.append(node)
            }
        }
        return seen
    }
}
