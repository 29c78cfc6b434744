import API
import HTTP
import JSON
import Primitives
import Testing

@Suite struct `Trace context propagation` {
    static let parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

    private func read(_ fields: [(name: String, value: String)]) -> TraceContext? {
        api.trace(of: HTTP.Request(method: .get, target: "/kv/a", fields: fields))
    }

    @Test func `trace header names are case-insensitive`() throws {
        let trace = try #require(read([("TraceParent", Self.parent), ("TRACESTATE", "congo=1")]))
        #expect(trace.traceparent == Self.parent)
        #expect(trace.state == "congo=1")
    }

    @Test func `a missing, malformed or repeated traceparent yields no trace`() {
        #expect(read([]) == nil)
        #expect(read([("tracestate", "congo=1")]) == nil)
        #expect(read([("traceparent", "malformed"), ("tracestate", "congo=1")]) == nil)
        #expect(read([("traceparent", "")]) == nil)
        #expect(read([("traceparent", Self.parent), ("traceparent", Self.parent)]) == nil)
    }

    @Test func `tracestate headers are joined, and dropped if too long or not ASCII`() {
        func state(_ values: [String]) -> String? {
            read([("traceparent", Self.parent)] + values.map { ("tracestate", $0) })?.state
        }
        #expect(state([]) == "")
        #expect(state(["a=1", "b=2"]) == "a=1,b=2")
        #expect(state([String(repeating: "a", count: 512)])?.utf8.count == 512)
        #expect(state([String(repeating: "a", count: 513)]) == "")
        #expect(state([String(repeating: "a", count: 256), String(repeating: "a", count: 256)]) == "")
        #expect(state(["a=ü"]) == "")
    }

    @Test func `the response carries a traceparent header`() throws {
        let trace = try #require(read([("traceparent", Self.parent)]))
        var response = HTTP.Response(status: 200)
        api.add(trace.child(7), to: &response)
        #expect(
            response.fieldText("traceparent") == "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000007-01")
    }

    @Test func `inbox messages include their trace context`() throws {
        var both = [InboxItem](repeating: InboxItem(id: .none, time: WallTime(milliseconds: 0)), count: 2)
        both[0].trace = read([("traceparent", Self.parent), ("tracestate", "a=1")])
        let items = api.render(inbox: both, depth: 2, traits: RequestTraits(), context: Fixture().context)
            .json
        #expect(items["items"]?[0]?["traceparent"]?.string == Self.parent)
        #expect(items["items"]?[0]?["tracestate"]?.string == "a=1")
        #expect(items["items"]?[1]?["traceparent"] == nil && items["items"]?[1]?["tracestate"] == nil)
    }

    @Test func `CORS lets allowed origins send and read trace headers`() throws {
        var settings = settings
        settings.corsOrigins = ["http://ops.example"]
        let fields = ["Origin": "http://ops.example", "Access-Control-Request-Method": "PUT"]
        guard
            case .response(let response) = HTTPAPI(settings: settings).plan(
                for: request(.options, "/kv/a", fields))
        else { throw Unexpected(plan(.options, "/kv/a", fields)) }
        #expect(
            response.fieldText("Access-Control-Allow-Headers")?.contains("traceparent,tracestate") == true)
        #expect(response.fieldText("Access-Control-Expose-Headers")?.contains("traceparent") == true)
    }
}
