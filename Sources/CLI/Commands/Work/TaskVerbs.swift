import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

/// Tasks for workers.
struct TaskVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "task",
        abstract: "Add tasks for workers, and see what becomes of them.",
        discussion: """
              parley task add thumb '{"f":"a.png"}' --max-attempts 5
              parley task wait t-7                             # prints its result
              parley task batch - <tasks.json          # they may come after each other
              parley task list --state failed

            A worker that is a command is run by parley worker. What follows is for those that are not:
              parley task claim --worker w1 --kinds thumb --wait 1m
              parley task complete t-7 --token 9 done
            """,
        subcommands: [
            Add.self, Batch.self, List.self, Show.self, Wait.self, Cancel.self, Claim.self, Heartbeat.self,
            Complete.self, Fail.self, Release.self,
        ])

    /// What a task is, beside its kind and payload.
    struct Terms: ParsableArguments {
        @Option(help: ArgumentHelp("What a worker has to have.", valueName: "label,…")) var labels: String?
        @Option(help: "0 to 255: greater ones first.") var priority: UInt8?
        @Option(help: ArgumentHelp("After so many it is given up, 3 unless said.", valueName: "count"))
        var maxAttempts: Int?
        @Option(
            help: ArgumentHelp(
                "For how long a claim lasts without a sign of life, 30s unless said.", valueName: "time"))
        var claimTime: TimeSpan?
        @Option(help: ArgumentHelp("Not before that.", valueName: "time")) var delay: TimeSpan?

        func write(to json: inout JSONWriter) {
            if let labels { json.list("labels", labels) }
            if let priority { json.field("priority", UInt64(priority)) }
            if let maxAttempts { json.field("max_attempts", maxAttempts) }
            if let claimTime { json.field("timeout_ms", claimTime.span.milliseconds) }
            if let delay { json.field("delay_ms", delay.span.milliseconds) }
        }
    }

    /// What is to be done.
    struct Work: ParsableArguments {
        @Argument(help: "What kind of work it is.") var kind: String
        @Argument(help: "What is to be done, as JSON; - for standard input.") var payload: String?

        func write(to json: inout JSONWriter) throws {
            json.field("kind", kind)
            guard let payload else { return }
            let bytes = try document(payload)
            // It stands in the request as it is.
            guard (try? JSONValue(parsing: bytes)) != nil else {
                throw ValidationError("the payload is JSON: text stands in quotation marks, as in '\"text\"'")
            }
            json.name("payload")
            json.raw(bytes)
        }
    }

    /// Adds a task.
    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Add a task.")
        @OptionGroup var work: Work
        @OptionGroup var terms: Terms
        @Option(help: ArgumentHelp("Not before these are completed.", valueName: "id,…")) var after: String?
        @Option(help: ArgumentHelp("Not before this time, as in 2026-11-23T10:00:00Z.", valueName: "time"))
        var at: String?
        @Option(help: ArgumentHelp("Added once for this id.", valueName: "id")) var dedupe: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            var json = JSONWriter()
            json.beginObject()
            try work.write(to: &json)
            terms.write(to: &json)
            if let after { json.list("after", after) }
            if let at { json.field("run_at", at) }
            if let dedupe { json.field("dedupe", dedupe) }
            json.endObject()
            try show(.json("POST", "/tasks", json.take()), connection)
        }
    }

    /// Adds many.
    struct Batch: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add many tasks, all or none, which may come after each other by their names.")
        @Argument(help: "The body of POST /tasks; - for standard input.") var tasks: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(.json("POST", "/tasks", try document(tasks)), connection) }
    }

    /// Lists tasks.
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List tasks, the oldest first.")
        @Option(help: "waiting, ready, claimed, completed, failed or cancelled.") var state: String?
        @Option(help: "Only those of a kind.") var kind: String?
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            let call = Call("GET", "/tasks", query: given(("state", state), ("kind", kind)))
            try list(call, as: .tasks, output, connection, page: page)
        }
    }

    /// Shows a task.
    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Show a task.")
        @Argument(help: "Its id.") var id: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("GET", Call.path("/tasks", id)), connection) }
    }

    /// Waits for a task.
    struct Wait: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Wait until a task is finished, and print its result.",
            discussion: "Exits with 1 if it failed or was cancelled, with 75 if it was not finished in time.")
        @Argument(help: "Its id.") var id: String
        @Option(help: ArgumentHelp("For how long. (default: until it is)", valueName: "time"))
        var wait: TimeSpan?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            var poller = try LongPoller(connection)
            let end = wait.map { ContinuousClock.now + .milliseconds($0.span.milliseconds) }
            while true {
                let left = end.map { max(0, ($0 - ContinuousClock.now) / .milliseconds(1)) } ?? .infinity
                let part = Int(min(left, Double(LongPoller.wait.milliseconds)))
                let call = Call("GET", Call.path("/tasks", id), query: [("wait", "\(part)ms")])
                let answer = try poller.poll(call, until: end)
                let json = try calling { () throws(ClientError) in try answer.json() }
                let state = json.text("state") ?? ""
                switch state {
                case "completed":
                    if connection.json { return printAnswer(answer.body) }
                    return Terminal.write(json.bytes("result") ?? [])
                case "failed", "cancelled":
                    if connection.json { printAnswer(answer.body) }
                    let reason = json.bytes("reason").map { ": " + Terminal.printable($0) } ?? ""
                    throw CommandFailure(.failure, "\(id) is \(state)\(reason)")
                default:
                    if left <= 0 { throw CommandFailure(.notHad, "\(id) is \(state) still") }
                }
            }
        }
    }

    /// Calls a task off.
    struct Cancel: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Call a task off, also one that a worker has.")
        @Argument(help: "Its id.") var id: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("DELETE", Call.path("/tasks", id)), connection) }
    }

    /// Claims tasks.
    struct Claim: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Claim a task, or several.", discussion: "Exits with 3 if there is none.")
        @Option(help: "Who claims. (default: host, process and chance)") var worker: String?
        @Option(help: ArgumentHelp("Tasks of these kinds. (default: all)", valueName: "kind,…"))
        var kinds: String?
        @Option(help: ArgumentHelp("How many at most.", valueName: "count")) var max: Int?
        @Option(help: ArgumentHelp("How long to wait for one.", valueName: "time")) var wait: TimeSpan?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            let query =
                given(
                    ("worker", worker ?? HeldRunOptions.owner), ("kinds", kinds), ("max", max.map { "\($0)" })
                )
                + pairs(("wait", wait))
            var client = try connection.client(waiting: wait?.span ?? .zero)
            let call = Call("POST", "/tasks/claim", query: query)
            let answer = try calling { () throws(ClientError) in try client.succeed(call) }
            if answer.status == 204 { throw CommandFailure(.notFound, "no task") }
            printAnswer(answer.body)
        }
    }

    /// A task that is claimed.
    struct Claimed: ParsableArguments {
        @Argument(help: "The task's id.") var id: String
        @Option(help: "The token that it was claimed with.") var token: UInt64

        func call(_ verb: String, _ query: [(name: String, value: String?)] = []) -> Call {
            Call("POST", Call.path("/tasks", id, verb), query: [("token", "\(token)")] + query)
        }
    }

    /// Gives a sign of life.
    struct Heartbeat: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Begin the time of a claim anew, and say how far it has come.")
        @OptionGroup var task: Claimed
        @Argument(help: "How far it has come.") var progress: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            var call = task.call(progress == nil ? "/heartbeat" : "/progress")
            call.body = progress.map(\.rawBytes)
            try show(call, connection)
        }
    }

    /// Completes a task.
    struct Complete: ParsableCommand, TakesBytes {
        static let configuration = CommandConfiguration(abstract: "A task is done.")
        @OptionGroup var task: Claimed
        @Argument(help: "Its result; - for standard input.") var result: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            var call = task.call("/complete")
            call.body = try result.map { try input($0) }
            try show(call, connection)
        }
    }

    /// Fails a task.
    struct Fail: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "A task could not be done: it is tried again later.")
        @OptionGroup var task: Claimed
        @Argument(help: "The reason.") var reason: String?
        @Flag(help: "Never try it again.") var final = false
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            var call = task.call("/fail", final ? [("final", nil)] : [])
            call.body = reason.map(\.rawBytes)
            try show(call, connection)
        }
    }

    /// Gives a task back.
    struct Release: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Give a task back: that does not count as an attempt.")
        @OptionGroup var task: Claimed
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(task.call("/release"), connection) }
    }
}

