import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

struct TaskSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "task",
        abstract: "Add tasks for workers and track their progress.",
        discussion: """
              parley task add thumb '{"f":"a.png"}' --max-attempts 5
              parley task wait t-7                             # prints its result
              parley task batch tasks.json             # they may depend on each other
              parley task list --state failed
              parley task retry --all --since 12h

            To run a command for each task, use parley worker. To process tasks manually:
              parley task claim --worker w1 --kinds thumb --wait 1m
              parley task complete t-7 --token 9 done
            """,
        subcommands: [
            Add.self, Batch.self, List.self, Counts.self, Show.self, Wait.self, TaskCancel.self,
            TaskRetry.self,
            Claim.self, Heartbeat.self, Complete.self, Fail.self, Release.self,
        ])

    /// A task's options other than its kind and payload.
    struct TaskOptions: ParsableArguments {
        @Option(help: ArgumentHelp("The labels that a worker must have.", valueName: "label,…")) var labels:
            String?
        @Option(help: "The task's priority, from 0 to 255; higher values run first.") var priority: UInt8?
        @Option(help: ArgumentHelp("The maximum number of attempts. (default: 3)", valueName: "count"))
        var maxAttempts: Int?
        @Option(
            help: ArgumentHelp(
                "How long a claim lasts without a heartbeat. (default: 30s)", valueName: "time"))
        var claimTime: DurationArgument?
        @Option(help: ArgumentHelp("Stop and fail an attempt after this time.", valueName: "time"))
        var timeLimit: DurationArgument?
        @Option(help: ArgumentHelp("The delay after the first failure. (default: 1s)", valueName: "time"))
        var backoff: DurationArgument?
        @Option(help: ArgumentHelp("The delay doubles up to this time. (default: 5m)", valueName: "time"))
        var maxBackoff: DurationArgument?
        @Option(help: ArgumentHelp("Delay the task by this time.", valueName: "time")) var delay:
            DurationArgument?

        func write(to json: inout JSONWriter) {
            if let labels { json.list("labels", labels) }
            if let priority { json.field("priority", UInt64(priority)) }
            if let maxAttempts { json.field("max_attempts", maxAttempts) }
            if let claimTime { json.field("timeout_ms", claimTime.span.milliseconds) }
            if let timeLimit { json.field("time_limit_ms", timeLimit.span.milliseconds) }
            if let backoff { json.field("backoff_ms", backoff.span.milliseconds) }
            if let maxBackoff { json.field("max_backoff_ms", maxBackoff.span.milliseconds) }
            if let delay { json.field("delay_ms", delay.span.milliseconds) }
        }
    }

    /// A task's kind and payload.
    struct TaskArguments: ParsableArguments {
        @Argument(help: "The task's kind.") var kind: String
        @Argument(help: "The payload, as JSON; - for standard input.") var payload: String?

        func write(to json: inout JSONWriter) throws {
            json.field("kind", kind)
            guard let payload else { return }
            let bytes = try readJSONArgument(payload)
            // Check that the payload is valid JSON, because it is embedded in the request unchanged.
            do {
                var reader: JSONReader = try JSONReader(bytes)
                try reader.skip()
                try reader.finish()
            } catch {
                throw ValidationError(
                    "the payload must be JSON: put text in quotation marks, as in '\"text\"'")
            }
            json.name("payload")
            json.raw(bytes)
        }
    }

    struct Add: RequestCommand {
        static let configuration = CommandConfiguration(commandName: "add", abstract: "Add a task.")
        @OptionGroup var work: TaskArguments
        @OptionGroup var terms: TaskOptions
        @Option(help: ArgumentHelp("The tasks that must complete first.", valueName: "id,…")) var after:
            String?
        @Option(help: ArgumentHelp("The earliest start, such as 2026-11-23T10:00:00Z.", valueName: "time"))
        var at: String?
        @Option(help: ArgumentHelp("A deduplication id.", valueName: "id")) var dedupe: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() throws -> ParleyRequest {
            var json = JSONWriter()
            json.beginObject()
            try work.write(to: &json)
            terms.write(to: &json)
            if let after { json.list("after", after) }
            if let at { json.field("run_at", at) }
            if let dedupe { json.field("dedupe", dedupe) }
            json.endObject()
            return .json("POST", "/tasks", json.take()).traced
        }
    }

    struct Batch: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "batch",
            abstract: "Add several tasks atomically; they may depend on each other by name.")
        @Argument(help: "{\"tasks\":[…]} as in POST /tasks, or its file; - for standard input.") var tasks:
            String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            let input: JSONInput = try JSONInput(tasks, limit: 16 << 20)
            var client: ClusterClient<CurlTransport> = try connection.client()
            let response: ParleyResponse = try input.namingLine { () throws(ClientError) in
                try client.sendChecked(.json("POST", "/tasks", input.bytes).traced)
            }
            printResponse(response.body)
        }
    }

    struct List: PagedListCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List tasks, the oldest first.")
        static let table: Table = Table(
            noun: "task",
            columns: [
                ("TASK", "id"), ("STATE", "state"), ("KIND", "kind"), ("ATTEMPTS", "attempts"),
                ("WORKER", "worker"), ("ADDED", "created_at"), ("FINISHED", "finished_at"),
                ("CAUSE", "cause"),
            ])
        @Option(help: "Only tasks in this state: waiting, ready, claimed, completed, failed or cancelled.")
        var state: String?
        @Option(help: "Only tasks of this kind.") var kind: String?
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            ParleyRequest("GET", "/tasks", query: queryItems(("state", state), ("kind", kind)))
        }
    }

    struct Counts: PagedListCommand {
        static let configuration = CommandConfiguration(
            commandName: "counts", abstract: "Count the tasks by kind and state.")
        static let table: Table = Table(
            noun: "kind",
            columns: ["kind", "waiting", "ready", "claimed", "completed", "failed", "cancelled"].map {
                ($0.uppercased(), $0)
            })
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/tasks/counts") }
    }

    struct Show: RequestCommand {
        static let configuration = CommandConfiguration(commandName: "show", abstract: "Show a task.")
        @Argument(help: "The task's id.") var id: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("GET", "/tasks", item: id) }
    }

    struct Wait: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "wait", abstract: "Wait until a task is finished, and print its result.",
            discussion: "Exits with 1 if the task failed or was cancelled, and with 75 on a timeout.")
        @Argument(help: "The task's id.") var id: String
        @Option(help: ArgumentHelp("How long to wait. (default: until it finishes)", valueName: "time"))
        var wait: DurationArgument?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            var poller = try LongPoller(connection)
            let end = wait.map { ContinuousClock.now + .milliseconds($0.span.milliseconds) }
            while true {
                let remaining = end.map { max(0, ($0 - ContinuousClock.now) / .milliseconds(1)) } ?? .infinity
                let part = Int(min(remaining, Double(LongPoller.wait.milliseconds)))
                let request = ParleyRequest(
                    "GET", ParleyRequest.path("/tasks", id), query: [("wait", "\(part)ms")])
                let response = try poller.poll(request, until: end)
                let json = try withClientErrors { () throws(ClientError) in try response.json() }
                let state = json.text("state") ?? ""
                switch state {
                case "completed":
                    if connection.json { return printResponse(response.body) }
                    return Terminal.write(json.bytes("result") ?? [])
                case "failed", "cancelled":
                    if connection.json { printResponse(response.body) }
                    let reason = json.bytes("reason").map { ": " + Terminal.printable($0) } ?? ""
                    throw CommandFailure(.failure, "\(id) is \(state)\(reason)")
                default:
                    if remaining <= 0 { throw CommandFailure(.notAcquired, "\(id) is still \(state)") }
                }
            }
        }
    }

    struct Claim: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "claim", abstract: "Claim one or more tasks.",
            discussion: "Exits with 3 if no task is available.")
        @Option(help: "The worker's name. (default: host:pid:random)") var worker: String?
        @Option(help: ArgumentHelp("Claim only tasks of these kinds. (default: all)", valueName: "kind,…"))
        var kinds: String?
        @Option(help: ArgumentHelp("The maximum number of tasks.", valueName: "count")) var max: Int?
        @Option(help: ArgumentHelp("How long to wait for a task.", valueName: "time")) var wait:
            DurationArgument?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var waiting: Instant.TimeAmount { wait?.span ?? .zero }

        func request() -> ParleyRequest {
            let query =
                queryItems(
                    ("worker", worker ?? LockedCommandOptions.defaultOwner), ("kinds", kinds),
                    ("max", max.map { "\($0)" })
                )
                + durationQueryItems(("wait", wait))
            return ParleyRequest("POST", "/tasks/claim", query: query)
        }

        func show(_ response: ParleyResponse) throws {
            if response.status == 204 { throw CommandFailure(.notFound, "no task is available") }
            printResponse(response.body)
        }
    }

    /// The arguments that identify a claimed task.
    struct ClaimedTaskArguments: ParsableArguments {
        @Argument(help: "The task's id.") var id: String
        @Option(help: "The claim's token, as printed by 'task claim'.") var token: UInt64

        func request(_ action: String, _ query: [(name: String, value: String?)] = []) -> ParleyRequest {
            ParleyRequest(
                "POST", ParleyRequest.path("/tasks", id, action), query: [("token", "\(token)")] + query)
        }
    }

    struct Heartbeat: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "heartbeat", abstract: "Renew a claim, and optionally report progress.")
        @OptionGroup var task: ClaimedTaskArguments
        @Argument(help: "The task's progress.") var progress: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest {
            var request = task.request(progress == nil ? "/heartbeat" : "/progress")
            request.body = progress.map(\.rawBytes)
            return request
        }
    }

    struct Complete: RequestCommand, AcceptsRawBytes {
        static let configuration = CommandConfiguration(commandName: "complete", abstract: "Complete a task.")
        @OptionGroup var task: ClaimedTaskArguments
        @Argument(help: "The result; - for standard input.") var result: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() throws -> ParleyRequest {
            var request = task.request("/complete")
            request.body = try result.map { try readArgument($0) }
            return request
        }
    }

    struct Fail: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "fail", abstract: "Report that a task failed; it is retried later.")
        @OptionGroup var task: ClaimedTaskArguments
        @Argument(help: "Why the task failed.") var reason: String?
        @Flag(help: "Do not retry the task.") var final = false
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest {
            var request = task.request("/fail", final ? [("final", nil)] : [])
            request.body = reason.map(\.rawBytes)
            return request
        }
    }

    struct Release: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "release", abstract: "Give up a claimed task, without counting this as an attempt.")
        @OptionGroup var task: ClaimedTaskArguments
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { task.request("/release") }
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
