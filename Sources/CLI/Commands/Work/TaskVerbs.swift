import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

struct TaskVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "task",
        abstract: "Add tasks for workers and track their progress.",
        discussion: """
              parley task add thumb '{"f":"a.png"}' --max-attempts 5
              parley task wait t-7                             # prints its result
              parley task batch - <tasks.json          # they may depend on each other
              parley task list --state failed

            To run a command for each task, use parley worker. To process tasks manually:
              parley task claim --worker w1 --kinds thumb --wait 1m
              parley task complete t-7 --token 9 done
            """,
        subcommands: [
            Add.self, Batch.self, List.self, Show.self, Wait.self, Cancel.self, Claim.self, Heartbeat.self,
            Complete.self, Fail.self, Release.self,
        ])

    /// A task's options other than its kind and payload.
    struct Terms: ParsableArguments {
        @Option(help: ArgumentHelp("The labels that a worker must have.", valueName: "label,…")) var labels:
            String?
        @Option(help: "0 to 255; higher values run first.") var priority: UInt8?
        @Option(help: ArgumentHelp("The maximum number of attempts. (default: 3)", valueName: "count"))
        var maxAttempts: Int?
        @Option(
            help: ArgumentHelp(
                "How long a claim lasts without a heartbeat. (default: 30s)", valueName: "time"))
        var claimTime: TimeSpan?
        @Option(help: ArgumentHelp("Delay the task by this time.", valueName: "time")) var delay: TimeSpan?

        func write(to json: inout JSONWriter) {
            if let labels { json.list("labels", labels) }
            if let priority { json.field("priority", UInt64(priority)) }
            if let maxAttempts { json.field("max_attempts", maxAttempts) }
            if let claimTime { json.field("timeout_ms", claimTime.span.milliseconds) }
            if let delay { json.field("delay_ms", delay.span.milliseconds) }
        }
    }

    /// A task's kind and payload.
    struct Work: ParsableArguments {
        @Argument(help: "The task's kind.") var kind: String
        @Argument(help: "The payload, as JSON; - for standard input.") var payload: String?

        func write(to json: inout JSONWriter) throws {
            json.field("kind", kind)
            guard let payload else { return }
            let bytes = try document(payload)
            // The payload is embedded in the request unchanged.
            guard (try? JSONValue(parsing: bytes)) != nil else {
                throw ValidationError(
                    "the payload must be JSON: put text in quotation marks, as in '\"text\"'")
            }
            json.name("payload")
            json.raw(bytes)
        }
    }

    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Add a task.")
        @OptionGroup var work: Work
        @OptionGroup var terms: Terms
        @Option(help: ArgumentHelp("The tasks that must complete first.", valueName: "id,…")) var after:
            String?
        @Option(help: ArgumentHelp("The earliest start, such as 2026-11-23T10:00:00Z.", valueName: "time"))
        var at: String?
        @Option(help: ArgumentHelp("A deduplication id.", valueName: "id")) var dedupe: String?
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

    struct Batch: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add several tasks atomically; they may depend on each other by name.")
        @Argument(help: "The body of POST /tasks; - for standard input.") var tasks: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(.json("POST", "/tasks", try document(tasks)), connection) }
    }

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List tasks, the oldest first.")
        @Option(help: "waiting, ready, claimed, completed, failed or cancelled.") var state: String?
        @Option(help: "Only tasks of this kind.") var kind: String?
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            let call = Call("GET", "/tasks", query: given(("state", state), ("kind", kind)))
            try list(call, as: .tasks, output, connection, page: page)
        }
    }

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Show a task.")
        @Argument(help: "The task's id.") var id: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("GET", Call.path("/tasks", id)), connection) }
    }

    struct Wait: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Wait until a task is finished, and print its result.",
            discussion: "Exits with 1 if the task failed or was cancelled, and with 75 on a timeout.")
        @Argument(help: "The task's id.") var id: String
        @Option(help: ArgumentHelp("How long to wait. (default: until it finishes)", valueName: "time"))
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
                    if left <= 0 { throw CommandFailure(.notHad, "\(id) is still \(state)") }
                }
            }
        }
    }

    struct Cancel: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Cancel a task, even if it is claimed.")
        @Argument(help: "The task's id.") var id: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("DELETE", Call.path("/tasks", id)), connection) }
    }

    struct Claim: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Claim one or more tasks.", discussion: "Exits with 3 if no task is available.")
        @Option(help: "The worker's name. (default: host:pid:random)") var worker: String?
        @Option(help: ArgumentHelp("Tasks of these kinds. (default: all)", valueName: "kind,…"))
        var kinds: String?
        @Option(help: ArgumentHelp("The maximum number of tasks.", valueName: "count")) var max: Int?
        @Option(help: ArgumentHelp("How long to wait for a task.", valueName: "time")) var wait: TimeSpan?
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
            if answer.status == 204 { throw CommandFailure(.notFound, "no task is available") }
            printAnswer(answer.body)
        }
    }

    /// The arguments that identify a claimed task.
    struct Claimed: ParsableArguments {
        @Argument(help: "The task's id.") var id: String
        @Option(help: "The token that claim printed.") var token: UInt64

        func call(_ verb: String, _ query: [(name: String, value: String?)] = []) -> Call {
            Call("POST", Call.path("/tasks", id, verb), query: [("token", "\(token)")] + query)
        }
    }

    struct Heartbeat: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Renew a claim, and optionally report progress.")
        @OptionGroup var task: Claimed
        @Argument(help: "The task's progress.") var progress: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            var call = task.call(progress == nil ? "/heartbeat" : "/progress")
            call.body = progress.map(\.rawBytes)
            try show(call, connection)
        }
    }

    struct Complete: ParsableCommand, TakesBytes {
        static let configuration = CommandConfiguration(abstract: "Complete a task.")
        @OptionGroup var task: Claimed
        @Argument(help: "The result; - for standard input.") var result: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            var call = task.call("/complete")
            call.body = try result.map { try input($0) }
            try show(call, connection)
        }
    }

    struct Fail: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Report that a task failed; it is retried later.")
        @OptionGroup var task: Claimed
        @Argument(help: "The reason.") var reason: String?
        @Flag(help: "Do not retry the task.") var final = false
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            var call = task.call("/fail", final ? [("final", nil)] : [])
            call.body = reason.map(\.rawBytes)
            try show(call, connection)
        }
    }

    struct Release: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Release a task without counting an attempt.")
        @OptionGroup var task: Claimed
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(task.call("/release"), connection) }
    }
}

