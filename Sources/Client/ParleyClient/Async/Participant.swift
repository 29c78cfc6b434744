import JSON
import Primitives

extension AsyncParley {
    /// A name with an inbox and a state.
    public struct Participant: Sendable {
        /// The name to which messages are sent.
        public let name: String
        fileprivate let client: AsyncParley
        /// The request that renews the lease; nil unless this process keeps the participant registered.
        fileprivate var registration: ParleyRequest?
    }

    /// The result of a step.
    public struct StepResult: Sendable {
        /// The IDs of the sent messages, in order.
        public let sent: [String]
        /// The revision, and the results of the operations.
        public let transaction: TransactionResult
    }

    /// Registers a participant, and renews its lease while `body` runs. It expires `ttl` later, but keeps its
    /// inbox and state. Failures do not cancel `body`; they are reported to
    /// ``Configuration/onConnectionEvent``.
    @discardableResult
    public func withParticipant<Output: Sendable>(
        _ name: String, ttl: Duration = .seconds(15), _ body: @Sendable (Participant) async throws -> Output
    ) async throws -> Output {
        var request: ParleyRequest = ParleyRequest(
            "PUT", ParleyRequest.path("/participants", name), query: [("ttl", ttl.parameter)])
        request.isIdempotent = true
        try await sender.send(request)
        let renewals: Task<Void, any Error> = Task(executorPreference: TransferThread.shared) { [request] in
            try await sendHeartbeats(ttl: ttl.span) { try await sender.renew(request, within: $0) }
        }
        // The lease is not revoked, because the process's successor may already share it.
        defer { renewals.cancel() }
        return try await body(Participant(name: name, client: self, registration: request))
    }

    /// Returns a participant or a node by its name, without registering it.
    public func participant(_ name: String) -> Participant { Participant(name: name, client: self) }

    /// Lists the names of the registered participants.
    public func participants() -> Results<String> {
        pages(ParleyRequest("GET", "/participants")) { try $0.text("participant") }
    }

    /// Deletes a participant with its inbox and state.
    public func removeParticipant(_ name: String) async throws {
        try await write(ParleyRequest("DELETE", ParleyRequest.path("/participants", name)))
    }
}

extension AsyncParley.Participant {
    /// Returns the oldest messages without acknowledging them; none if `wait` passes first.
    ///
    /// Unless `includeGaps` is set, the list ends before a gap, and a gap at its start throws
    /// ``AsyncParley/InboxGapError``.
    public func readInbox(
        wait: Duration = .zero, limit: Int = 10, channel: String? = nil, includeGaps: Bool = false
    ) async throws -> [AsyncParley.InboxMessage] {
        let response: ParleyResponse = try await whileRegistered {
            try await client.sender.poll(poll(channel, limit: limit), for: wait) {
                try !$0.object().objects("items").isEmpty
            }
        }
        return try beforeGap(messages(in: response), includeGaps: includeGaps)
    }

    /// Streams each message of the inbox once. Only an acknowledgement or a step removes it.
    ///
    /// The iteration waits while 1,000 messages are unacknowledged. If messages were lost, it throws
    /// ``AsyncParley/InboxGapError``, or with `includeGaps` yields a message whose `isGap` is true.
    public func inbox(channel: String? = nil, includeGaps: Bool = false)
        -> AsyncParley.Results<AsyncParley.InboxMessage>
    {
        AsyncParley.Results {
            // Each poll starts at the oldest message, so it repeats those that are not acknowledged yet.
            var yielded: Set<String> = []
            return {
                let page: [AsyncParley.InboxMessage] = try await messages(
                    in: whileRegistered {
                        try await client.sender.pollThroughOutage(poll(channel, limit: 1_000))
                    })
                yielded.formIntersection(page.map(\.id))
                let batch: [AsyncParley.InboxMessage] = try beforeGap(
                    page.filter { !yielded.contains($0.id) }, includeGaps: includeGaps)
                yielded.formUnion(batch.map(\.id))
                // Such a poll returns at once.
                if batch.isEmpty, !page.isEmpty { try await Task.sleep(for: .milliseconds(200)) }
                return batch
            }
        }
    }

