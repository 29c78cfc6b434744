import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Platform
import Primitives

struct TaskRetry: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "retry", abstract: "Run a failed or cancelled task again, or all failed tasks.")

    @Argument(help: "The task's id.") var id: String?
    @Flag(help: "Retry all failed tasks.") var all: Bool = false
    @Option(
        name: [.long, .customLong("kinds")],
        help: ArgumentHelp("Retry the failed tasks of these kinds.", valueName: "kind,…")) var kind: String?
    @Option(
        help: ArgumentHelp(
            "Retry the tasks that failed since this timestamp, or within a duration such as 12h.",
            valueName: "time"))
    var since: String?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard (id == nil) == (all || kind != nil || since != nil) else {
            throw ValidationError("specify either an <id>, or --all, --kind or --since")
        }
    }

    func run() throws {
        guard let id else { return try retryFailed() }
        printWithWarning(try connection.send(ParleyRequest("POST", "/tasks", item: id, "/retry")))
    }

    private var startTime: String? {
        guard let since, let age = DurationArgument(argument: since) else { return since }
        return WallTime(milliseconds: Clock.wallTime().milliseconds - age.span.milliseconds).rfc3339
    }

    private func retryFailed() throws(CommandFailure) {
        let (retried, skipped) = try changeTasks(
            "/tasks/retry", counting: "retried", kinds: kind, filter: ("since", startTime), connection)
        if connection.json { return Terminal.line(#"{"retried":\#(retried),"skipped":\#(skipped)}"#) }
        let rest: String =
            skipped == 0 ? "" : "; skipped \(skipped) with a failed or cancelled dependency, or added again"
        Terminal.line("retried \(formatCount(retried, "task"))\(rest)")
    }
}

struct TaskCancel: ParsableCommand {
    enum State: String, CaseIterable, ExpressibleByArgument { case waiting, ready, claimed }

    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "cancel", abstract: "Cancel one task or many, even if they are claimed.")

    @Argument(help: "The task's id.") var id: String?
    @Flag(help: "Cancel all unfinished tasks.") var all: Bool = false
    @Option(
        name: [.long, .customLong("kinds")],
        help: ArgumentHelp("Cancel the tasks of these kinds.", valueName: "kind,…")) var kind: String?
    @Option(help: "Cancel the tasks in this state.") var state: State?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard (id == nil) == (all || kind != nil || state != nil) else {
            throw ValidationError("specify either an <id>, or --all, --kind or --state")
        }
    }

    func run() throws {
        if let id {
            return printWithWarning(try connection.send(ParleyRequest("DELETE", "/tasks", item: id)))
        }
        let (count, _) = try changeTasks(
            "/tasks/cancel", counting: "cancelled", kinds: kind,
            filter: state.map { ("state", $0.rawValue) } ?? ("all", "true"), connection)
        Terminal.line(
            connection.json ? #"{"cancelled":\#(count)}"# : "cancelled \(formatCount(count, "task"))")
    }
}

/// Requests every page for each of the comma-separated kinds, and adds up the responses' counts.
private func changeTasks(
    _ path: String, counting field: String, kinds: String?, filter: (String, String?),
    _ connection: ClientOptions
) throws(CommandFailure) -> (count: Int, skipped: Int) {
    var client: ClusterClient<CurlTransport> = try connection.client()
    var count: Int = 0
    var skipped: Int = 0
    var cursor: String?
    var kinds: [String] =
        kinds?.split(separator: ",", omittingEmptySubsequences: false).map(String.init) ?? []
    repeat {
        var request: ParleyRequest = ParleyRequest(
            "POST", path, query: queryItems(("kind", kinds.first), filter, ("cursor", cursor)))
        request.headers = [("Idempotency-Key", "tasks-\(UInt64.random(in: 0 ... .max))")]
        request.isIdempotent = true
        do throws(ClientError) {
            let page: JSONValue = try client.sendChecked(request).json()
            count += Int(clamping: page.number(field) ?? 0)
            skipped += Int(clamping: page.number("skipped") ?? 0)
            cursor = page.text("next")
        } catch {
            var failure: CommandFailure = CommandFailure(error)
            if count > 0 { failure.message += " (\(formatCount(count, "task")) \(field) so far)" }
            throw failure
        }
        if cursor == nil { kinds = Array(kinds.dropFirst()) }
    } while cursor != nil || !kinds.isEmpty
    return (count, skipped)
}
