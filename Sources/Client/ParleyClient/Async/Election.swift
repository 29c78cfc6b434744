import JSON

extension AsyncParley {
    /// The leader of an election.
    public struct Leader: Sendable, Equatable {
        /// The candidate's name.
        public let candidate: String
        /// The value that it published, such as its address.
        public let value: String?
        /// Its fencing token.
        public let token: UInt64

        init(_ fields: Fields) throws {
            candidate = fields.json.text("candidate") ?? ""
            value = fields.json.text("value")
            token = try fields.number("token")
        }
    }

    /// Campaigns in an election, runs `body` as its leader, and then resigns. If leadership is lost, this
    /// cancels `body` and throws ``LostError``.
    ///
    /// The call is rejected with `election_lost` after `wait`; nil waits until the task is cancelled.
    @discardableResult
    public func withLeadership<Output: Sendable>(
        of election: String, as candidate: String, value: String? = nil, ttl: Duration = .seconds(15),
        wait: Duration? = nil,
        _ body: @escaping @Sendable (Lock) async throws -> Output
    ) async throws -> Output {
        var request = ParleyRequest("POST", ParleyRequest.path("/elections", election, "/campaign"))
        request.add("candidate", candidate)
        request.add("value", value)
        return try await LockHolder(client: self, kind: .election, name: election, request: request, ttl: ttl)
            .run(wait: wait, body)
    }

    /// Returns the leader of an election; nil if it has none.
    public func leader(of election: String) async throws -> Leader? {
        let request = ParleyRequest("GET", ParleyRequest.path("/elections", election))
        return try await read(request, absent: "no_leader_elected")?.object("leader").map(Leader.init)
    }

    /// Streams the current leader and each later one; nil while there is none. Brief states may be skipped.
    public func watchLeader(of election: String) -> Results<Leader?> {
        let request = ParleyRequest("GET", ParleyRequest.path("/elections", election, "/watch"))
        return states(request, with: "name") { try $0.object("leader").map(Leader.init) }
    }
}
