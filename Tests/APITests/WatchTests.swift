import API
import HTTP
import JSON
import Primitives
import Store
import Testing
import Watches

/// Returns the watch that a request is parsed into.
private func watch(
    _ method: HTTP.Method, _ target: String, _ fields: [String: String] = [:], body: String? = nil
) throws -> WatchRequest {
    guard case .read(let plan) = plan(method, target, fields, body: body),
        case .watch(let query) = plan.target
    else { throw Unexpected(plan(method, target, fields, body: body)) }
    return query.request
}

private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

@Suite struct `Watch requests` {
    @Test func `query parameters select the watched range and event filters`() throws {
        let one = try watch(.get, "/watch?key=a%2Fb&prev&only=delete&keys")
        #expect(
            one.filter.format == .lines && one.start == .now && one.maxRevisions == nil && one.wait == nil)
        #expect(one.filter.parts.count == 1 && one.filter.parts[0].range == .only(bytes("a/b")))
        #expect(one.filter.parts[0].only == .delete)
        #expect(one.filter.parts[0].isKeysOnly && one.filter.parts[0].withPrevious)
        #expect(one.filter.parts[0].id == nil)
        #expect(try watch(.get, "/watch?prefix=").filter.parts[0].range == .all)
        #expect(try watch(.get, "/watch?prefix=a/").filter.parts[0].range == .prefix(bytes("a/")))
        #expect(
            try watch(.get, "/watch?start=a&end=c").filter.parts[0].range
                == KeyRange(start: bytes("a"), end: bytes("c")))
    }

    @Test func `query parameters set where a watch starts and when it ends`() throws {
        #expect(try watch(.get, "/watch?from=7").start == .from(Revision(7)))
        #expect(try watch(.get, "/watch?snapshot").start == .snapshot)
        let bounded = try watch(.get, "/watch?max=3&wait=30s&bookmarks=2s")
        #expect(
            bounded.maxRevisions == 3 && bounded.wait == .seconds(30)
                && bounded.bookmarkInterval == .seconds(2))
        #expect(try watch(.get, "/watch", ["Prefer": "wait=5"]).wait == .seconds(5))
    }

    @Test func `Last-Event-ID resumes a watch and overrides the start in the URL`() throws {
        for target in ["/watch", "/watch?from=3", "/watch?snapshot"] {
            #expect(try watch(.get, target, ["Last-Event-ID": "43"]).start == .from(Revision(44)))
        }
        #expect(try watch(.get, "/watch", ["Last-Event-ID": "0"]).start == .from(Revision(1)))
    }

    @Test(arguments: ["p44-9f", "044"])
    func `a position overrides the start in the URL`(position: String) throws {
        #expect(try watch(.get, "/watch?snapshot&from=\(position)").start == .from(Revision(44)))
        #expect(try watch(.get, "/watch?from=3", ["Last-Event-ID": position]).start == .from(Revision(44)))
    }

    @Test func `Accept selects server-sent events or NDJSON`() throws {
        #expect(try watch(.get, "/watch", ["Accept": "text/event-stream"]).filter.format == .events)
        #expect(try watch(.get, "/watch", ["Accept": "*/*"]).filter.format == .lines)
    }

    @Test func `a POST body can name several ranges to watch`() throws {
        let request = try watch(
            .post, "/watch?prev",
            body:
                #"{"watches":[{"id":"x","prefix":"a/"},{"key_b64":"/w==","prev":false},{"start":"b","only":"put"}]}"#
        )
        let parts = request.filter.parts
        #expect(parts.map(\.id) == ["x", "1", "2"])
        #expect(
            parts.map(\.range) == [
                .prefix(bytes("a/")), .only([255]), KeyRange(start: bytes("b"), end: nil),
            ])
        #expect(parts.map(\.withPrevious) == [true, false, true])
        #expect(parts.map(\.only) == [nil, nil, .put])
    }

    @Test(arguments: [
        ("/watch?from=0", "bad_request"), ("/watch?from=x", "bad_request"),
        ("/watch?from=1&snapshot", "bad_request"), ("/watch?key=a&prefix=b", "bad_request"),
        ("/watch?key=", "bad_request"), ("/watch?start=b&end=a", "bad_request"),
        ("/watch?only=both", "bad_request"), ("/watch?max=0", "bad_request"),
        ("/watch?wait=soon", "bad_duration"), ("/watch?bookmarks=1ms", "bad_duration"),
        ("/watch?rev=3", "unknown_parameter"), ("/watch?prefx=a", "unknown_parameter"),
    ])
    func `invalid watch parameters are rejected with the matching error code`(
        _ target: String, _ code: String
    ) {
        #expect(immediate(.get, target)?.code == code)
    }

    @Test(arguments: ["", "x", "-1", "1.5", "18446744073709551615", "99999999999999999999"])
    func `a malformed Last-Event-ID is rejected`(_ id: String) {
        #expect(immediate(.get, "/watch", ["Last-Event-ID": id])?.code == "bad_request")
    }

    @Test(arguments: [
        (#"{}"#, "invalid"), (#"{"watches":[]}"#, "invalid"), (#"{"watches":[{}]}"#, "invalid"),
        (#"{"watches":[{"key":"a","prefix":"b"}]}"#, "invalid"), (#"{"watches":[{"key":""}]}"#, "bad_key"),
        (#"{"watches":[{"key":"a","id":"x"},{"key":"b","id":"x"}]}"#, "invalid"),
        (#"{"watches":[{"prefix":"a","only":"both"}]}"#, "invalid"),
        (#"{"watches":[{"prefx":"a"}]}"#, "unknown_parameter"), (#"{"watch":[]}"#, "unknown_parameter"),
        (#"{"watches":[{"key":1}]}"#, "bad_json"), (#"{"watches":["#, "bad_json"),
    ])
    func `an invalid watch body is rejected`(_ body: String, _ code: String) {
        #expect(immediate(.post, "/watch", body: body)?.code == code)
    }

    @Test func `a watch is limited to 128 ranges`() {
        func body(_ count: Int) -> String {
            "{\"watches\":[" + (0..<count).map { "{\"key\":\"\($0)\"}" }.joined(separator: ",") + "]}"
        }
        #expect(immediate(.post, "/watch", body: body(128)) == nil)
        #expect(immediate(.post, "/watch", body: body(129))?.code == "invalid")
    }
}

@Suite struct `Watch responses` {
    @Test func `a watch sends its headers immediately, with the revision it starts after`() throws {
        var fixture = Fixture()
        fixture.put("a", "1")
        let head = try #require(try fixture.get("/watch?prefix="))
        #expect(head.status == 200 && head.body.isEmpty)
        #expect(head.fieldText("Content-Type") == "application/x-ndjson")
        #expect(head.fieldText("X-Accel-Buffering") == "no")
        #expect(head.fieldText("Parley-Revision") == "2")
        let events = try #require(try fixture.get("/watch?prefix=", ["Accept": "text/event-stream"]))
        #expect(events.fieldText("Content-Type") == "text/event-stream")
        #expect(events.text == "retry: 1000\n\n")
    }

    @Test func `HEAD on a watch completes with no body`() throws {
        let fixture = Fixture()
        let head = try #require(try fixture.head("/watch?prefix="))
        #expect(head.status == 200 && head.body.isEmpty)
    }

    @Test func `a watch from a compacted revision returns 410 with the first available revision`() throws {
        var fixture = Fixture()
        for number in 1...5 { fixture.put("a", "\(number)") }
        fixture.apply(.compact(Revision(4)))
        let gone = try #require(try fixture.get("/watch?from=4"))
        #expect(gone.status == 410 && gone.code == "compacted")
        #expect(gone.json["compact_revision"]?.unsigned == 4)
        #expect(gone.json["current_revision"]?.unsigned == 6)
        #expect(gone.json["first_revision"]?.unsigned == 5)
        #expect(try fixture.get("/watch?from=5")?.status == 200)
        #expect(try fixture.get("/watch", ["Last-Event-ID": "3"])?.status == 410)
        #expect(try fixture.get("/watch", ["Last-Event-ID": "4"])?.status == 200)
    }

    @Test(arguments: ["/watch", "/locks/a/watch", "/watch/services/a"], ["p2-9f", "p1.1"])
    func `a position that the store has not issued returns 410`(path: String, position: String) throws {
        for accept in ["application/x-ndjson", "text/event-stream"] {
            #expect(try Fixture().get("\(path)?from=\(position)", ["Accept": accept])?.status == 410)
        }
    }

    @Test func `a mid-stream error is encoded in the stream's format`() throws {
        let fixture = Fixture()
        let line = api.compactedLine(Revision(4), Revision(9), .lines, context: fixture.context)
        let problem = try JSONValue(parsing: line)["error"]
        #expect(problem?["code"]?.string == "compacted" && problem?["status"]?.unsigned == 410)
        #expect(problem?["compact_revision"]?.unsigned == 4)
        let event = api.slowConsumerLine(.events, context: fixture.context)
        let text = String(decoding: event, as: UTF8.self)
        #expect(text.hasPrefix("event: error\ndata: {\"error\":{") && text.hasSuffix("}}\n\n"))
        #expect(text.contains("\"code\":\"slow_consumer\""))
    }
}
