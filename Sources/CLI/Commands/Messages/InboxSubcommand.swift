import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

struct InboxSubcommand: ListCommand {
    static let configuration = CommandConfiguration(
        commandName: "inbox",
        abstract: "Show the messages in the inbox of a node or a participant.",
        discussion: """
              parley inbox n2 --wait 10s --take
              parley inbox n2 --follow
              parley inbox n2 --ack 01JDABCDEFGHJKMNPQRSTVWXYZ

            Messages stay in the inbox until they are consumed (--take, --follow) or acknowledged (--ack, \
            --upto). A message is consumed once it is written to standard output, so two commands that \
            read one inbox at the same time can both print it.
            """)
    static let table: Table = Table(
        noun: "message",
        columns: [
            ("MESSAGE", "id"), ("FROM", "from"), ("CHANNEL", "channel"), ("TIME", "time"), ("BODY", "body"),
            ("NOTE", "reason"),
        ], paging: .none)
    @Argument(help: "The node, or the participant.") var name: String
    @Option(help: "Only messages of this channel.") var channel: String?
    @Option(help: ArgumentHelp("The most messages in one read. (default: 10)", valueName: "number")) var max:
        Int?
    @Option(help: ArgumentHelp("How long to wait for a message.", valueName: "duration")) var wait: String?
    @Flag(help: "Remove the messages that are shown.") var take = false
    @Flag(help: "Keep consuming new messages, printing each as a line of JSON.") var follow = false
    @Option(help: ArgumentHelp("Acknowledge this message.", valueName: "id")) var ack: String?
    @Option(help: ArgumentHelp("Acknowledge it and all before it on its channel.", valueName: "id")) var upto:
        String?
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        if let max, max < 1 { throw ValidationError("--max \(max): it must be at least 1") }
        guard ack == nil || upto == nil else { throw ValidationError("--ack and --upto exclude each other") }
        guard ack ?? upto == nil || (max == nil && wait == nil && !take && !follow) else {
            throw ValidationError("--ack and --upto can only be combined with --channel")
        }
    }

    var maxItems: (count: Int, option: String)? { (max ?? 10, "--max") }
    var waiting: Instant.TimeAmount { .seconds(600) }

    func request() -> ParleyRequest {
        let query = queryItems(("channel", channel), ("max", max.map { "\($0)" }), ("wait", wait))
        return ParleyRequest("GET", "/inbox", item: name, query: query)
    }

    func run() throws {
        if ack != nil || upto != nil {
            let query = queryItems(("id", ack), ("upto", upto), ("channel", channel))
            let request: ParleyRequest = ParleyRequest("POST", "/inbox", item: name, "/ack", query: query)
            return printWithWarning(try connection.send(request))
        }
        if follow { return try followMessages() }
        let listing: Listing = try perform()
        show(listing)
        var client: ClusterClient<CurlTransport> = try connection.client()
        for request in listing.items.map(acknowledgement) where take {
            _ = try withClientErrors { () throws(ClientError) in try client.sendChecked(request) }
        }
    }

    private func followMessages() throws {
        var request: ParleyRequest = request()
        var poller = try LongPoller(
            connection, wait: wait.flatMap { DurationArgument(argument: $0) }?.span ?? LongPoller.wait)
        if wait == nil { request.query.append(("wait", LongPoller.waitParameter)) }
        while true {
            let items: [JSONValue] = try JSONValue(parsing: poller.poll(request).body).items("items") ?? []
            Terminal.write(items.flatMap { $0.serialized(pretty: false) + [10] })
            for item in items { _ = try poller.poll(acknowledgement(of: item)) }
        }
    }

    /// Removes exactly this item. `upto` could also cover messages that the read has not shown.
    private func acknowledgement(of item: JSONValue) -> ParleyRequest {
        var request: ParleyRequest = ParleyRequest(
            "POST", ParleyRequest.path("/inbox", name, "/ack"), query: [("id", item.text("id"))])
        // A gap stays for the readers of other channels.
        if let channel, item["gap"] != nil { request.query.append(("channel", channel)) }
        request.isIdempotent = true
        return request
    }
}
