import JSON

extension AsyncParley {
    /// A message of a subscription.
    public struct TopicMessage: Sendable {
        /// The names of the topic and the subscriber.
        public let topic, subscriber: String
        /// The position in the topic. Offsets rise, but are not consecutive.
        public let offset: UInt64
        /// The content; empty for a gap.
        public let body: Value
        /// When the message was published, in the format of RFC 3339; nil for a gap.
        public let time: String?
        /// Whether the publisher expects a reply.
        public let isRequest: Bool
        /// Whether this replaces the messages up to `offset`, which were removed before they were read.
        public let isGap: Bool
        /// The W3C `traceparent` with which the message was published.
        public let traceparent: String?
        /// The cursor's offset once all earlier messages are acknowledged.
        let after: UInt64
        fileprivate let generation: UInt64

        fileprivate init(
            _ item: TopicPage.Item, topic: String, subscriber: String, after: UInt64, generation: UInt64
        ) {
            (self.topic, self.subscriber) = (topic, subscriber)
            (self.after, self.generation) = (after, generation)
            (offset, body) = (item.offset, Value(bytes: item.body))
            (isRequest, isGap) = (item.isRequest, item.isGap)
            (time, traceparent) = (item.time, item.traceparent)
        }
    }

    /// The first message of a new subscriber.
    public enum SubscriptionStart: String, Sendable {
        /// The oldest message that the topic retains.
        case oldest
        /// The next message to be published.
        case next
    }

    /// Adds a message to a topic, and returns its offset.
    @discardableResult
    public func publish(_ body: Value, to topic: String) async throws -> UInt64 {
        try await write(ParleyRequest("POST", ParleyRequest.path("/topics", topic), body: body.bytes))
            .number("offset")
    }

    /// Streams each message after the subscriber's cursor once. Only acknowledgements move the cursor.
    ///
    /// The iteration creates a missing subscriber at `start`. If retention has removed unread messages, it
    /// throws ``GapError``, or with `includeGaps` yields a message whose ``TopicMessage/isGap`` is true.
    public func subscribe(
        to topic: String, as subscriber: String, start: SubscriptionStart = .oldest, includeGaps: Bool = false
    ) -> Results<TopicMessage> {
        let path: String = subscriberPath(topic, subscriber)
        return Results {
            // Reading from the cursor each time would repeat the messages that are not acknowledged yet.
            var position: [(name: String, value: String?)]?
            return {
                guard let query = position else {
                    try await write(ParleyRequest("PUT", path, query: [("start", start.rawValue)]))
                    position = []
                    return []
                }
                let poll: ParleyRequest = ParleyRequest(
                    "GET", path + "/messages", query: query + [("limit", "1000")])
                let page: TopicPage = try await TopicPage(sender.pollThroughOutage(poll))
                let generation: UInt64 = page.generation
                var after: UInt64 = page.after
                let batch: [TopicMessage] = try page.items.map { item in
                    let message: TopicMessage = TopicMessage(
                        item, topic: topic, subscriber: subscriber, after: after, generation: generation)
                    // A gap is always the first item.
                    if message.isGap, !includeGaps { throw GapError(topic: topic, offset: message.offset) }
                    after = message.offset
                    return message
                }
                position = [("after", "\(after)"), ("generation", "\(generation)")]
                return batch
            }
        }
    }

    /// Moves a subscriber's cursor past this message and all earlier ones.
    public func acknowledge(_ message: TopicMessage) async throws {
        let path: String = subscriberPath(message.topic, message.subscriber) + "/ack"
        let query: [(name: String, value: String?)] = [
            ("offset", "\(message.offset)"), ("generation", "\(message.generation)"),
        ]
        try await write(ParleyRequest("POST", path, query: query))
    }

    /// Deletes a subscriber with its cursor.
    public func unsubscribe(_ subscriber: String, from topic: String) async throws {
        try await write(ParleyRequest("DELETE", subscriberPath(topic, subscriber)))
    }

    /// Publishes a request, and returns the first reply; nil if none arrives within `wait`.
    public func request(_ body: Value, to topic: String, wait: Duration = .seconds(10)) async throws -> Value?
    {
        guard wait > .zero, wait <= .seconds(600) else {
            throw UsageError("wait must be above 0 and at most 600 seconds, not \(wait)")
        }
        let end: ContinuousClock.Instant = .now + wait
        // The idempotency key also covers `wait`, so all polls have the same length.
        let poll: Duration = min(wait, RequestSender.pollTime)
        var request: ParleyRequest = fenced(
            ParleyRequest("POST", ParleyRequest.path("/topics", topic, "/request"), body: body.bytes))
        let response: ParleyResponse = try await sender.send(request, wait: poll)
        if let reply = try response.reply() { return reply }
        request.idempotencyKey = response.idempotencyKey
        return try await withThrowingTaskGroup(of: Value?.self) { [request] group in
            defer { group.cancelAll() }
            group.addTask { try await waitForReply(to: request, poll: poll) }
            group.addTask {
                try await Task.sleep(until: end)
                return nil
            }
            return try await group.next() ?? nil
        }
    }

    /// Replies to a request without acknowledging it. Returns false if it already had a reply.
    @discardableResult
    public func reply(to message: TopicMessage, with body: Value) async throws -> Bool {
        let request: ParleyRequest = ParleyRequest(
            "POST", ParleyRequest.path("/topics", message.topic, "/reply"),
            query: [("offset", "\(message.offset)")], body: body.bytes)
        return try await write(request).json["duplicate"] == nil
    }

    /// Repeats a published request with its idempotency key, which only waits again.
    private func waitForReply(to request: ParleyRequest, poll: Duration) async throws -> Value {
        while true {
            // A node that is stopping or has too many waiters responds at once.
            try await Task.sleep(for: .milliseconds(100))
            if let reply = try await sender.pollThroughOutage(request, wait: poll).reply() { return reply }
        }
    }

    private func subscriberPath(_ topic: String, _ subscriber: String) -> String {
        ParleyRequest.path(ParleyRequest.path("/topics", topic, "/subscribers"), subscriber)
    }
}

extension ParleyResponse {
    fileprivate func reply() throws -> AsyncParley.Value? {
        status == 202 ? nil : AsyncParley.Value(bytes: try object().bytes("reply"))
    }
}
