import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

struct SendSubcommand: ParsableCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "send",
        abstract: "Send a message to the inbox of a node or a participant.",
        discussion: """
              parley send n2 hello
              parley send n2,n3 --delivery reliable --ordering fifo --channel orders -
              parley sent 01JDABCDEFGHJKMNPQRSTVWXYZ

            logged: stored on a majority of nodes until it is consumed; it survives crashes, and all \
            recipients see the same order. reliable: resent until it is acknowledged; it arrives once as \
            long as neither process restarts. stubborn: resent until --ttl expires or the message is \
            consumed; it may arrive more than once. unreliable: sent once.
            """)

    enum Delivery: String, ExpressibleByArgument, CaseIterable { case unreliable, stubborn, reliable, logged }
    enum Ordering: String, ExpressibleByArgument, CaseIterable { case none, fifo, causal, total }

    @Argument(help: "A name, a comma-separated list of names, or * for all other nodes.") var to: String
    @Argument(help: "The message; - for standard input.") var body: String
    @Option(help: "The delivery guarantee. (default: logged)") var delivery: Delivery?
    @Option(help: "The delivery order. (default: none)") var ordering: Ordering?
    @Option(help: "The channel, which separates streams of messages.") var channel: String?
    @Option(help: "The sender. (default: the node's name)") var from: String?
    @Option(
        help: ArgumentHelp(
            "When the message expires. (default: never, or 1h if it is not logged)", valueName: "duration"))
    var ttl: String?
    @Option(help: "An idempotency key: retries with the same key deliver the message once.") var key: String?
    @Flag(help: "Wait until the outcome of the delivery is known.") var wait = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard key == nil || !to.contains(",") else {
            throw ValidationError("--key needs a single recipient, or *")
        }
    }

    func run() throws {
        let bytes = try readArgument(body, limit: 64 << 10)
        let names = to.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        for name in names {
            var request = ParleyRequest("POST", ParleyRequest.path("/messages", name))
            let options = [("delivery", delivery?.rawValue), ("ordering", ordering?.rawValue)]
            for (name, value) in options + [("channel", channel), ("from", from), ("ttl", ttl), ("key", key)]
            {
                if let value { request.query.append((name, value)) }
            }
            if wait { request.query.append(("wait", "ack")) }
            request.body = bytes
            // Only the log recognises a key at another node.
            if delivery ?? .logged == .logged, key == nil { request.makeIdempotent() }
            var client = try connection.client()
            let response = try withClientErrors { () throws(ClientError) in try client.sendChecked(request) }
            printResponse(response.body)
            try check(response)
        }
    }

    /// Fails unless every recipient has the message, or may still get it.
    private func check(_ response: ParleyResponse) throws(CommandFailure) {
        let good = wait ? ["delivered", "acked"] : ["delivered", "sent"]
        for delivery in (try? JSONValue(parsing: response.body))?["deliveries"]?.members ?? [] {
            guard let state = delivery.value.string, !good.contains(state) else { continue }
            throw CommandFailure(
                .failure, "the message has not reached '\(delivery.name)': its status is \(state)")
        }
    }
}

struct SentSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sent",
        abstract:
            """
            Show a message's delivery status. Send this command to the node through which the message was \
            sent.
            """
    )
    @Argument(help: "The message's id.") var id: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        try sendAndPrint(ParleyRequest("GET", ParleyRequest.path("/messages", id)), connection)
    }
}

struct InboxSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "inbox",
        abstract: "Show the messages in the inbox of a node or a participant.",
        discussion: """
              parley inbox n2 --wait 10s --take
              parley inbox n2 --follow
              parley inbox n2 --ack 01JDABCDEFGHJKMNPQRSTVWXYZ

            Messages stay in the inbox until they are consumed (--take, --follow) or acknowledged (--ack, \
            --upto).
            """)
    @Argument(help: "The node, or the participant.") var name: String
    @Option(help: "Only messages of this channel.") var channel: String?
    @Option(help: ArgumentHelp("The maximum number of messages. (default: 10)", valueName: "number")) var max:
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

    func run() throws {
        let path = ParleyRequest.path("/inbox", name)
        if ack != nil || upto != nil {
            var query: [(name: String, value: String?)] = ack.map { [("id", $0)] } ?? [("upto", upto)]
            if let channel { query.append(("channel", channel)) }
            return try sendAndPrint(ParleyRequest("POST", path + "/ack", query: query), connection)
        }
        var request = ParleyRequest("GET", path)
        for (name, value) in [("channel", channel), ("max", max.map { "\($0)" }), ("wait", wait)] {
            if let value { request.query.append((name, value)) }
        }
        if take || follow { request.query.append(("ack", "auto")) }
        guard follow else {
            try list(
                request, as: .inbox, output, connection, maxItems: (max ?? 10, "--max"),
                waiting: .seconds(600))
            return
        }
        var poller = try LongPoller(
            connection, wait: wait.flatMap { DurationArgument(argument: $0) }?.span ?? LongPoller.wait)
        if wait == nil { request.query.append(("wait", LongPoller.waitParameter)) }
        while true {
            let body = try poller.poll(request).body
            for item in (try? JSONValue(parsing: body))?["items"]?.elements ?? [] {
                Terminal.write(item.serialized(pretty: false) + [10])
            }
        }
    }
}
