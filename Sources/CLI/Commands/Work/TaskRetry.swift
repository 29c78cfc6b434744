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
        try sendAndPrint(ParleyRequest("POST", ParleyRequest.path("/tasks", id, "/retry")), connection)
    }

    private var startTime: String? {
        guard let since, let age = DurationArgument(argument: since) else { return since }
        return WallTime(milliseconds: Clock.wallTime().milliseconds - age.span.milliseconds).rfc3339
    }

    private func retryFailed() throws(CommandFailure) {
        var client: ClusterClient<CurlTransport> = try connection.client()
        let start: String? = startTime
        var retried: Int = 0
        var skipped: Int = 0
        var cursor: String?
        var kinds: [String] =
            kind?.split(separator: ",", omittingEmptySubsequences: false).map(String.init) ?? []
        repeat {
            var request: ParleyRequest = ParleyRequest(
                "POST", "/tasks/retry",
                query: queryItems(("kind", kinds.first), ("since", start), ("cursor", cursor)))
            request.headers = [("Idempotency-Key", "retry-\(UInt64.random(in: 0 ... .max))")]
            request.isIdempotent = true
            do throws(ClientError) {
                let page: JSONValue = try client.sendChecked(request).json()
                retried += Int(clamping: page.number("retried") ?? 0)
                skipped += Int(clamping: page.number("skipped") ?? 0)
                cursor = page.text("next")
            } catch {
                var failure: CommandFailure = CommandFailure(error)
                if retried > 0 { failure.message += " (after retrying \(formatCount(retried, "task")))" }
                throw failure
            }
            if cursor == nil { kinds = Array(kinds.dropFirst()) }
        } while cursor != nil || !kinds.isEmpty
        if connection.json { return Terminal.line(#"{"retried":\#(retried),"skipped":\#(skipped)}"#) }
        let rest: String = skipped == 0 ? "" : "; skipped \(skipped) with a failed or cancelled dependency"
        Terminal.line("retried \(formatCount(retried, "task"))\(rest)")
    }
}