    /// Removes a message or a gap from the inbox.
    public func acknowledge(_ message: AsyncParley.InboxMessage) async throws {
        var request: ParleyRequest = .idempotentPost(ParleyRequest.path("/inbox", name, "/ack"))
        request.add("id", message.id)
        try await send(client.fenced(request))
    }

    /// Returns the state, which is JSON; nil if there is none.
    public func state() async throws -> AsyncParley.Value? {
        let response: ParleyResponse = try await send(ParleyRequest("GET", path("/state")))
        return try RawObject(response.body, from: response.endpoint).state
    }

    /// Replaces the state, which must be JSON.
    public func setState(_ state: AsyncParley.Value) async throws {
        try await send(client.fenced(ParleyRequest("PUT", path("/state"), body: state.checkedJSON())))
    }

    /// Atomically acknowledges `take`, replaces the state if one is given, sends, and applies `then`.
    ///
    /// Nothing changes if a message is no longer in the inbox (`message_not_found`) or a guard does not hold
    /// (`txn_failed`).
    @discardableResult
    public func step(
        take: [AsyncParley.InboxMessage] = [], state: AsyncParley.Value? = nil,
        send messages: [AsyncParley.OutgoingMessage] = [], if guards: [AsyncParley.Guard] = [],
        then operations: [AsyncParley.Operation] = []
    ) async throws -> AsyncParley.StepResult {
        let lists: [(String, [[UInt8]])] = [
            ("take", take.map { JSONValue.string($0.id).serialized() }), ("send", messages.map(\.json)),
            ("if", guards.map(\.json)), ("then", operations.map(\.json)),
        ]
        let state: [UInt8]? = try state?.checkedJSON()
        let request: ParleyRequest = ParleyRequest("POST", path("/step")) { json in
            for (name, elements) in lists where !elements.isEmpty {
                json.name(name)
                json.rawArray(elements)
            }
            if let state {
                json.name("state")
                json.raw(state)
            }
        }
        let fields: Fields = try await send(client.fenced(request)).object()
        return try AsyncParley.StepResult(
            sent: fields.objects("sent").map { try $0.text("id") },
            transaction: AsyncParley.TransactionResult(fields, succeeded: true))
    }

    private func path(_ suffix: String) -> String { ParleyRequest.path("/participants", name, suffix) }

    private func poll(_ channel: String?, limit: Int) -> ParleyRequest {
        var request: ParleyRequest = ParleyRequest(
            "GET", ParleyRequest.path("/inbox", name), query: [("max", "\(limit)")])
        request.add("channel", channel)
        return request
    }

    private func messages(in response: ParleyResponse) throws -> [AsyncParley.InboxMessage] {
        try response.object().objects("items").map { try AsyncParley.InboxMessage($0, recipient: name) }
    }

    private func beforeGap(_ messages: [AsyncParley.InboxMessage], includeGaps: Bool) throws
        -> [AsyncParley.InboxMessage]
    {
        guard !includeGaps else { return messages }
        if let first = messages.first, first.isGap { throw AsyncParley.InboxGapError(gap: first) }
        return Array(messages.prefix { !$0.isGap })
    }

    @discardableResult
    private func send(_ request: ParleyRequest) async throws -> ParleyResponse {
        try await whileRegistered { try await client.sender.send(request) }
    }

    /// After a pause or an outage, a call can precede the renewal that registers the participant again.
    private func whileRegistered(_ call: () async throws -> ParleyResponse) async throws -> ParleyResponse {
        do {
            return try await call()
        } catch let error as ClientError where error.rejectionCode == "participant_not_found" {
            guard let registration else { throw error }
            try await client.sender.send(registration)
            return try await call()
        }
    }
}

extension AsyncParley.Value {
    /// Text that is not one JSON value could change the other members of a request.
    fileprivate func checkedJSON() throws -> [UInt8] {
        do throws(JSONError) {
            var reader: JSONReader = try JSONReader(bytes)
            try reader.skip()
            try reader.finish()
            return bytes
        } catch {
            throw AsyncParley.UsageError("a state must be JSON: \(error)")
        }
    }
}
