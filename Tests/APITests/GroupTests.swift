import API
import HTTP
import JSON
import Primitives
import Store
import Testing

@Suite struct `Groups` {
    private func numbers(_ json: JSONValue?) -> [Int64?]? { json?.elements?.map(\.integer) }

    @Test func `a partition is assigned to a new member only after its old owner releases it`() throws {
        var fixture = Fixture()
        let made = try fixture.answer(.put, "/groups/g?partitions=4&strategy=sticky&revocation=10s")
        #expect(made.status == 201 && made.fieldText("Location") == "/groups/g")
        #expect(made.json["strategy"]?.string == "sticky" && made.json["revocation_ms"]?.integer == 10_000)
        let a = try fixture.answer(.post, "/groups/g/join?worker=a&ttl=60s")
        #expect(a.status == 201 && numbers(a.json["partitions"]) == [0, 1, 2, 3])
        #expect(a.json["ttl_ms"]?.integer == 60_000 && a.json["lease"]?.string != nil)
        let first = try #require(a.json["generation"]?.integer)
        #expect(numbers(a.json["tokens"]) == [first, first, first, first])
        let b = try fixture.answer(.post, "/groups/g/join?worker=b")
        #expect(numbers(b.json["partitions"]) == [])

        let render = try #require(try fixture.get("/groups/g/assignment?worker=a&after=\(first)&wait=9s"))
        let second = try #require(render.json["generation"]?.integer)
        #expect(second > first && numbers(render.json["partitions"]) == [0, 1])
        let shown = try #require(try fixture.get("/groups/g"))
        #expect(shown.json["settled"]?.bool == false && shown.json["moving"]?.integer == 2)
        #expect(numbers(shown.json["members"]?[0]?["revoking"]) == [2, 3])
        #expect(shown.json["owners"]?.elements?.map(\.string) == ["a", "a", "a", "a"])
        #expect(try fixture.get("/groups/g?wait=9s") == nil, "until it has settled")

        let late = try fixture.answer(.post, "/groups/g/sync?worker=a&generation=\(first)")
        #expect(late.status == 409 && late.code == "other_generation")
        #expect(late.json["generation"]?.integer == second)
        let done = try fixture.answer(.post, "/groups/g/sync?worker=a&generation=\(second)")
        #expect(done.json["released"]?.integer == 2)
        let settled = try #require(try fixture.get("/groups/g?wait=9s"))
        #expect(settled.json["owners"]?.elements?.map(\.string) == ["a", "a", "b", "b"])
        #expect(try fixture.get("/groups/g/assignment?worker=a&after=\(second)&wait=9s") == nil)
        let same = try fixture.get("/groups/g/assignment?worker=a&after=\(second)&wait=9s", isFinal: true)
        #expect(same?.json["generation"]?.integer == second, "when the wait is over, it is told all the same")

        let stale = try #require(try fixture.get("/groups/g/check?partition=2&token=\(first)"))
        #expect(stale.status == 412 && stale.code == "fence_stale")
        let token = try #require(stale.json["current_token"]?.integer)
        #expect(try fixture.get("/groups/g/check?partition=2&token=\(token)")?.status == 200)
        let leave = "/groups/g/leave?worker=b&lease=\(try #require(b.json["lease"]?.string))"
        #expect(try fixture.answer(.post, leave).json["worker"]?.string == "b")
        #expect(try fixture.answer(.delete, "/groups/g").json["members"]?.integer == 1)
    }

    @Test func `a member is fenced off when a second process holds its name`() throws {
        var fixture = Fixture()
        _ = try fixture.answer(.put, "/groups/g?partitions=4")
        let first = try fixture.answer(.post, "/groups/g/join?worker=a&hold")
        let lease = try #require(first.json["lease"]?.string)
        let token = try #require(first.json["tokens"]?[0]?.integer)
        for renewal in ["&lease=\(lease)", "&hold&lease=\(lease)"] {
            let again = try fixture.answer(.post, "/groups/g/join?worker=a" + renewal)
            #expect(again.status == 200 && again.json["tokens"] == first.json["tokens"])
        }

        let second = try fixture.answer(.post, "/groups/g/join?worker=a")
        #expect(second.status == 201 && second.json["lease"]?.string != lease)
        #expect(numbers(second.json["partitions"]) == [])
        #expect(try fixture.get("/groups/g/check?partition=0&token=\(token)")?.code == "fence_stale")
        #expect(try fixture.answer(.post, "/leases/\(lease)/renew").status == 404)
        #expect(try fixture.answer(.delete, "/leases/\(lease)").status == 200)
        let inherited = try #require(try fixture.get("/groups/g/assignment?worker=a"))
        #expect(numbers(inherited.json["partitions"]) == [0, 1, 2, 3])
        #expect(numbers(inherited.json["tokens"])?.allSatisfy { $0 ?? 0 > token } == true)
        let back = try fixture.answer(.post, "/groups/g/join?worker=a&hold&lease=\(lease)")
        #expect(back.status == 409 && back.code == "member_fenced")
        #expect(try fixture.get("/groups/g/assignment?worker=a&lease=\(lease)")?.code == "member_fenced")
        #expect(try fixture.answer(.post, "/groups/g/join?worker=b&lease=\(lease)").code == "not_a_member")
    }

