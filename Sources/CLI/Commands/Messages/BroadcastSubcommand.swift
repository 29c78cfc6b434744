import ArgumentParser
import CLISupport
import Glibc
import ParleyClient

struct BroadcastSubcommand: RequestCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "broadcast",
        abstract: "Broadcast a message to the inboxes of all nodes.",
        discussion: """
              parley broadcast --abstraction uniform "maintenance at noon"
              parley broadcast --abstraction atomic --channel orders -

            best_effort: delivered everywhere if the sending node stays up. reliable: delivered by all \
            nodes that stay up, or by none. uniform: delivered by all if any node delivered it, even one \
            that has crashed since. causal: reliable, and after the messages that the sending node had \
            already delivered. atomic: delivered in the same order everywhere, through the Raft log.
            """)

    enum Abstraction: String, ExpressibleByArgument, CaseIterable {
        case bestEffort = "best_effort"
        case reliable, uniform, causal, atomic
    }

    @Option(help: "The delivery guarantee.") var abstraction: Abstraction
    @Option(help: "The channel, which separates streams of messages.") var channel: String?
    @Option(help: "The sender. (default: the node's name)") var from: String?
    @Argument(help: "The message; - for standard input.") var body: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() throws -> ParleyRequest {
        var request = ParleyRequest("POST", "/broadcast", query: [("abstraction", abstraction.rawValue)])
        if let channel { request.query.append(("channel", channel)) }
        if let from { request.query.append(("from", from)) }
        request.body = body.rawBytes
        if body == "-" {
            guard let read = try Terminal.readAll(STDIN_FILENO, limit: 64 << 10) else {
                throw ValidationError("standard input holds more than 65536 bytes")
            }
            request.body = read
        }
        return request
    }
}