/// Tasks that are added again and again.
struct ScheduleVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedule",
        abstract: "Add a task at certain times, again and again.",
        discussion: """
              parley schedule set nightly '30 4 * * *' backup '{"keep":7}' --skip-overlap
              parley schedule show nightly

            Five fields as in crontab(5), in UTC: minute, hour, day of month, month, day of week; or \
            @hourly, @daily, @weekly, @monthly, @yearly.
            """,
        subcommands: [Configure.self, List.self, Show.self, Remove.self])

    /// Makes or changes a schedule.
    struct Configure: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Make or change a schedule.")
        @Argument(help: "The schedule.") var name: String
        @Argument(help: "The times, as in '*/5 * * * *'.") var cron: String
        @OptionGroup var work: TaskVerb.Work
        @OptionGroup var terms: TaskVerb.Terms
        @Flag(help: "Add no task while the last one is not finished.") var skipOverlap = false
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            var json = JSONWriter()
            json.beginObject()
            json.field("cron", cron)
            if skipOverlap { json.field("overlap", "skip") }
            json.name("task")
            json.beginObject()
            try work.write(to: &json)
            terms.write(to: &json)
            json.endObject()
            json.endObject()
            try show(.json("PUT", Call.path("/schedules", name), json.take()), connection)
        }
    }

    /// Lists schedules.
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the schedules.")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try list(Call("GET", "/schedules"), as: .schedules, output, connection, page: page)
        }
    }

    /// Shows a schedule.
    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show a schedule: when it is due next, and what it added last.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("GET", Call.path("/schedules", name)), connection) }
    }

    /// Deletes a schedule.
    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a schedule; the tasks that it added stay.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("DELETE", Call.path("/schedules", name)), connection) }
    }
}

extension JSONWriter {
    /// What stands between commas, as an array.
    fileprivate mutating func list(_ name: String, _ text: String) {
        self.name(name)
        beginArray()
        for part in text.split(separator: ",") { string(String(part)) }
        endArray()
    }
}