    @Test func `a replaced member's requests are rejected, with its lease or without one`() throws {
        var fixture = Fixture()
        _ = try fixture.answer(.put, "/groups/g")
        func post(_ rest: String) throws -> HTTP.Response { try fixture.answer(.post, "/groups/g/" + rest) }
        let old = try #require(try post("join?worker=a").json["lease"]?.string)
        let successor = try post("join?worker=a").json
        let new = try #require(successor["lease"]?.string)
        let sync = "sync?worker=a&generation=\(try #require(successor["generation"]?.integer))"
        for target in ["leave?worker=a&lease=\(old)", sync, sync + "&lease=\(old)"] {
            #expect(try post(target).code == "member_fenced")
        }
        #expect(immediate(.post, "/groups/g/leave?worker=a")?.json["parameter"]?.string == "lease")
        #expect(try post(sync + "&lease=\(new)").status == 200)
        #expect(try post("leave?worker=a&lease=\(new)").status == 200)
    }

    @Test func `failed group requests return specific error codes and change nothing`() throws {
        var fixture = Fixture()
        for target in ["join?worker=a", "sync?worker=a&generation=1", "leave?worker=a&lease=l-1"] {
            #expect(try fixture.answer(.post, "/groups/g/\(target)").code == "group_not_found")
        }
        #expect(try fixture.get("/groups/g")?.code == "group_not_found")
        _ = try fixture.answer(.put, "/groups/g")
        #expect(try fixture.get("/groups")?.json["items"]?[0]?["partitions"]?.integer == 64)
        for target in ["sync?worker=a&generation=1", "leave?worker=a&lease=l-1"] {
            let answer = try fixture.answer(.post, "/groups/g/\(target)")
            #expect(answer.status == 404 && answer.code == "not_a_member")
        }
        #expect(try fixture.get("/groups/g/assignment?worker=a")?.code == "not_a_member")
        #expect(try fixture.get("/groups/g/check?partition=64&token=1")?.status == 400)
        _ = try fixture.answer(.post, "/groups/g/join?worker=a")
        let other = try fixture.answer(.put, "/groups/g?partitions=7")
        #expect(other.status == 409 && other.code == "group_not_empty")
        #expect(try fixture.answer(.put, "/groups/g?strategy=round_robin").status == 200)
    }

    @Test(arguments: [
        "PUT /groups/g?partitions=0", "PUT /groups/g?partitions=4097", "PUT /groups/g?strategy=fair",
        "PUT /groups/g?revocation=1ms", "POST /groups/g/join", "POST /groups/g/join?worker=",
        "POST /groups/g/join?worker=a&ttl=1ms", "POST /groups/g/join?worker=a&on_disconnect=revoke",
        "POST /groups/g/sync?worker=a", "POST /groups/g/sync?worker=a&generation=x",
        "GET /groups/g/assignment?worker=a&wait=1s", "GET /groups/g/check?partition=1",
        "GET /groups/g/check?token=1",
    ]) func `invalid group parameters are rejected immediately with 400`(line: String) throws {
        let parts = line.split(separator: " ").map(String.init)
        let method = try #require(HTTP.Method.allCases.first { $0.name.description == parts[0] })
        let answer = try #require(immediate(method, parts[1]), "\(line)")
        #expect(answer.status == 400 && answer.json["parameter"]?.string != nil, "\(answer.text)")
    }

    @Test func `a member with a held connection is sent its partition assignment`() throws {
        var fixture = Fixture()
        _ = try fixture.answer(.put, "/groups/g?partitions=2")
        let plan = try write(.post, "/groups/g/join?worker=a&hold")
        #expect(plan.hold?.revokesOnDisconnect == false)
        _ = fixture.apply(plan.operation(at: .zero))
        let assignment = try #require(fixture.keyspace.assignment(of: "a", in: "g"))
        let line = try JSONValue(parsing: api.assignmentLine(assignment))
        #expect(numbers(line["partitions"]) == [0, 1] && line["worker"]?.string == "a")
    }
}
