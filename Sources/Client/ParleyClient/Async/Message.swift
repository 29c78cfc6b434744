extension AsyncParley {
    /// A message that was received from a queue.
    public struct Message: Sendable {
        /// The queue's name and the message's ID.
        public let queue, id: String
        /// The content.
        public let body: Value
        /// The number of deliveries, including this one.
        public let attempt: Int
        /// The W3C `traceparent` with which the message was sent.
        public let traceparent: String?
        let receipt: String

        fileprivate func request(_ action: String, _ query: [(name: String, value: String?)] = [])
            -> ParleyRequest
        {
            ParleyRequest(
                "POST", ParleyRequest.path("/queues", queue, action), query: [("receipt", receipt)] + query)
        }
    }

    /// Adds a message to a queue, and returns its ID. A second message with the same `dedupe` is not added.
    @discardableResult
    public func send(
        _ body: Value, to queue: String, priority: Int? = nil, delay: Duration? = nil, dedupe: String? = nil
    ) async throws -> String {
        var request = ParleyRequest("POST", ParleyRequest.path("/queues", queue), body: body.bytes)
        request.add("priority", priority?.description)
        request.add("delay", delay?.parameter)
        request.add("dedupe", dedupe)
        return try await write(request).text("id")
    }

    /// Receives a message; nil if none arrives within `wait`. It is delivered again unless it is acknowledged
    /// within `visibility`, which defaults to the queue's setting.
    public func receive(from queue: String, wait: Duration = .zero, visibility: Duration? = nil) async throws
        -> Message?
    {
        var request = ParleyRequest(
            "POST", ParleyRequest.path("/queues", queue, "/receive"),
            headers: [("Accept", "application/json")])
        request.add("visibility", visibility?.parameter)
        let response: ParleyResponse
        do {
            response = try await sender.poll(fenced(request), for: wait) { $0.status != 204 }
        } catch ClientError.refused(let problem) where problem.code == "queue_not_found" {
            // The first message creates the queue.
            return nil
        } catch ClientError.refused(let problem) where problem.code == "grant_ended" {
            // The response was lost, and its message is back in the queue.
            return nil
        }
        guard response.status != 204, let item = try response.object().objects("items").first else {
            return nil
        }
        return try Message(
            queue: queue, id: item.text("id"), body: Value(bytes: item.bytes("body")),
            attempt: item.count("attempt"), traceparent: item.json.text("traceparent"),
            receipt: item.text("receipt"))
    }

    /// Removes a received message from its queue.
    public func acknowledge(_ message: Message) async throws { try await write(message.request("/ack")) }

    /// Returns a received message to its queue, to be delivered again after `delay`.
    public func requeue(_ message: Message, delay: Duration = .zero) async throws {
        try await write(message.request("/nack", [("delay", delay.parameter)]))
    }

    /// Hides a received message from other consumers for this long from now.
    public func extend(_ message: Message, visibility: Duration) async throws {
        try await write(message.request("/extend", [("visibility", visibility.parameter)]))
    }
}
