import HTTP
import JSON
import Primitives
import Store
import Testing

@testable import API

@Suite struct `Steps and snapshots` {
    private var fixture = Fixture()

    init() throws { for name in ["a", "b"] { _ = try fixture.answer(.put, "/participants/\(name)") } }

    @Test mutating func `a step consumes, publishes, sends and writes`() throws {
        let id = try #require(try fixture.answer(.post, "/messages/a", body: "5").json["id"]?.string)
        let body = """
            {"take":["\(id)"], "state": {"x": [1]}, "then":[{"put":{"key":"k","value":"v"}}],
             "send":[{"to":"b","body":"10"},{"to":"n1","body_b64":"/w==","channel":"c","delivery":"reliable"}]}
            """
        let answer = try fixture.answer(.post, "/participants/a/step", body: body).json
        #expect(answer["taken"]?.integer == 1 && answer["depth"]?.integer == 0)
        #expect(answer["sent"]?[1]?["to"]?.string == "n1" && answer["results"]?.elements?.count == 1)
        let sent = try #require(fixture.keyspace.messages(to: api.recipient("n1"), on: "c", limit: 9).first)
        #expect(sent.body == [0xff] && sent.envelope?.id.description == answer["sent"]?[1]?["id"]?.string)
        #expect(try fixture.get("/kv/k")?.text == "v")
        #expect(try fixture.answer(.post, "/participants/a/step", body: body).code == "message_not_found")
    }

    @Test(arguments: [
        (#"{"take":["x"]}"#, "invalid"), (#"{"state":}"#, "bad_json"), (#"{"sent":[]}"#, "unknown_parameter"),
        (#"{"send":[{"to":"b"}]}"#, "invalid"), (#"{"send":[{"to":"*","body":""}]}"#, "invalid"),
        (#"{"send":[{"to":"b","body":"","delivery":"stubborn"}]}"#, "invalid"),
        (#"{"else":[]}"#, "unknown_parameter"),
        (#"{"send":[{"to":"b","body":"","body_b64":""}]}"#, "bad_json"),
        (#"{"send":[{"to":"b","body":"","from":"c"}]}"#, "invalid"),
        (#"{"state":"\#(String(repeating: "x", count: 65_535))"}"#, "content_too_large"),
        (
            "{\"send\":["
                + Array(repeating: #"{"to":"b","body":""}"#, count: 65).joined(separator: ",") + "]}",
            "invalid"
        ),
    ])
    func `an invalid step is rejected`(body: String, code: String) {
        #expect(immediate(.post, "/participants/a/step", body: body)?.code == code)
    }

    @Test func `a repeated prefix names the inbox that is authorized`() {
        #expect(HTTPAPI.inbox("node:node:b") == "b")
    }

    @Test mutating func `a global snapshot has the states and the unconsumed messages`() throws {
        _ = try fixture.answer(
            .post, "/participants/a/step", body: #"{"state":1,"send":[{"to":"b","body":"5"}]}"#)
        _ = try fixture.answer(.post, "/broadcast?abstraction=atomic", body: "all")
        func snapshot() throws -> JSONValue {
            guard case .read(let read) = plan(.post, "/state/snapshot") else {
                throw Unexpected(plan(.post, "/"))
            }
            var context = fixture.context
            context.isOffloaded = true
            guard
                case .response(let response) = api.render(
                    read: read, keyspace: fixture.keyspace, context: context)
            else { return .null }
            return response.json
        }
        let whole = try snapshot()
        #expect(whole["complete"]?.bool == true && whole["states"]?["a"]?["state"]?.integer == 1)
        #expect(whole["states"]?.members?.map(\.name) == ["a", "b", "n1", "n2", "n3"])
        #expect(whole["channels"]?.members?.map(\.name) == ["a->b"])
        #expect(whole["channels"]?["a->b"]?[0]?["body"]?.string == "5")
        fixture.apply(
            .act(ReportLinkMessages { ($0.inbox, $0.home, $0.process, $0.isHolding) = ("b", "n2", 1, true) }))
        #expect(try snapshot()["complete"]?.bool == false && snapshot()["open"]?[0]?.string == "*->b")
    }
}
