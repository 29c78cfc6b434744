import API
import HTTP
import JSON
import Primitives
import Store
import Testing

private let json = ["Content-Type": "application/json"]

@Suite struct `Task batches` {
    private func add(_ fixture: inout Fixture, _ tasks: String) throws -> HTTP.Response {
        let body = #"{"tasks":[\#(tasks)]}"#
        return try immediate(.post, "/tasks", json, body: body)
            ?? fixture.answer(.post, "/tasks", json, body: body)
    }

    @Test func `tasks in a batch can depend on each other by name, in any order`() throws {
        var fixture = Fixture()
        let old = try fixture.answer(.post, "/tasks", json, body: #"{"kind":"old","dedupe":"d"}"#)
        let id = try #require(old.json["id"]?.string)
        let added = try add(
            &fixture,
            #"{"kind":"deploy","after":["build","\#(id)"]},{"kind":"build","name":"build"},"#
                + #"{"kind":"old","dedupe":"d","name":"é"}"#)
        #expect(added.status == 201)
        let tasks = try #require(added.json["tasks"]?.elements)
        #expect(tasks.map { $0["name"]?.string } == [nil, "build", "é"])
        #expect(tasks.map { $0["state"]?.string } == ["waiting", "ready", "ready"])
        #expect(tasks[2]["id"]?.string == id && tasks[2]["duplicate"]?.bool == true)
        let first = try #require(try fixture.get("/tasks/\(tasks[0]["id"]?.string ?? "")"))
        #expect(first.json["after"]?.elements?.map(\.string) == [id, tasks[1]["id"]?.string])
        let again = try add(&fixture, #"{"kind":"old","dedupe":"d"}"#)
        #expect(again.status == 200)
    }

    @Test func `a dependency cycle or invalid task rejects the whole batch with details`() throws {
        var fixture = Fixture()
        let circle = try add(
            &fixture,
            #"{"kind":"k","after":["a"]},{"kind":"k","name":"a","after":["b"]},"#
                + #"{"kind":"k","name":"b","after":["c"]},{"kind":"k","name":"c","after":["a"]}"#)
        #expect(circle.status == 422 && circle.code == "circular_dependency")
        #expect(circle.json["circle"]?.elements?.map(\.string) == ["a", "b", "c"])
        #expect(circle.json["detail"]?.string?.contains("'a' after 'b' after 'c' after 'a'") == true)
        for (tasks, field) in [
            ("", "tasks"), (#"{"kind":"k"},{}"#, "tasks[1].kind"),
            (#"{"kind":"k","after":["x"]}"#, "tasks[0].after"),
            (#"{"kind":"k","name":"a"},{"kind":"k","name":"a"}"#, "tasks[1].name"),
            (#"{"kind":"k","name":"t-7"}"#, "tasks[0].name"),
            (#"{"kind":"k","priority":300}"#, "tasks[0].priority"),
            (#"{"kind":"k","after":["t-99"]}"#, "after"),
            (Array(repeating: #"{"kind":"k"}"#, count: 1_001).joined(separator: ","), "tasks"),
        ] {
            let refused = try add(&fixture, tasks)
            #expect(
                refused.status == 422 && refused.code == "invalid", "\(tasks.prefix(50)): \(refused.text)")
            #expect(refused.json["errors"]?[0]?["field"]?.string == field)
        }
        let mixed = immediate(.post, "/tasks", json, body: #"{"kind":"k","tasks":[{"kind":"k"}]}"#)
        #expect(mixed?.code == "invalid")
        #expect(
            immediate(.post, "/tasks", json, body: #"{"kind":"k","name":"a"}"#)?.code == "unknown_parameter")
        #expect(try fixture.get("/tasks")?.json["items"]?.elements?.isEmpty == true)
    }
}

@Suite struct `Schedules` {
    @Test func `schedules can be created, read, updated and deleted`() throws {
        var fixture = Fixture()
        let body =
            #"{"cron":"*/5 * * * *","task":{"kind":"k","payload":{"a": 1},"priority":3},"overlap":"skip"}"#
        let made = try fixture.answer(.put, "/schedules/a%20b", json, body: body)
        #expect(made.status == 201 && made.fieldText("Location") == "/schedules/a%20b")
        #expect(
            made.json["schedule"]?.string == "a b" && made.json["next"]?.string?.hasSuffix(":00.000Z") == true
        )
        #expect(try fixture.answer(.put, "/schedules/a%20b", json, body: body).status == 200)
        let shown = try #require(try fixture.get("/schedules/a%20b"))
        #expect(shown.json["cron"]?.string == "*/5 * * * *" && shown.json["overlap"]?.string == "skip")
        #expect(shown.json["task"]?["priority"]?.integer == 3 && shown.text.contains(#"{"a": 1}"#))
        for name in ["b", "c"] {
            let other = #"{"cron":"@daily","task":{"kind":"k"}}"#
            _ = try fixture.answer(.put, "/schedules/\(name)", json, body: other)
        }
        let page = try #require(try fixture.get("/schedules?limit=2"))
        #expect(page.json["items"]?.elements?.map { $0["schedule"]?.string } == ["a b", "b"])
        let rest = try #require(
            try fixture.get("/schedules?limit=2&cursor=\(page.json["next"]?.string ?? "")"))
        #expect(rest.json["items"]?.elements?.count == 1 && rest.json["next"] == nil)
        #expect(try fixture.answer(.delete, "/schedules/b").json["deleted"]?.string == "b")
        #expect(try fixture.answer(.delete, "/schedules/b").code == "schedule_not_found")
        #expect(try fixture.get("/schedules/b")?.code == "schedule_not_found")
    }

    @Test(arguments: [
        (#"{"cron":"0 0 30 2 *","task":{"kind":"k"}}"#, "never_fires", ""),
        (#"{"cron":"* 24 * * *","task":{"kind":"k"}}"#, "invalid", "invalid hour"),
        (#"{"cron":"* * * * mo","task":{"kind":"k"}}"#, "invalid", "invalid day of week"),
        (#"{"cron":"* * * *","task":{"kind":"k"}}"#, "invalid", "not 4"),
        (#"{"cron":"@reboot","task":{"kind":"k"}}"#, "invalid", "@reboot"),
        (#"{"task":{"kind":"k"}}"#, "invalid", "cron is missing"),
        (#"{"cron":"@daily"}"#, "invalid", "task.kind is missing"),
        (#"{"cron":"@daily","task":{"kind":"k"},"overlap":"no"}"#, "invalid", "overlap"),
        (#"{"cron":"@daily","task":{"kind":"k","run_at":"x"}}"#, "unknown_parameter", "task.run_at"),
        (#"{"cron":"@daily","task":{"kind":"k","after":["t-1"]}}"#, "unknown_parameter", "task.after"),
        (#"{"chron":"@daily"}"#, "unknown_parameter", "chron"), (#"["#, "bad_json", ""),
    ])
    func `an invalid schedule is rejected with the reason`(body: String, code: String, part: String) {
        let refused = immediate(.put, "/schedules/s", json, body: body)
        #expect(refused?.code == code && refused?.text.contains(part) == true, "\(refused?.text ?? "taken")")
    }
}
