import ArgumentParser
import CLISupport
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
            let response: ParleyResponse = try connection.send(request)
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

struct SentSubcommand: RequestCommand {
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

    func request() -> ParleyRequest { ParleyRequest("GET", "/messages", item: id) }
}
