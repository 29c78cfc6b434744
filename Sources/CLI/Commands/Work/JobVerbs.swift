import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

/// Jobs, whose parts many finish together.
struct JobVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "job",
        abstract: "Work in parts that many workers finish together.",
        discussion: """
              parley job create --from 0 --to 1000 --size 100 --combine sum
              parley job run j-7 -- sh -c 'jq "[range(.[0];.[1])]|add"'
              parley job show j-7 --wait 60s

              parley job create a.png b.png c.png --combine merge

            A part or a result that is JSON is taken as it is, anything else as a text.
            """,
        subcommands: [
            Create.self, ListJobs.self, Show.self, Claim.self, Done.self, Fail.self, Cancel.self, Run.self,
        ])

    /// JSON as it is, anything else as a string; nil if it is not even text.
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

    /// Begins a job.
    struct Create: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Begin a job.")
        @Argument(help: "What there is to do, each a part.") var parts: [String] = []
        @Option(help: ArgumentHelp("Instead: the first of many whole numbers.", valueName: "number"))
        var from: Int64?
        @Option(help: ArgumentHelp("What comes after the last one.", valueName: "number")) var to: Int64?
        @Option(help: ArgumentHelp("How many of them are a part. (default: 1)", valueName: "count"))
        var size: UInt64?
        @Option(help: "sum, min, max, count, concat, merge, vote or none.") var combine: String?
        @Option(help: "How many parts have to be done: all, majority or a number.") var quorum: String?
        @Option(help: ArgumentHelp("How long a claim lasts without a sign of life.", valueName: "time"))
        var claimTimeout: TimeSpan?
        @Option(
            help: ArgumentHelp("A part that a worker has for so long goes to another.", valueName: "time"))
        var backupAfter: TimeSpan?
        @Option(help: ArgumentHelp("After so many failures of a part the job fails.", valueName: "count"))
        var maxAttempts: UInt64?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws {
            guard (from == nil) == (to == nil) else { throw ValidationError("--from and --to go together") }
            guard parts.isEmpty != (from == nil) else {
                throw ValidationError("a job has parts, or --from and --to")
            }
            guard size == nil || from != nil else {
                throw ValidationError("--size goes with --from and --to")
            }
        }

        func run() throws {
            var json = JSONWriter()
            json.beginObject()
            if let from, let to {
                json.name("split")
                json.raw("{\"range\":[\(from),\(to)],\"size\":\(size ?? 1)}".utf8)
            } else {
                json.name("parts")
                json.beginArray()
                for part in parts { json.raw(JobVerb.json(part.rawBytes) ?? []) }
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
            try show(.json("POST", "/jobs", json.take()), connection)
        }
    }

    /// Lists the jobs.
    struct ListJobs: ParsableCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the jobs.")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws { try list(Call("GET", "/jobs"), as: .jobs, output, connection, page: page) }
    }

    /// Shows a job.
    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show how far a job is, and what came of it.")
        @Argument(help: "The job.") var job: String
        @Option(help: ArgumentHelp("How long to wait until it is finished.", valueName: "time"))
        var wait: TimeSpan?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            let call = Call("GET", Call.path("/jobs", job), query: pairs(("wait", wait)))
            guard let wait else { return try show(call, connection) }
            var poller = try LongPoller(connection, wait: wait.span)
            printAnswer(try poller.poll(call, until: .now).body)
        }
    }

    /// Claims a part.
    struct Claim: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Claim a part.", discussion: "Exits with 3 if none is to be had.")
        @Argument(help: "The job.") var job: String
        @Option(help: "Who asks. (default: host, process and chance)") var worker: String?
        @Option(help: ArgumentHelp("How long to wait for one.", valueName: "time")) var wait: TimeSpan?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            let query = [("worker", worker ?? HeldRunOptions.owner)] + pairs(("wait", wait))
            var client = try connection.client(waiting: wait?.span ?? .zero)
            let answer = try calling { () throws(ClientError) in
                try client.succeed(Call("POST", Call.path("/jobs", job, "/parts/claim"), query: query))
            }
            if answer.status == 204 { throw CommandFailure(.notFound, "no part of \(job) is to be had") }
            printAnswer(answer.body)
        }
    }

    /// Which part is meant, and what entitles to it.
    struct Held: ParsableArguments {
        @Argument(help: "The job.") var job: String
        @Argument(help: "The part's number.") var part: UInt32
        @Argument(help: "The token that claim printed.") var token: UInt64

        func call(_ rest: String = "", _ body: [UInt8]) -> Call {
            var call = Call(
                "POST", Call.path("/jobs", job, "/parts/\(part)\(rest)"), query: [("token", "\(token)")],
                body: body)
            call.mayRepeat = true
            return call
        }
    }

    /// Gives a part's result.
    struct Done: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "A part is done: give its result.")
        @OptionGroup var held: Held
        @Argument(help: "The result; - for standard input.") var result: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            guard let json = JobVerb.json(try input(result, limit: 1 << 20)) else {
                throw CommandFailure(.failure, "the result is neither JSON nor text")
            }
            try show(held.call("", json), connection)
        }
    }

    /// Says that a part could not be done.
    struct Fail: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "A part could not be done: it is tried again, but not for ever.")
        @OptionGroup var held: Held
        @Argument(help: "Why.") var reason = ""
        @Flag(help: "Don't try again: the whole job fails.") var final = false
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            var call = held.call("/fail", reason.rawBytes)
            if final { call.query.append(("final", nil)) }
            try show(call, connection)
        }
    }

    /// Calls a job off.
    struct Cancel: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Call a job off.")
        @Argument(help: "The job.") var job: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws { try show(Call("DELETE", Call.path("/jobs", job)), connection) }
    }

    /// Works on a job.
    struct Run: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Claim parts and run a command for each, until the job is finished.",
            discussion: """
                The command gets the part on standard input: a text as it is, anything else as JSON. What it \
                prints is the result. If it exits with another code than 0 the part has failed. PARLEY_JOB, \
                PARLEY_PART and PARLEY_FENCING_TOKEN tell it what it works on.

                Prints the job when that is finished, and exits with 1 unless it is completed.
                """)
        @Argument(help: "The job.") var job: String
        @Option(help: "Who works. (default: host, process and chance)") var worker: String?
        @Argument(parsing: .postTerminator, help: "What to run, after --.") var command: [String] = []
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws {
            guard !command.isEmpty else { throw ValidationError("there is no command after --") }
        }

        func run() throws {
            try JobRun.run(job, worker: worker ?? HeldRunOptions.owner, command, connection)
        }
    }
}
