import API
import HTTP
import JSON
import Primitives
import Store
import Testing

extension ImportPlan {
    /// Runs the import to its end as a node does. `pauses` counts the steps without a command.
    func run(_ apply: (Batch, IdempotencyKey?) -> BatchOutcome) -> (plan: ImportPlan, pauses: Int) {
        var (plan, pauses) = (self, 0)
        while true {
            switch plan.next() {
            case .commit(let batch, let idempotencyKey): plan.record(apply(batch, idempotencyKey))
            case .pause: pauses += 1
            case .finish: return (plan, pauses)
            }
        }
    }

    /// All commands of the import.
    var commands: [Batch] {
        var commands: [Batch] = []
        _ = run { batch, _ in
            commands.append(batch)
            return .outcome(.batch([], revision: .zero))
        }
        return commands
    }

    /// Returns the response if the commands have these outcomes. The import must not send more commands.
    func response(after outcomes: [BatchOutcome], _ context: ResponseContext) -> HTTP.Response {
        var outcomes = outcomes[...]
        return api.render(import: run { _, _ in outcomes.removeFirst() }.plan, context: context)
    }
}

@Suite struct `Imports` {
    private func planned(_ body: String, query: String = "") throws -> ImportPlan {
        guard case .importLines(let plan) = plan(.post, "/kv\(query)", body: body) else {
            throw Unexpected(plan(.post, "/kv\(query)", body: body))
        }
        return plan
    }

    private func carryOut(_ plan: ImportPlan, _ fixture: inout Fixture) -> HTTP.Response {
        let done = plan.run { batch, idempotencyKey in
            .outcome(fixture.apply(batch.operation, idempotencyKey: idempotencyKey))
        }.plan
        return api.render(import: done, context: fixture.context)
    }

