// Helpers shared by all streaming responses.

package import HTTP
import JSON
import Primitives
import Store
package import Watches

extension HTTPAPI {
    /// Parses the `max` and `wait` parameters: the item count and the time after which a stream ends. Nil
    /// means no limit.
    func streamEnd(_ parameters: Parameters) throws(Problem) -> (most: Int?, wait: Instant.TimeAmount?) {
        let maximum = settings.limits.maximumStream
        return (
            try parameters.number(.max, in: 1...1_000_000_000).map { Int($0) },
            try parameters.duration(.wait, maximum: maximum)
                ?? parameters.preferredWait.map { min($0, maximum) }
        )
    }

    /// Parses the position from which a stream resumes. `Last-Event-ID` overrides `from`, because a
    /// reconnecting browser repeats the original URL. Returns nil if that header holds another kind of ID.
    func position(_ request: RequestContext) throws(Problem) -> StreamPosition? {
        if let id = request.http.fieldText("last-event-id") { return StreamPosition(id) }
        guard let text = try request.parameters.text(.from) else { return nil }
        guard let position = StreamPosition(text) else {
            throw request.parameters.invalid(.from, Array(text.utf8), "must be a 'position' from this stream")
        }
        return position
    }

    /// The error for a position that another store or log has issued. Its remedy is that of a compaction.
    package static var foreignPosition: Problem {
        Problem(
            .compacted,
            """
            the position is from another history: the cluster or namespace was recreated or restored, or \
            the stream is that of another node or process; start again without from
            """)
    }

    /// Returns the response to a position that this store has not issued; nil for any other.
    func rejection(
        of position: StreamPosition?, in keyspace: Keyspace, traits: RequestTraits, context: ResponseContext
    ) -> ReadResult? {
        guard let position else { return nil }
        let isAhead: Bool =
            position.numbers[0] > keyspace.revision.next.rawValue && context.consistency == .linearizable
        guard isAhead || !position.belongs(to: keyspace.positionHistory) else { return nil }
        return .response(problem(Self.foreignPosition, traits: traits, context: context))
    }

    /// Whether the client prefers server-sent events.
    package func prefersEventStream(_ request: HTTP.Request) -> Bool {
        guard let accept = request.field("accept"), accept.count > 3 else { return false }
        return AcceptedTypes(of: request).prefers("text/event-stream", over: "application/x-ndjson")
    }

    /// Returns the response head of a stream, which is the whole response to a HEAD request.
    func streamHead(
        _ format: WatchFormat, revision: Revision, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        let isEvents = format == .events
        var head = HTTP.Response(
            status: 200, contentType: isEvents ? "text/event-stream" : "application/x-ndjson",
            body: isEvents ? Array("retry: 1000\n\n".utf8) : [])
        head.addField("X-Content-Type-Options", "nosniff" as StaticString)
        head.addField("Cache-Control", "no-store" as StaticString)
        head.addField("X-Accel-Buffering", "no" as StaticString)
        addStandardHeaders(to: &head, revision: revision, traits: traits, context: context)
        if traits.flags.contains(.isHead) { head.body = [] }
        return head
    }

    /// Renders a temporary error as a short event stream. A browser's `EventSource` never retries after an
    /// error status, but does reconnect after a stream ends. Returns nil for errors that a retry would not
    /// fix.
    func errorEventStream(_ problem: Problem, _ context: ResponseContext?) -> HTTP.Response? {
        let status = problem.code.entry.status
        guard status >= 500 || status == 429 else { return nil }
        let pause = "retry: \(max(1, problem.retryAfter ?? 1) * 1000)\n"
        var response = HTTP.Response(
            status: 200, contentType: "text/event-stream",
            body: Array(pause.utf8) + line(problem, .events, context: context))
        response.addField("X-Content-Type-Options", "nosniff" as StaticString)
        response.addField("Cache-Control", "no-store" as StaticString)
        response.closes = problem.closesConnection
        return response
    }

    /// Renders the error item that ends a stream.
    package func lastLine(_ problem: Problem, _ format: WatchFormat, context: ResponseContext?) -> [UInt8] {
        line(problem, format, context: context)
    }

    /// Renders the last item of a stream of records whose node shuts down.
    package func byeLine(_ format: WatchFormat) -> [UInt8] {
        watchLine("bye", format) { $0.field("bye", "shutting_down") }
    }

    func line(_ problem: Problem, _ format: WatchFormat, context: ResponseContext?) -> [UInt8] {
        watchLine("error", format) { json in
            json.name("error")
            write(problem, context: context, to: &json)
        }
    }
}
