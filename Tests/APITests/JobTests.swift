import API
import HTTP
import JSON
import Primitives
import Store
import Testing

@Suite struct `Jobs` {
    private func begin(_ fixture: inout Fixture, _ body: String) throws -> HTTP.Response {
        try fixture.answer(.post, "/jobs", ["Content-Type": "application/json"], body: body)
    }

    /// Completes the parts of a new job in the given order, and returns the job's final response.
    private func outcome(
        _ combination: String, _ results: [String], quorum: Int? = nil, order: [Int]? = nil
    ) throws -> HTTP.Response {
        var fixture = Fixture()
        let parts = results.map { _ in "0" }.joined(separator: ",")
        let begun = try begin(
            &fixture,
            #"{"parts":[\#(parts)],"combine":"\#(combination)","quorum":\#(quorum ?? results.count)}"#)
        let id = try #require(begun.json["id"]?.string)
        let tokens = try results.map { _ in
            try fixture.answer(.post, "/jobs/\(id)/parts/claim?worker=w").json["token"]?.integer ?? 0
        }
        for part in order ?? Array(results.indices) {
            let done = try fixture.answer(
                .post, "/jobs/\(id)/parts/\(part)?token=\(tokens[part])", body: results[part])
            #expect(done.status == 200, "\(done.text)")
        }
        return try #require(try fixture.get("/jobs/\(id)"))
    }

    private func result(
        _ combination: String, _ results: [String], order: [Int]? = nil
    ) throws -> String? {
        let text = try outcome(combination, results, order: order).text
        guard let start = text.firstRange(of: #""result":"#) else { return nil }
        return String(text[start.upperBound...].dropLast(2))
    }

    @Test func `a job hands out its parts and reports the combined result`() throws {
        var fixture = Fixture()
        let begun = try begin(&fixture, #"{"split":{"range":[0,250],"size":100},"combine":"sum"}"#)
        #expect(begun.status == 201 && begun.json["parts"]?.integer == 3)
        let id = try #require(begun.json["id"]?.string)
        #expect(begun.fieldText("Location") == "/jobs/\(id)")
        #expect(try fixture.get("/jobs/\(id)")?.json["partial"]?.isNull == true)
        for (part, payload) in ["[0,100]", "[100,200]", "[200,250]"].enumerated() {
            let claim = try fixture.answer(.post, "/jobs/\(id)/parts/claim?worker=w")
            #expect(claim.status == 200 && claim.json["part"]?.integer == Int64(part))
            #expect(claim.text.contains(#""payload":\#(payload),"#))
            let token = try #require(claim.json["token"]?.integer)
            let target = "/jobs/\(id)/parts/\(part)"
            #expect(try fixture.answer(.post, "\(target)/heartbeat?token=\(token)").status == 200)
            let foreign = try fixture.answer(.post, "\(target)?token=1", body: "1")
            #expect(foreign.status == 409 && foreign.code == "not_holder")
            let unsuited = try fixture.answer(.post, "\(target)?token=\(token)", body: #""x""#)
            #expect(unsuited.status == 422 && unsuited.code == "unsuited_result")
            if part == 2 {
                #expect(try fixture.answer(.post, "/jobs/\(id)/parts/claim?worker=v").status == 204)
            }
            let first = try fixture.answer(.post, "\(target)?token=\(token)", body: " 7 ")
            let again = try fixture.answer(.post, "\(target)?token=\(token)", body: "8")
            #expect(first.status == 200 && first.text == again.text)
            let late = try fixture.answer(.post, "\(target)?token=1", body: "9")
            #expect(late.status == 409 && late.code == "part_done")
            #expect(try fixture.get("/jobs/\(id)?wait=5s") == nil || part == 2)
        }
        let end = try #require(try fixture.get("/jobs/\(id)?wait=5s"))
        #expect(end.json["state"]?.string == "completed" && end.json["result"]?.integer == 21)
        #expect(end.json["done"]?.integer == 3 && end.json["of"]?.integer == 3)
        let over = try fixture.answer(.post, "/jobs/\(id)/parts/claim?worker=w")
        #expect(over.status == 409 && over.code == "job_finished")
        #expect(try fixture.get("/jobs")?.json["items"]?.elements?.count == 1)

        let other = try begin(&fixture, #"{"parts":[1]}"#).json["id"]?.string ?? ""
        for _ in 0..<2 {
            let claim = try fixture.answer(.post, "/jobs/\(other)/parts/claim?worker=w")
            let token = try #require(claim.json["token"]?.integer)
            let released = try fixture.answer(.post, "/jobs/\(other)/parts/0/release?token=\(token)")
            #expect(released.json["state"]?.string == "open" && claim.json["attempt"]?.integer == 1)
        }
    }

    @Test func `sum adds numbers without rounding`() throws {
        #expect(try result("sum", ["1", "2", "3"]) == "6")
        #expect(try result("sum", ["0.1", "0.2"]) == "0.3")
        #expect(try result("sum", ["9223372036854775807", "9223372036854775807"]) == "18446744073709551614")
        #expect(try result("sum", ["18446744073709551615", "1"]) == "18446744073709551616")
        #expect(try result("sum", ["-5", "2.50", "1e2", "-1E-3"]) == "97.499")
        #expect(try result("sum", ["5", "-7"]) == "-2")
        #expect(try result("sum", ["5", "-5.0"]) == "0")
        #expect(try result("sum", ["1e20", "1"]) == "100000000000000000001")
    }

    @Test func `min and max return the number exactly as it was sent`() throws {
        let numbers = ["3", "-2.50", "1e1", "-2.5", "10", "0"]
        #expect(try result("min", numbers) == "-2.50")
        #expect(try result("max", numbers) == "1e1")
        #expect(try result("max", ["9007199254740993", "9007199254740992"]) == "9007199254740993")
        #expect(try result("min", ["-0.001", "-0.01", "0"]) == "-0.01")
    }

    @Test func `count, concat, merge, vote and none combine part results`() throws {
        #expect(try result("count", ["1", "null", "false", #""x""#]) == "3")
        #expect(try result("concat", ["[1,2]", "[ ]", "[ 3 ]"], order: [2, 0, 1]) == "[1,2, 3 ]")
        #expect(try result("concat", [#""a\n""#, #""é""#], order: [1, 0]) == #""a\né""#)
        #expect(
            try result("merge", [#"{"a":1,"b":2}"#, #"{"b":[3.0],"c":4}"#], order: [1, 0])
                == #"{"a":1,"b":[3.0],"c":4}"#)
        #expect(try result("vote", [#""b""#, "1", "2", "1.0", "2e0"]) == "1")
        #expect(try result("vote", ["0", #"{"a":1,"b":2}"#, #"{"b":2, "\u0061":1.0}"#]) == #"{"a":1,"b":2}"#)
        #expect(try result("none", ["1", #"{"a": 2}"#, "null"]) == #"[1,{"a": 2},null]"#)
    }

    @Test func `a job completes on reaching its quorum, and otherwise fails or is cancelled`() throws {
        var fixture = Fixture()
        let begun = try begin(&fixture, #"{"parts":["a","b","c"],"quorum":"majority","max_attempts":1}"#)
        let id = try #require(begun.json["id"]?.string)
        #expect(try fixture.get("/jobs/\(id)")?.json["quorum"]?.integer == 2)
        let claims = try (0..<3).map { _ in try fixture.answer(.post, "/jobs/\(id)/parts/claim?worker=w") }
        let tokens = claims.map { $0.json["token"]?.integer ?? 0 }
        #expect(claims.map { $0.json["payload"]?.string } == ["a", "b", "c"])
        for part in [2, 0] {
            _ = try fixture.answer(.post, "/jobs/\(id)/parts/\(part)?token=\(tokens[part])", body: "\(part)")
        }
        let late = try fixture.answer(.post, "/jobs/\(id)/parts/1?token=\(tokens[1])", body: "1")
        #expect(late.status == 409 && late.code == "job_finished")
        #expect(late.json["state"]?.string == "completed")
        #expect(try fixture.get("/jobs/\(id)")?.text.contains(#""result":[0,null,2]"#) == true)

        let other = try begin(&fixture, #"{"parts":[1,2],"max_attempts":1}"#).json["id"]?.string ?? ""
        let claim = try fixture.answer(.post, "/jobs/\(other)/parts/claim?worker=w")
        let failed = try fixture.answer(
            .post, "/jobs/\(other)/parts/0/fail?token=\(claim.json["token"]?.integer ?? 0)", body: "no disk")
        #expect(failed.json["state"]?.string == "failed" && failed.json["attempts_left"]?.integer == 0)
        let shown = try #require(try fixture.get("/jobs/\(other)"))
        #expect(shown.json["state"]?.string == "failed" && shown.json["reason"]?.string == "no disk")
        #expect(shown.json["part"]?.integer == 0 && shown.json["cause"]?.string == "reported")
        #expect(try fixture.answer(.delete, "/jobs/\(other)").code == "job_finished")
        let third = try begin(&fixture, #"{"parts":[1]}"#).json["id"]?.string ?? ""
        #expect(try fixture.answer(.delete, "/jobs/\(third)").json["state"]?.string == "cancelled")
        #expect(try fixture.get("/jobs/j-9999")?.code == "job_not_found")
    }

    @Test(arguments: [
        (#"{}"#, "parts"), (#"{"parts":[]}"#, "parts"), (#"{"parts":[1],"split":{"range":[0,1]}}"#, "split"),
        (#"{"split":{"range":[5,5]}}"#, "split.range"), (#"{"split":{"range":[5,4]}}"#, "split.range"),
        (#"{"split":{"range":[5]}}"#, "split.range"), (#"{"split":{"range":[0,1,2]}}"#, "split.range"),
        (#"{"split":{"range":[0,9],"size":0}}"#, "split.size"), (#"{"split":{"range":[0,10001]}}"#, "parts"),
        (#"{"parts":[1],"quorum":2}"#, "quorum"), (#"{"parts":[1],"quorum":0}"#, "quorum"),
        (#"{"parts":[1],"quorum":"some"}"#, "quorum"), (#"{"parts":[1],"combine":"avg"}"#, "combine"),
        (#"{"parts":[1],"max_attempts":0}"#, "max_attempts"),
        (#"{"parts":[1],"timeout_ms":0}"#, "timeout_ms"),
    ])
    func `an invalid job is rejected, naming the field`(_ body: String, _ field: String) throws {
        let plan = api.plan(for: request(.post, "/jobs", body: body))
        guard case .response(let response) = plan else {
            Issue.record("accepted: \(body)")
            return
        }
        #expect(response.status == 422 && response.code == "invalid", "\(response.text)")
        #expect(response.json["errors"]?.elements?.first?["field"]?.string == field)
    }

    @Test func `malformed job IDs, part numbers, tokens and JSON bodies are rejected`() throws {
        for (target, body, code) in [
            ("/jobs/7/parts/0?token=1", "1", "bad_request"),
            ("/jobs/j-7/parts/x?token=1", "1", "bad_request"),
            ("/jobs/j-7/parts/0", "1", "bad_request"), ("/jobs/j-7/parts/0?token=1", "", "bad_json"),
            ("/jobs/j-7/parts/0?token=1", "1 2", "bad_json"), ("/jobs/j-7/parts/claim", "", "bad_request"),
            ("/jobs", #"{"parts":[1],"combin":"sum"}"#, "unknown_parameter"),
        ] {
            guard case .response(let response) = api.plan(for: request(.post, target, body: body)) else {
                Issue.record("accepted: \(target)")
                continue
            }
            #expect(response.code == code, "\(target): \(response.text)")
        }
    }
}
