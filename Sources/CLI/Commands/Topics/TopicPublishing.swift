// The commands that send a message, a request or a reply.

import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

struct TopicPublish: RequestCommand, AcceptsRawBytes {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "publish", abstract: "Publish a message, creating the topic if needed.")
    @Argument(help: "The topic.") var topic: String
    @Argument(help: "The message; - for standard input.") var body: String = "-"
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() throws -> ParleyRequest { try post(body, to: ParleyRequest.path("/topics", topic)).traced }
}

struct TopicRequest: ParsableCommand, AcceptsRawBytes {
    private static let maxWait: Instant.TimeAmount = .seconds(600)

    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "request", abstract: "Publish a request, and wait for a subscriber's reply.",
        discussion: """
            Prints the reply unchanged, or with --json the node's response. Exits with 3 if there is no \
            reply; the request stays in the topic. A failover starts the wait again, but publishes nothing.
            """)
    @Argument(help: "The topic.") var topic: String
    @Argument(help: "The request; - for standard input.") var body: String = "-"
    @Option(help: ArgumentHelp("How long to wait for the reply, up to 10m.", valueName: "time"))
    var wait: DurationArgument = DurationArgument(.seconds(10))
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        if wait.span > Self.maxWait { throw ValidationError("--wait must be at most 10m") }
    }

    func run() throws {
        // A repetition must be identical, so it cannot ask for only the rest of the wait.
        let request: ParleyRequest = try post(
            body, to: ParleyRequest.path("/topics", topic, "/request"),
            query: durationQueryItems(("wait", wait))
        ).traced
        var poller: LongPoller = try LongPoller(connection, wait: wait.span)
        let deadline: ContinuousClock.Instant = .now + .milliseconds(wait.span.milliseconds)
        while true {
            let response: ParleyResponse
            do throws(CommandFailure) { response = try poller.poll(request, until: deadline) } catch {
                guard error.code == .unavailable else { throw error }
                guard deadline > .now else {
                    throw CommandFailure(
                        .unavailable, "the request may have been published: \(error.message)")
                }
                // A poller gives up early if no node has ever responded, as none does during the wait.
                poller = try LongPoller(connection, wait: wait.span)
                pauseBeforeReconnecting()
                continue
            }
            let result: JSONValue = try withClientErrors { () throws(ClientError) in try response.json() }
            if let reply = result.bytes("reply") {
                return connection.json ? printResponse(response.body) : Terminal.write(reply)
            }
            // A node responds early when it stops or loses its leader.
            pauseBeforeReconnecting()
            guard deadline <= .now else { continue }
            throw CommandFailure(
                .notFound,
                "no reply within \(wait.defaultValueDescription); the request was published at offset "
                    + "\(result.number("offset") ?? 0)")
        }
    }
}

struct TopicReply: RequestCommand, AcceptsRawBytes {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "reply", abstract: "Reply to a request.",
        discussion: "The first reply wins. For a later one, the response has \"duplicate\":true.")
    @Argument(help: "The topic.") var topic: String
    @Argument(help: "The offset of the request.") var offset: UInt64
    @Argument(help: "The reply; - for standard input.") var body: String = "-"
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() throws -> ParleyRequest {
        let path: String = ParleyRequest.path("/topics", topic, "/reply")
        return try post(body, to: path, query: [("offset", "\(offset)")])
    }
}

/// Returns a POST of the argument's bytes, with an idempotency key so that it can fail over.
private func post(_ argument: String, to path: String, query: [(name: String, value: String?)] = [])
    throws(CommandFailure) -> ParleyRequest
{
    var request: ParleyRequest = ParleyRequest(
        "POST", path, query: query, headers: [("Content-Type", "application/octet-stream")],
        body: try readArgument(argument, limit: 1 << 20))
    request.makeIdempotent()
    return request
}
