import API
import Clocks
import HTTP
import JSON
import Messaging
import Primitives
import Testing
import Watches

private struct Surprise: Error {}

@Suite struct `Events` {
    private func ask(
        _ method: HTTP.Method, _ target: String, _ fields: [String: String] = [:], body: String = ""
    ) throws -> EventPlan {
        let plan = api.plan(for: request(method, target, fields, body: body))
        guard case .events(let events) = plan else { throw Unexpected(plan) }
        return events
    }

    @Test func `an event's TTL defaults to one hour`() throws {
        guard
            case .publish("deploy", Array("v42".utf8), .seconds(3_600)) =
                try ask(.post, "/events/deploy?scope=all", body: "v42").action
        else { throw Surprise() }
        guard case .publish("a/b", [], .seconds(600)) = try ask(.post, "/events/a%2Fb?ttl=10m").action
        else { throw Surprise() }
    }

    @Test func `events can be listed, or streamed as NDJSON or server-sent events`() throws {
        let all = try ask(.get, "/events").action
        guard case .list(EventQuery(topic: nil, after: nil), limit: 1_000) = all else {
            Issue.record("\(all)")
            return
        }
        let id = try #require(EventID("1-18f2a-7"))
        guard
            case .list(EventQuery(topic: "t", after: id), limit: 5) =
                try ask(.get, "/events?topic=t&after=1-18f2a-7&max=5").action
        else { throw Surprise() }
        guard
            case .follow(EventQuery(topic: "t", after: nil), .lines, maximum: nil, wait: .seconds(60)?) =
                try ask(.get, "/events?topic=t&wait=1m").action
        else { throw Surprise() }
        let resumed = try ask(
            .get, "/events?max=2", ["Accept": "text/event-stream", "Last-Event-ID": "1-18f2a-7"])
        guard case .follow(EventQuery(topic: nil, after: id), .events, maximum: 2, wait: nil) = resumed.action
        else { throw Surprise() }
    }

    @Test(arguments: [
        (HTTP.Method.post, "/events/" + String(repeating: "t", count: 129), "bad_request"),
        (.post, "/events/t?ttl=0", "bad_duration"), (.post, "/events/t?ttl=25h", "bad_duration"),
        (.post, "/events/t?ttl=soon", "bad_duration"), (.post, "/events/t?scope=n1", "not_implemented"),
        (.post, "/events/t?fanout=3", "unknown_parameter"), (.post, "/events/%ff", "bad_request"),
        (.get, "/events?after=1", "bad_request"), (.get, "/events?max=0", "bad_request"),
        (.get, "/events/nonsense", "event_not_found"), (.get, "/events/1-18f2a-07", "event_not_found"),
    ]) func `invalid event requests are rejected with the matching error code`(
        _ method: HTTP.Method, _ target: String, _ code: String
    ) {
        let response = immediate(method, target)
        #expect(response?.code == code, "\(target): \(response?.text ?? "taken")")
    }

    @Test func `a position is accepted wherever an event ID is`() throws {
        var query = EventQuery(topic: nil, after: nil)
        query.cursor = EventCursor("e1-9-7.2-a-1_ff")
        guard case .list(query, _) = try ask(.get, "/events?after=e1-9-7.2-a-1_ff").action,
            case .follow(query, .lines, _, _) = try ask(.get, "/events?from=e1-9-7.2-a-1_ff").action,
            case .follow(query, .lines, _, _) =
                try ask(.get, "/events?after=1-9-1", ["Last-Event-ID": "e1-9-7.2-a-1_ff"]).action
        else { throw Surprise() }
    }

    @Test(arguments: [(3, 4_096, true), (200, 1, true), (200, 4_096, false)])
    func `an event carries the vector clock if it fits`(nodes: Int, bytes: Int, fits: Bool) throws {
        let vector = VectorTime(Dictionary(uniqueKeysWithValues: (1...nodes).map { ("n\($0)", 1 << 50) }))
        let stamp = Stamp(lamport: 7, hybrid: HybridTime(WallTime(milliseconds: 5)), vector: vector)
        var events = EventGossip(localID: NodeID(1), process: 9, peers: [], seed: 1, at: .zero)
        var effects: [EventGossip.Effect] = []
        let payload = [UInt8](repeating: 1, count: bytes)
        let id = try events.publish(
            topic: "t", body: EventStamp.encode(stamp, before: payload), ttl: .seconds(1), at: .zero,
            into: &effects)
        let opened = try #require(events.event(id).flatMap(EventStamp.decode))
        #expect(opened.event.body == payload && opened.stamp.lamport == 7)
        #expect(opened.stamp.vector == (fits ? vector : nil))
    }

    @Test func `an event body is limited to 4 KiB`() throws {
        let body = String(repeating: "x", count: 4_096)
        _ = try ask(.post, "/events/t", body: body)
        #expect(immediate(.post, "/events/t", body: body + "x")?.code == "content_too_large")
    }

    @Test func `an event carries the logical timestamps of its publication`() throws {
        let stamp = Stamp(lamport: 7, hybrid: HybridTime(WallTime(milliseconds: 5), 3))
        var events = EventGossip(localID: NodeID(1), process: 9, peers: [], seed: 1, at: .zero)
        var effects: [EventGossip.Effect] = []
        let news: [UInt8] = [0, 255]
        let id = try events.publish(
            topic: "t", body: EventStamp.encode(stamp, before: news), ttl: .seconds(1), at: .zero,
            into: &effects)
        let opened = try #require(events.event(id).flatMap(EventStamp.decode))
        #expect(opened.event.body == news && opened.stamp == stamp)
        var short = try #require(events.event(id))
        short.body = Array(short.body.prefix(EventStamp.byteCount - 1))
        #expect(EventStamp.decode(short) == nil)
        // Out-of-range times would crash the code that formats them.
        for wall in [Int64.min, -1, 253_402_300_800_000, .max] {
            var odd = try #require(events.event(id))
            let stamp = Stamp(lamport: 1, hybrid: HybridTime(WallTime(milliseconds: wall)))
            odd.body = EventStamp.encode(stamp, before: news)
            #expect(EventStamp.decode(odd) == nil)
        }
    }
}
