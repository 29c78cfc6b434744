import Clocks
import HTTP
import JSON
import Links
import Primitives
import Testing

@testable import API

@Suite struct `Steps and snapshots` {
    private func view(_ target: String, body: String = "") throws -> LocalPlan {
        let plan = api.plan(for: request(.post, target, body: body))
        guard case .local(let plan) = plan else { throw Unexpected(plan) }
        return plan
    }

    private let id = RequestID(high: 1, low: 2)

    @Test func `a step is parsed into consumed messages, new state and outgoing messages`() throws {
        let body = """
            {"take":["\(id)"], "state": {"x": [1]},
             "send":[{"to":"b","body":"10"},{"to":"n1","body_b64":"/w==","channel":"c","ordering":"fifo"}]}
            """
        let plan = try view("/participants/a/step", body: body)
        guard case .step(let step) = plan.view else { throw Unexpected(.local(plan)) }
        #expect(
            step.participant == "a" && step.consumedIDs == [id] && step.state == Array(#"{"x": [1]}"#.utf8))
        #expect(step.messages.map(\.names) == [["b"], ["n1"]])
        #expect(step.messages.map(\.body) == [Array("10".utf8), [0xff]])
        #expect(step.messages.map(\.channel) == ["default", "c"])
        #expect(step.messages.map(\.ordering) == [.none, .fifo])
        #expect(step.messages.allSatisfy { $0.from == "a" && $0.delivery == .reliable && $0.wait == nil })
        #expect(plan.view.names == ["a", "b", "n1"] && plan.view.participant == "a")
        var outcome = StepOutcome()
        (outcome.sent, outcome.consumedCount, outcome.stamp) = ([id, id], 1, Stamp(lamport: 7))
        var status = NodeStatus()
        status.step = .success(outcome)
        let answer = api.render(local: plan, status: status, context: Fixture().context).json
        #expect(answer["taken"]?.integer == 1 && answer["lamport"]?.integer == 7)
        #expect(
            answer["sent"]?[1]?["to"]?.string == "n1" && answer["sent"]?[1]?["id"]?.string == id.description)
        for (obstacle, code) in [
            (.noMessage(id), "message_not_found"), (.logged(id), "bad_request"), (.full("b"), "queue_full"),
            (.noRecipient("b"), "participant_not_found"), (.memoryLimitReached, "quota_exceeded"),
        ] as [(StepError, String)] {
            status.step = .failure(obstacle)
            #expect(api.render(local: plan, status: status, context: Fixture().context).code == code)
        }
    }

    @Test(arguments: [
        (#"{"take":["x"]}"#, "invalid"), (#"{"state":}"#, "bad_json"), (#"{"sent":[]}"#, "unknown_parameter"),
        (#"{"send":[{"to":"b"}]}"#, "invalid"), (#"{"send":[{"to":"*","body":""}]}"#, "invalid"),
        (#"{"send":[{"to":"b","body":"","delivery":"logged"}]}"#, "invalid"),
        (#"{"send":[{"to":"b","body":"","ordering":"total"}]}"#, "invalid"),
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

    @Test func `a global snapshot reports states, channels and whether it is complete`() throws {
        let plan = try view("/state/snapshot?timeout=2s")
        #expect(plan.view == .snapshot && plan.freshness.timeout == .seconds(2))
        var snapshot = GlobalSnapshot(id: GlobalSnapshotID(origin: NodeID(1), number: 255))
        var stamp = Stamp(lamport: 4)
        stamp.vector = VectorTime(["n2": 3, "n1": 2])
        snapshot.processes = [
            .init(name: "b", home: "n2", state: nil),
            .init(
                name: "a", home: "n1",
                state: ParticipantState(
                    json: Array(#"{"x":1}"#.utf8), time: WallTime(milliseconds: 0), stamp: stamp)),
        ]
        snapshot.messages = [
            .init(
                to: "b", isInInbox: true,
                item: .init(
                    id: "m", from: "a", channel: "c", body: Array("5".utf8), time: WallTime(milliseconds: 0)))
        ]
        var status = NodeStatus()
        status.snapshot = snapshot
        let whole = api.render(local: plan, status: status, context: Fixture().context).text
        #expect(
            whole == """
                {"id":"1-ff","complete":true,"states":{\
                "a":{"home":"n1","state":{"x":1},"time":"1970-01-01T00:00:00.000Z","lamport":4,\
                "vector":{"n1":2,"n2":3}},"b":{"home":"n2","state":null}},\
                "channels":{"a->b":[{"id":"m","from":"a","to":"b","channel":"c",\
                "body":"5","in_inbox":true}]},\
                "missing":[],"open":[]}

                """)
        status.snapshot?.missing = [.init(name: "c", home: "n3", reason: .silent)]
        status.snapshot?.openChannels = [("n1", "n2")]
        let part = api.render(local: plan, status: status, context: Fixture().context).json
        #expect(part["complete"]?.bool == false && part["missing"]?[0]?["reason"]?.string == "no_answer")
        #expect(part["open"]?[0]?.string == "n1->n2")
    }
}
