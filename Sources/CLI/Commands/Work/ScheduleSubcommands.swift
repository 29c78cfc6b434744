import ArgumentParser
import CLISupport
import JSON
import ParleyClient

struct ScheduleSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedule",
        abstract: "Add tasks on a cron schedule.",
        discussion: """
              parley schedule set nightly '30 4 * * *' backup '{"keep":7}' --skip-overlap
              parley schedule show nightly

            Five fields as in crontab(5): minute, hour, day of month, month, day of week; or \
            @hourly, @daily, @weekly, @monthly, @yearly.

            Times are in UTC, or in the zone of --time-zone. A time that daylight saving skips runs at the \
            change, and a repeated one runs once.
            """,
        subcommands: [
            Configure.self, List.self, Show.self, Pause.self, Resume.self, Trigger.self, Remove.self,
        ])

    struct Configure: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Create or update a schedule.")
        @Argument(help: "The schedule.") var name: String
        @Argument(help: "The cron expression, such as '*/5 * * * *'.") var cron: String
        @OptionGroup var work: TaskSubcommand.TaskArguments
        @OptionGroup var terms: TaskSubcommand.TaskOptions
        @Flag(help: "Skip a run while the previous task is unfinished.") var skipOverlap = false
        @Option(help: ArgumentHelp("The time zone, such as Europe/Berlin. (default: UTC)", valueName: "zone"))
        var timeZone: String?
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            var json = JSONWriter()
            json.beginObject()
            json.field("cron", cron)
            if let timeZone { json.field("time_zone", timeZone) }
            if skipOverlap { json.field("overlap", "skip") }
            json.name("task")
            json.beginObject()
            try work.write(to: &json)
            terms.write(to: &json)
            json.endObject()
            json.endObject()
            try creation.send(
                .json("PUT", ParleyRequest.path("/schedules", name), json.take()), name, connection)
        }
    }

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the schedules.")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try list(ParleyRequest("GET", "/schedules"), as: .schedules, output, connection, page: page)
        }
    }

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show a schedule, its next run and its last task.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try sendAndPrint(ParleyRequest("GET", ParleyRequest.path("/schedules", name)), connection)
        }
    }

    struct Pause: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "pause", abstract: "Add no tasks until the schedule is resumed.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try sendAndPrint(
                ParleyRequest("POST", ParleyRequest.path("/schedules", name, "/pause")), connection)
        }
    }

    struct Resume: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "resume", abstract: "Continue a paused schedule with its next run.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try sendAndPrint(
                ParleyRequest("POST", ParleyRequest.path("/schedules", name, "/resume")), connection)
        }
    }

    struct Trigger: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "trigger", abstract: "Add a schedule's task now.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try sendAndPrint(
                ParleyRequest("POST", ParleyRequest.path("/schedules", name, "/trigger")), connection)
        }
    }

    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a schedule, but keep the tasks that it added.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try sendAndPrint(ParleyRequest("DELETE", ParleyRequest.path("/schedules", name)), connection)
        }
    }
}
