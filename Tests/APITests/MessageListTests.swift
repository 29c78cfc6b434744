import HTTP
import JSON
import Testing

@testable import API

@Suite struct `Message batches` {
    private func plan(_ body: String, _ target: String = "/messages") -> Plan {
        api.plan(for: request(.post, target, ["Content-Type": "application/json"], body: body))
    }

    private func rejection(_ body: String, _ target: String = "/messages") throws -> HTTP.Response {
        let plan = plan(body, target)
        guard case .response(let response) = plan else { throw Unexpected(plan) }
        return response
    }

    @Test func `a batch is parsed in order, and query parameters apply to every message`() throws {
        let plan = plan(
            #" [{"to":"a","body":"1"},{"to":["b","c"],"body":"2","channel":"x"}]"#, "/messages?from=me")
        guard case .write(let write) = plan, case .list(let messages) = write.sending else {
            throw Unexpected(plan)
        }
        #expect(messages.map(\.to) == [.named(["a"]), .named(["b", "c"])])
        #expect(messages.map(\.body) == [Array("1".utf8), Array("2".utf8)])
        #expect(messages.map(\.channel) == ["default", "x"])
        #expect(messages.allSatisfy { $0.from == "me" && $0.delivery == .logged })
    }

    @Test func `a batch uses links only if none of its messages is logged`() throws {
        let quick = #"{"to":"a","body":"1","delivery":"unreliable"}"#
        guard case .messages = plan("[\(quick)]"),
            case .write(let write) = plan(#"[\#(quick),{"to":"a","body":""}]"#)
        else { throw Unexpected(plan("[\(quick)]")) }
        #expect(write.sending?.messages.map(\.delivery) == [.logged, .logged])
    }

    @Test(arguments: [
        (#"[{"to":"a","body":"1"},{"to":"a"}]"#, 1),
        (#"[{"to":"a","body":"1"},{"to":"a","body":"1","delivery":"stubborn"}]"#, 1),
        (#"[{"to":"a","body":"1"},7]"#, 1), (#"[{"to":"a","bdy":"1"}]"#, 0),
    ]) func `one invalid message rejects the whole batch and reports its index`(
        body: String, place index: Int
    ) throws {
        let response = try rejection(body)
        #expect((400..<500).contains(response.status), "\(body)")
        #expect(response.json["index"]?.integer == Int64(index), "\(body)")
    }

    @Test func `a batch must contain between 1 and 1,000 messages`() throws {
        #expect(try rejection("[]").code == "bad_request")
        let many = "[" + Array(repeating: #"{"to":"a","body":""}"#, count: 1_001).joined(separator: ",") + "]"
        #expect(try rejection(many).code == "bad_request")
        #expect(try rejection(#"[{"to":"a","body":"1"}]"#, "/messages?wait=ack").code == "bad_request")
        #expect(try rejection(#"[{"to":"a","body":"1"}"#).code == "bad_json")
    }
}
