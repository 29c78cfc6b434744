import HTTP
import JSON
import Primitives
import Store
import Testing

@testable import API

@Suite struct `Logged messages over HTTP` {
    private func write(_ target: String, _ fields: [String: String] = [:], body: String) throws -> WritePlan {
        let plan = api.plan(for: request(.post, target, fields, body: body))
        guard case .write(let plan) = plan else { throw Unexpected(plan) }
        return plan
    }

    @Test func `logged messages are delivered through the log to participants and nodes`() throws {
        var fixture = Fixture()
        _ = try fixture.answer(.put, "/participants/a")
        let answer = try fixture.answer(
            .post, "/messages", ["Content-Type": "application/json"],
            body: #"{"to":["a","node:n3","x"],"body":"hi","delivery":"logged","from":"me"}"#)
        #expect(answer.status == 202)
        #expect(answer.json["deliveries"]?["a"]?.string == "delivered")
        #expect(answer.json["deliveries"]?["node:n3"]?.string == "delivered")
        #expect(answer.json["deliveries"]?["x"]?.string == "unknown")
        let id = try #require(answer.json["id"]?.string)
        #expect(answer.fieldText("Location") == "/messages/\(id)")
        let kept = fixture.keyspace.messages(to: api.recipient("n3"), on: nil, limit: 9)
        #expect(kept.map(\.envelope?.sender) == ["me"] && kept.map(\.body) == [Array("hi".utf8)])
        let unknown = try fixture.answer(.post, "/messages/x?delivery=logged", body: "hi")
        #expect(unknown.status == 404 && unknown.code == "participant_not_found")
    }

    @Test func `a logged message retried with an idempotency key is stored once`() throws {
        var fixture = Fixture()
        let fields = ["Idempotency-Key": "k"]
        _ = try fixture.answer(.post, "/messages/n1?delivery=logged", fields, body: "hi")
        let again = try fixture.answer(.post, "/messages/n1?delivery=logged", fields, body: "hi")
        #expect(again.status == 202 && again.fieldText("Idempotent-Replayed") == "true")
        #expect(fixture.keyspace.depth(of: api.recipient("n1")) == 1)
    }

    @Test func `the recipient * expands to all other members`() throws {
        let plan = try write("/messages/*?delivery=logged&ttl=1h", body: "hi")
        guard let letter = (plan.operation(at: .zero).action as? SendMessages)?.messages.first else {
            throw Unexpected(.write(plan))
        }
        let others = settings.memberNames.filter { $0 != settings.nodeName }
        #expect(letter.to == others.map { .init(inbox: $0, isNode: true) } && !others.isEmpty)
        #expect(letter.timeToLive == 3_600_000)
    }

    @Test(arguments: ["none", "fifo", "causal", "total"])
    func `delivery is logged by default, and only level 5 can use links instead`(ordering: String) throws {
        let plan = try write("/messages/n1?ordering=\(ordering)", body: "x")
        #expect(
            plan.sending?.messages.first?.delivery == .logged
                && plan.sending?.messages.first?.ordering.rawValue == ordering)
        #expect((plan.overLinks != nil) == ["none", "fifo"].contains(ordering))
    }

    @Test func `the sender of a logged message can wait for acknowledgement`() throws {
        let plan = try write("/messages/n1?delivery=logged&wait=ack&timeout=3s", body: "hi")
        #expect(plan.sending?.messages.first?.wait == .seconds(3))
        let id = RequestID(high: 1, low: 2)
        let outcome = Outcome.coordinated(.participant(.sent([.stored(7)])))
        let sent = try #require(outcome.sentMessages(id: id))
        var record = try #require(plan.records(of: sent, at: WallTime(milliseconds: 5)).first)
        #expect(!record.isFinal && record.until == nil && plan.overLinks == nil)
        let message = try #require(plan.sending?.messages.first)
        let context = Fixture().context
        #expect(api.render(awaited: message, record: record, of: id, context: context).status == 202)
        record.recipients[0].step(to: .acked, at: WallTime(milliseconds: 9))
        let answer = api.render(awaited: message, record: record, of: id, context: context)
        #expect(answer.status == 200 && answer.json["deliveries"]?["n1"]?.string == "acked")
        let path = answer.json["paths"]?["n1"]?.elements
        #expect(path?.map { $0["state"]?.string } == ["delivered", "acked"])
        #expect(path?.last?["at"]?.string == "1970-01-01T00:00:00.009Z")
    }

    @Test(arguments: [
        ("/messages/n1?explain", "explain"), ("/messages/n1?forward=never", "forward"),
    ])
    func `parameters of replicated writes are accepted only with delivery=logged`(
        _ target: String, _ parameter: String
    ) throws {
        let response = try #require(immediate(.post, target + "&delivery=reliable", body: "x"))
        #expect(response.status == 400 && response.json["parameter"]?.string == parameter)
        let plan = try write(target, body: "x")
        #expect(plan.sending?.messages.first != nil)
    }
}
