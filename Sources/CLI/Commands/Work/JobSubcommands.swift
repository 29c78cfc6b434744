import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

struct JobSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "job",
        abstract: "Manage jobs, whose parts are processed by many workers.",
        discussion: """
              parley job create --from 0 --to 1000 --size 100 --combine sum
              parley job run j-7 -- sh -c 'jq "[range(.[0];.[1])]|add"'
              parley job show j-7 --wait 60s

              parley job create a.png b.png c.png --combine merge

            A part or a result that is valid JSON is used unchanged; anything else becomes a string.
            """,
        subcommands: [
            Create.self, ListJobs.self, Show.self, Claim.self, Done.self, Fail.self, Cancel.self, Run.self,
        ])

    /// Returns valid JSON unchanged and other text as a JSON string; nil for invalid UTF-8.
    static func json(_ bytes: [UInt8]) -> [UInt8]? {
        do throws(JSONError) {
            var reader = try JSONReader(bytes)
            try reader.skip()
            try reader.finish()
            return bytes
        } catch {
            guard let text = String(validating: bytes, as: UTF8.self) else { return nil }
            return JSONValue.string(text).serialized()
        }
    }

    struct Create: RequestCommand {
        static let configuration = CommandConfiguration(commandName: "create", abstract: "Create a job.")
        @Argument(help: "The job's parts (units of work), one per argument.") var parts: [String] = []
        @Option(
            help: ArgumentHelp(
                "The start of an integer range that is split into parts, instead of listing the parts.",
                valueName: "number"))
        var from: Int64?
        @Option(help: ArgumentHelp("The end of the range (exclusive).", valueName: "number")) var to: Int64?
        @Option(help: ArgumentHelp("The number of integers per part. (default: 1)", valueName: "count"))
        var size: UInt64?
        @Option(
            help: "How the parts' results are combined: sum, min, max, count, concat, merge, vote or none.")
        var combine: String?
        @Option(help: "How many parts must complete: all, majority or a number.") var quorum: String?
        @Option(help: ArgumentHelp("How long a claim lasts without a heartbeat.", valueName: "time"))
        var claimTimeout: DurationArgument?
        @Option(
            help: ArgumentHelp(
                "If a part is still unfinished after this time, also give it to a second worker.",
                valueName: "time"))
        var backupAfter: DurationArgument?
        @Option(help: ArgumentHelp("Fail the job after this many failures of one part.", valueName: "count"))
        var maxAttempts: UInt64?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws {
            guard (from == nil) == (to == nil) else {
                throw ValidationError("--from and --to must be used together")
            }
            guard parts.isEmpty != (from == nil) else {
                throw ValidationError("specify either parts, or --from and --to")
            }
            guard size == nil || from != nil else {
                throw ValidationError("--size needs --from and --to")
            }
        }

        func request() -> ParleyRequest {
            var json = JSONWriter()
            json.beginObject()
            if let from, let to {
                json.name("split")
                json.raw("{\"range\":[\(from),\(to)],\"size\":\(size ?? 1)}".utf8)
            } else {
                json.name("parts")
                json.beginArray()
                for part in parts { json.raw(JobSubcommand.json(part.rawBytes) ?? []) }
                json.endArray()
            }
            if let combine { json.field("combine", combine) }
            if let quorum {
                if let count = Int64(quorum) {
                    json.field("quorum", count)
                } else {
                    json.field("quorum", quorum)
                }
            }
            if let claimTimeout { json.field("timeout_ms", claimTimeout.span.milliseconds) }
            if let backupAfter { json.field("backup_after_ms", backupAfter.span.milliseconds) }
            if let maxAttempts { json.field("max_attempts", maxAttempts) }
            json.endObject()
            return .json("POST", "/jobs", json.take())
        }
    }

    struct ListJobs: PagedListCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the jobs.")
        static let table: Table = Table(
            noun: "job",
            columns: [
                ("JOB", "id"), ("STATE", "state"), ("DONE", "done"), ("OF", "of"), ("CLAIMED", "claimed"),
                ("OPEN", "open"), ("BEGUN", "created_at"),
            ])
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/jobs") }
    }

    struct Show: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show a job's progress and result.")
        @Argument(help: "The job.") var job: String
        @Option(help: ArgumentHelp("How long to wait for the job to finish.", valueName: "time"))
        var wait: DurationArgument?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            ParleyRequest("GET", "/jobs", item: job, query: durationQueryItems(("wait", wait)))
        }

        func run() throws {
            guard let wait else { return try show(perform()) }
            var poller = try LongPoller(connection, wait: wait.span)
            printResponse(try poller.poll(request(), until: .now).body)
        }
    }

    struct Claim: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "claim", abstract: "Claim one part of a job to work on.",
            discussion: "Exits with 3 if no part is available.")
        @Argument(help: "The job.") var job: String
        @Option(help: "The worker's name. (default: host:pid:random)") var worker: String?
        @Option(help: ArgumentHelp("How long to wait for a part.", valueName: "time")) var wait:
            DurationArgument?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var waiting: Instant.TimeAmount { wait?.span ?? .zero }

        func request() -> ParleyRequest {
            let query =
                [("worker", worker ?? LockedCommandOptions.defaultOwner)] + durationQueryItems(("wait", wait))
            return ParleyRequest("POST", "/jobs", item: job, "/parts/claim", query: query)
        }

        func show(_ response: ParleyResponse) throws {
            if response.status == 204 { throw CommandFailure(.notFound, "no part of \(job) is available") }
            printResponse(response.body)
        }
    }

    /// The arguments that identify a claimed part (unit of work) of a job.
    struct ClaimedPartArguments: ParsableArguments {
        @Argument(help: "The job.") var job: String
        @Argument(help: "The part's number.") var part: UInt32
        @Argument(help: "The claim's token, as printed by 'job claim'.") var token: UInt64

        func request(_ rest: String = "", _ body: [UInt8]) -> ParleyRequest {
            var request = ParleyRequest(
                "POST", ParleyRequest.path("/jobs", job, "/parts/\(part)\(rest)"),
                query: [("token", "\(token)")],
                body: body)
            request.isIdempotent = true
            return request
        }
    }

    struct Done: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "done", abstract: "Complete a part with its result.")
        @OptionGroup var held: ClaimedPartArguments
        @Argument(help: "The result; - for standard input.") var result: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() throws -> ParleyRequest {
            guard let json = JobSubcommand.json(try readArgument(result, limit: 1 << 20)) else {
                throw CommandFailure(.failure, "the result is neither JSON nor text")
            }
            return held.request("", json)
        }
    }

    struct Fail: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "fail",
            abstract: "Report that a part failed; it is retried a limited number of times.")
        @OptionGroup var held: ClaimedPartArguments
        @Argument(help: "Why.") var reason = ""
        @Flag(help: "Fail the whole job instead of retrying.") var final = false
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            var request = held.request("/fail", reason.rawBytes)
            if final { request.query.append(("final", nil)) }
            return request
        }
    }

    struct Cancel: RequestCommand {
        static let configuration = CommandConfiguration(commandName: "cancel", abstract: "Cancel a job.")
        @Argument(help: "The job.") var job: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("DELETE", "/jobs", item: job) }
    }

    struct Run: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "run",
            abstract: "Claim parts and run a command for each, until the job is finished.",
            discussion: """
                The command gets the part on standard input: a string as plain text, anything else as \
                JSON. Its output is the result. A non-zero exit code fails the part. PARLEY_JOB, \
                PARLEY_PART and PARLEY_FENCING_TOKEN identify the part.

                Prints the job when it has finished, and exits with 1 unless it completed successfully.
                """)
        @Argument(help: "The job.") var job: String
        @Option(help: "The worker's name. (default: host:pid:random)") var worker: String?
        @Argument(parsing: .postTerminator, help: "The command to run, after --.") var command: [String] = []
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws {
            guard !command.isEmpty else { throw ValidationError("there is no command after --") }
        }

        func run() throws {
            try JobRun.run(job, worker: worker ?? LockedCommandOptions.defaultOwner, command, connection)
        }
    }
}
