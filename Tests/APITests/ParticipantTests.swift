import Clocks
import HTTP
import JSON
import Primitives
import Store
import Testing

@testable import API

@Suite struct `Participants` {
    private func local(_ method: HTTP.Method, _ target: String, body: String = "") throws -> LocalPlan {
        let plan = api.plan(for: request(method, target, body: body))
        guard case .local(let plan) = plan else { throw Unexpected(plan) }
        return plan
    }

    private func code(_ method: HTTP.Method, _ target: String, body: String = "") -> String? {
        guard case .response(let response) = api.plan(for: request(method, target, body: body)) else {
            return nil
        }
        return response.code
    }

    @Test func `participants can be registered, read, listed and deleted`() throws {
        var fixture = Fixture()
        let first = try fixture.answer(.put, "/participants/a?ttl=60s")
        #expect(first.status == 201 && first.fieldText("Location") == "/participants/a")
        #expect(first.json["home"]?.string == "n2" && first.json["ttl_ms"]?.integer == 60_000)
        #expect(try fixture.answer(.put, "/participants/a").status == 200)
        _ = try fixture.answer(.put, "/participants/b")
        let found = try #require(try fixture.get("/participants/a"))
        #expect(found.json["participant"]?.string == "a" && found.json["lease"]?.string != nil)
        let list = try #require(try fixture.get("/participants?limit=1"))
        #expect(list.json["items"]?.elements?.map { $0["participant"]?.string } == ["a"])
        let cursor = try #require(list.json["next"]?.string)
        let rest = try #require(try fixture.get("/participants?limit=1&cursor=\(cursor)"))
        #expect(rest.json["items"]?.elements?.map { $0["participant"]?.string } == ["b"])
        #expect(try fixture.answer(.delete, "/participants/a").json["participant"]?.string == "a")
        let gone = try fixture.answer(.delete, "/participants/a")
        #expect(gone.status == 404 && gone.code == "participant_not_found")
        #expect(try fixture.get("/participants/a")?.code == "participant_not_found")
    }

    @Test(arguments: [
        "/participants/n1", "/participants/node:n2", "/participants/*", "/participants/a?ttl=1ms",
        "/participants/a?move=maybe", "/participants/a?on_disconnect=revoke",
    ]) func `registering with a node's name or invalid parameters is rejected`(target: String) throws {
        #expect(code(.put, target) != nil, "\(target)")
    }

    @Test func `a participant's published state must be JSON of at most 64 KiB`() throws {
        var fixture = Fixture()
        #expect(try fixture.get("/participants/a/state")?.code == "participant_not_found")
        _ = try fixture.answer(.put, "/participants/a")
        #expect(try fixture.get("/participants/a/state")?.text.contains(#""state":null"#) == true)
        let shown = try fixture.answer(.put, "/participants/a/state", body: #"{"x": [1]}"#)
        #expect(shown.text.contains(#""state":{"x": [1]}"#) && shown.json["lamport"]?.integer == 1)
        #expect(try fixture.get("/participants/a/state")?.text == shown.text)
        #expect(code(.put, "/participants/a/state", body: #"{"x":"#) == "bad_json")
        #expect(code(.put, "/participants/a/state") == "bad_json")
        let long = "\"" + String(repeating: "x", count: 65_535) + "\""
        #expect(code(.put, "/participants/a/state", body: long) == "content_too_large")
    }

    @Test func `a read of past state parses its time and reports why the state is unavailable`() throws {
        var fixture = Fixture()
        _ = try fixture.answer(.put, "/participants/b")
        _ = try fixture.answer(.put, "/participants/a")
        _ = try fixture.answer(.put, "/participants/a/state", body: "7")
        #expect(
            try fixture.answer(.get, "/participants/a/state?at=1970-01-01T00:00:01Z").json["state"]?.integer
                == 7)
        #expect(code(.get, "/participants/a/state?at=yesterday") == "bad_request")
        let forgotten = try fixture.answer(.get, "/participants/a/state?at=1970-01-01T00:00:00.001Z/0003")
        #expect(forgotten.status == 410 && forgotten.json["since"]?.string == "1970-01-01T00:00:00.002Z/0000")
        let ahead = api.render(
            pastState: .ahead(milliseconds: 20_000, limit: .seconds(10)), traits: RequestTraits(),
            context: fixture.context)
        #expect(ahead.code == "clock_ahead" && ahead.json["parameter"]?.string == "at")
    }

    @Test func `the reader of messages from links is redirected to their node`() throws {
        let target = "/inbox/a?wait=1s&ack=auto"
        let plan = try local(.get, target)
        var status = NodeStatus()
        let context = Fixture().context
        status.participantLocation = .remote(node: "n3", url: "http://n3:7")
        let elsewhere = api.render(local: plan, status: status, context: context)
        #expect(elsewhere.status == 307 && elsewhere.fieldText("Location") == "http://n3:7\(target)")
        #expect(elsewhere.json["home"]?.string == "n3")
        status.participantLocation = .unknown
        let unknown = api.render(local: plan, status: status, context: context)
        #expect(unknown.code == "participant_not_found" && unknown.json["participant"]?.string == "a")
    }

    @Test func `/state for another node redirects to that node`() throws {
        let plan = try local(.get, "/state?node=n3")
        #expect(plan.view.participant == "n3")
        var status = NodeStatus()
        status.participantLocation = .remote(node: "n3", url: "http://n3:7")
        let elsewhere = api.render(local: plan, status: status, context: Fixture().context)
        #expect(elsewhere.status == 307 && elsewhere.fieldText("Location") == "http://n3:7/state?node=n3")
        #expect(immediate(.get, "/state?node=n9")?.code == "member_not_found")
    }
}