struct ScheduleVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedule",
        abstract: "Add tasks on a cron schedule.",
        discussion: """
              parley schedule set nightly '30 4 * * *' backup '{"keep":7}' --skip-overlap
              parley schedule show nightly

            Five fields as in crontab(5), in UTC: minute, hour, day of month, month, day of week; or \
            @hourly, @daily, @weekly, @monthly, @yearly.
            """,
        subcommands: [Configure.self, List.self, Show.self, Remove.self])

    struct Configure: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Create or update a schedule.")
        @Argument(help: "The schedule.") var name: String
        @Argument(help: "The cron expression, such as '*/5 * * * *'.") var cron: String
        @OptionGroup var work: TaskVerb.Work
        @OptionGroup var terms: TaskVerb.Terms
        @Flag(help: "Skip a run while the previous task is unfinished.") var skipOverlap = false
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

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the schedules.")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try list(Call("GET", "/schedules"), as: .schedules, output, connection, page: page)
        }
    }

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show a schedule, its next run and its last task.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("GET", Call.path("/schedules", name)), connection) }
    }

    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a schedule, but keep the tasks that it added.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("DELETE", Call.path("/schedules", name)), connection) }
    }
}

extension JSONWriter {
    /// Writes a comma-separated list as an array.
    fileprivate mutating func list(_ name: String, _ text: String) {
        self.name(name)
        beginArray()
        for part in text.split(separator: ",") { string(String(part)) }
        endArray()
    }
}
