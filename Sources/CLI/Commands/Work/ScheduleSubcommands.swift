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

    struct Configure: SetCommand {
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

        func request() throws -> ParleyRequest {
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
            return .json("PUT", ParleyRequest.path("/schedules", name), json.take())
        }
    }

    struct List: PagedListCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the schedules.")
        static let table: Table = Table(
            noun: "schedule",
            columns: [
                ("SCHEDULE", "schedule"), ("TIMES", "cron"), ("KIND", "task.kind"), ("NEXT", "next"),
                ("SKIPPED", "skipped"), ("ZONE", "time_zone"), ("PAUSED", "paused"),
            ])
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/schedules") }
    }

    struct Show: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show a schedule, its next run and its last task.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("GET", "/schedules", item: name) }
    }

    struct Pause: RequestCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "pause", abstract: "Add no tasks until the schedule is resumed.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("POST", "/schedules", item: name, "/pause") }
    }

    struct Resume: RequestCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "resume", abstract: "Continue a paused schedule with its next run.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("POST", "/schedules", item: name, "/resume") }
    }

    struct Trigger: RequestCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "trigger", abstract: "Add a schedule's task now.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("POST", "/schedules", item: name, "/trigger") }
    }

    struct Remove: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a schedule, but keep the tasks that it added.")
        @Argument(help: "The schedule.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("DELETE", "/schedules", item: name) }
    }
}