    @Test func `an import reports each line's revision and ends with a summary`() throws {
        var fixture = Fixture()
        let body = """
            {"key":"a","value":"one"}
            {"key_b64":"/w==","value_b64":"AP8="}

            {"key":"c","value":"","revision":7,"create_revision":7,"version":1,"size":0}\r

            """
        let response = carryOut(try planned(body), &fixture)
        #expect(response.status == 200)
        #expect(response.fieldText("Content-Type") == "application/x-ndjson")
        #expect(
            response.text == """
                {"line":1,"revision":2}
                {"line":2,"revision":2}
                {"line":4,"revision":2}
                {"lines":3,"applied":3,"failed":0,"revision":2}

                """)
        #expect(try fixture.get("/kv/%ff")?.body == [0, 0xff])
        #expect(!response.text.contains("\"error\""))
    }

    @Test func `an NDJSON listing round-trips through import`() throws {
        var one = Fixture()
        for (key, value) in [("a", "1"), ("b\n\"", "2"), ("ä", "")] { one.put(key, value) }
        one.apply(.put(key: [0xfe], value: [0xff], guard: nil, returnPrevious: false))
        let lines = try #require(try one.get("/kv", ["Accept": "application/x-ndjson"]))
        var other = Fixture()
        _ = carryOut(try planned(lines.text), &other)
        let items = try #require(try one.get("/kv")?.json["items"]?.elements)
        let copies = try #require(try other.get("/kv")?.json["items"]?.elements)
        #expect(items.count == 4)
        #expect(items.map { $0["key"] } == copies.map { $0["key"] })
        #expect(items.map { $0["value"] } == copies.map { $0["value"] })
    }

    @Test func `an import preserves content types and remaining TTLs`() throws {
        var one = Fixture()
        let body = #"""
            {"key":"a","value":"{}","content_type":"application/json"}
            {"key":"b","value":"1","lease":"web1","remaining_ms":2500}
            {"key":"c","value":"1","lease":"gone"}
            """#
        let response = carryOut(try planned(body), &one)
        #expect(response.lines.map { $0["error"]?.string ?? "" } == ["", "", "lease_not_found", ""])
        #expect(try one.get("/kv/a")?.fieldText("Content-Type") == "application/json")
        let items = try #require(try one.get("/kv")?.json["items"]?.elements)
        #expect(items.map { $0["content_type"]?.string } == ["application/json", nil])
        let lease = try #require(items[1]["lease"]?.string)
        #expect(one.keyspace.lease(lease)?.settings.timeToLive == 2500)
    }

    @Test func `an import stores Consul's flags, and checks revisions`() throws {
        var fixture = Fixture()
        let body = #"""
            {"key":"a","value":"1","consul_flags":18446744073709551615}
            {"key":"a","value":"2","consul_flags":1,"if_rev":0}
            {"key":"a","value":"2","if_rev":99}
            {"key":"b","value":"2","if_rev":0}
            """#
        let errors: [String] = carryOut(try planned(body), &fixture).lines.map { $0["error"]?.string ?? "" }
        #expect(errors == ["", "precondition_failed", "precondition_failed", "", ""])
        let items = try #require(try fixture.get("/kv")?.json["items"]?.elements)
        #expect(items.map { $0["consul_flags"]?.unsigned } == [UInt64.max, nil])
        let created = carryOut(try planned(body, query: "?mode=create"), &fixture)
        #expect(created.lines.first?["error"]?.string == "already_exists")
    }

    @Test func `an import continues after invalid lines`() throws {
        var fixture = Fixture()
        let body = [
            #"{"key":"a","value":"1"}"#, #"{"key":"b"}"#, #"{"value":"1"}"#, #"nonsense"#,
            #"{"key":"","value":""}"#,
            #"{"key":"c","value":"1","ttl_ms":5}"#, #"{"key":"d","vlaue":"1"}"#,
            #"{"key":"e","value":"1"} x"#,
            #"{"key":"f","key_b64":"Zg==","value":"1"}"#, #"{"key":"g","value":[1]}"#,
            #"{"key":"z","value":"9"}"#,
        ].joined(separator: "\n")
        let response = carryOut(try planned(body), &fixture)
        #expect(response.status == 200)
        let errors = response.lines.dropLast().map { $0["error"]?.string ?? "" }
        #expect(
            errors == [
                "", "bad_json", "bad_json", "bad_json", "bad_key", "bad_json", "unknown_parameter",
                "bad_json",
                "bad_json", "bad_json", "",
            ])
        #expect(response.lines.last?["applied"]?.integer == 2)
        #expect(response.lines.last?["failed"]?.integer == 9)
        #expect(fixture.keyspace.count == 2)
    }

    @Test func `an import with no valid lines is rejected`() throws {
        #expect(immediate(.post, "/kv", body: "")?.code == "bad_request")
        #expect(immediate(.post, "/kv", body: "\n \n")?.code == "bad_request")
        let response = try #require(immediate(.post, "/kv", body: "x\n{}\n"))
        #expect(response.status == 422)
        #expect(response.json["errors"]?.elements?.count == 2)
        #expect(response.json["errors"]?[1]?["field"]?.string == "line 2")
    }

    @Test func `lines are batched in order, up to 128 lines or 1 MiB, with no key twice in a batch`()
        throws
    {
        let many = (1...300).map { #"{"key":"k\#($0)","value":"v"}"# }.joined(separator: "\n")
        #expect(try planned(many).commands.map(\.lines.count) == [128, 128, 44])
        #expect(try planned(many).commands[1].lines.first == 129)
        let value = String(repeating: "x", count: 400_000)
        let large = (1...4).map { #"{"key":"k\#($0)","value":"\#(value)"}"# }.joined(separator: "\n")
        #expect(try planned(large).commands.map(\.lines) == [[1, 2], [3, 4]])
        let repeated = ["a", "b", "a", "a"].map { #"{"key":"\#($0)","value":"v"}"# }.joined(separator: "\n")
        #expect(try planned(repeated).commands.map(\.lines) == [[1, 2], [3], [4]])
    }

    @Test func `mode=create does not overwrite existing keys`() throws {
        var fixture = Fixture()
        fixture.put("a", "old")
        let plan = try planned(
            "{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}", query: "?mode=create")
        let response = carryOut(plan, &fixture)
        #expect(response.lines[0]["error"]?.string == "already_exists")
        #expect(response.lines[1]["revision"]?.integer == 3)
        #expect(try fixture.get("/kv/a")?.text == "old")
        #expect(immediate(.post, "/kv?mode=replace", body: "x")?.code == "bad_request")
    }

    @Test func `an import with an idempotency key is applied once`() throws {
        var fixture = Fixture()
        let lines = (1...200).map { #"{"key":"k\#($0)","value":"v"}"# }.joined(separator: "\n")
        func keyed(_ body: String) throws -> ImportPlan {
            guard case .importLines(let plan) = plan(.post, "/kv", ["Idempotency-Key": "k"], body: body)
            else {
                throw Unexpected(plan(.post, "/kv", body: body))
            }
            return plan
        }
        func carryOut(_ plan: ImportPlan) -> HTTP.Response { self.carryOut(plan, &fixture) }
        let first = carryOut(try keyed(lines))
        #expect(first.lines.last?["applied"]?.integer == 200)
        fixture.put("k1", "changed")
        #expect(carryOut(try keyed(lines)).body == first.body)
        #expect(try fixture.get("/kv/k1")?.text == "changed")
        let other = carryOut(try keyed(#"{"key":"a","value":"b"}"#))
        #expect(other.status == 422 && other.code == "idempotency_key_reused")
    }

    @Test func `an import reports the outcome of failed commands`() throws {
        var fixture = Fixture()
        let body = (1...200).map { #"{"key":"k\#($0)","value":"v"}"# }.joined(separator: "\n")
        let plan = try planned(body)
        let first = BatchOutcome.outcome(fixture.apply(plan.commands[0].operation))
        let response = plan.response(after: [first, .failed(.outcomeUnknown)], fixture.context)
        #expect(response.status == 200)
        #expect(response.lines.last?["applied"]?.integer == 128)
        #expect(response.lines[128]["error"]?.string == "outcome_unknown")
        #expect(response.lines[128]["applied"]?.string == "unknown")
        #expect(response.lines.last?["unknown"]?.integer == 72)
        let none = plan.response(after: [.failed(.noLeader)], fixture.context)
        #expect(none.status == 503)
        #expect(none.code == "no_leader")
    }

    @Test func `an import stops after a failed command and reports the remaining lines`() throws {
        var fixture = Fixture()
        let plan = try planned((1...2000).map { #"{"key":"k\#($0)","value":"v"}"# }.joined(separator: "\n"))
        let first = BatchOutcome.outcome(fixture.apply(plan.commands[0].operation))
        let lines = plan.response(after: [first, .failed(.outcomeUnknown)], fixture.context).lines
        #expect(lines.dropLast().map { $0["line"]?.integer } == (1...2000).map { $0 })
        #expect(lines[256]["error"]?.string == "no_leader" && lines[1999]["error"]?.string == "no_leader")
        #expect(lines.last?["failed"]?.integer == 1872)
    }

    @Test func `an import is parsed incrementally and reported in line order`() throws {
        var fixture = Fixture()
        let isGood = { (line: Int) in line > 3000 && line % 700 == 0 }
        let body = (1...6000).map { isGood($0) ? #"{"key":"k\#($0)","value":"v"}"# : "x" }
        let plan = try planned(body.joined(separator: "\n"))
        let (done, pauses) = plan.run { batch, _ in .outcome(fixture.apply(batch.operation)) }
        #expect(pauses >= 10)
        let lines = api.render(import: done, context: fixture.context).lines.dropLast()
        #expect(lines.map { $0["line"]?.integer } == (1...6000).map { $0 })
        #expect(lines.map { $0["error"] == nil } == (1...6000).map(isGood))
    }

    @Test func `a long import with no valid lines is rejected like a short one`() throws {
        var fixture = Fixture()
        let invalid = carryOut(try planned(String(repeating: "x\n", count: 2000)), &fixture)
        #expect(invalid.status == 422 && invalid.json["errors"]?.elements?.count == 10)
        #expect(carryOut(try planned(String(repeating: "\n", count: 2000)), &fixture).code == "bad_request")
    }

    @Test func `an import lists a bounded number of failed lines`() throws {
        var fixture = Fixture()
        let body = String(repeating: "{}\n", count: 100_005) + #"{"key":"a","value":"1"}"#
        let lines = carryOut(try planned(body), &fixture).body.split(separator: 10)
        #expect(lines.count == 100_002)
        #expect(
            String(decoding: try #require(lines.last), as: UTF8.self)
                == #"{"lines":100006,"applied":1,"failed":100005,"unlisted":5,"revision":2}"#)
    }
}
