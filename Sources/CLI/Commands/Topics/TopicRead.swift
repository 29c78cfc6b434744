import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

struct TopicRead: ParsableCommand {
    private static let pageSize: Int = 1_000

    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "read", abstract: "Print a topic's messages, one JSON object per line.",
        discussion: """
            Starts at the subscriber's cursor, or else at the oldest message, and prints nothing if there \
            is none. Where retention has removed unread messages, it prints {"offset":N,"gap":true} and a \
            warning.

            --ack acknowledges messages once they are written to standard output. A program that must not \
            lose the messages in its pipe should run parley topic ack itself.
            """)
    @Argument(help: "The topic.") var topic: String
    @Option(help: ArgumentHelp("Start at this subscriber's cursor.", valueName: "name"))
    var subscriber: String?
    @Option(help: ArgumentHelp("Start after this offset.", valueName: "offset")) var after: UInt64?
    @Option(help: ArgumentHelp("How long to wait for the first message.", valueName: "time"))
    var wait: DurationArgument?
    @Option(help: ArgumentHelp("Exit after this many messages and gaps.", valueName: "count")) var max: Int?
    @Flag(help: "Keep printing new messages, also across failovers.") var follow: Bool = false
    @Flag(help: "Move the subscriber's cursor past the printed messages.") var ack: Bool = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        if let max, max < 1 { throw ValidationError("--max must be at least 1") }
        if follow, wait != nil { throw ValidationError("use either --follow or --wait") }
        if ack, subscriber == nil { throw ValidationError("--ack needs --subscriber") }
        if ack, after != nil {
            throw ValidationError(
                "--ack would also acknowledge what --after skips: move the cursor with topic subscribe")
        }
    }

    func run() throws {
        var poller: LongPoller = try LongPoller(
            connection, wait: follow ? LongPoller.wait : min(wait?.span ?? .zero, LongPoller.wait))
        let timeout: Duration = .milliseconds(try connection.client().timeout.milliseconds)
        var waitEnd: ContinuousClock.Instant = .now + .milliseconds(wait?.span.milliseconds ?? 0)
        // After the first page, the position is explicit, so it does not depend on a node or on the cursor.
        var position: UInt64? = after
        var generation: UInt64?
        var remaining: Int = max ?? .max
        var isAwaitingTopic: Bool = false
        while remaining > 0 {
            let pollWait: Instant.TimeAmount = self.pollWait(until: waitEnd)
            let page: JSONValue
            do throws(CommandFailure) {
                let response: ParleyResponse = try poller.poll(
                    request(after: position, in: generation, limit: remaining, wait: pollWait),
                    until: follow ? nil : Swift.max(waitEnd, .now + timeout))
                page = try withClientErrors { () throws(ClientError) in try response.json() }
            } catch {
                // The first message creates the topic. Once it was read, a missing topic has been deleted.
                guard error.message.hasPrefix("topic_not_found"), subscriber == nil,
                    position == nil || isAwaitingTopic, follow || waitEnd > .now
                else { throw error }
                if !isAwaitingTopic { printWarning("the topic does not exist yet; waiting for it") }
                (isAwaitingTopic, position) = (true, 0)
                pauseBeforeReconnecting()
                continue
            }
            (isAwaitingTopic, generation) = (false, page.number("generation"))
            let items: ArraySlice<JSONValue> = (page.items("items") ?? []).prefix(remaining)
            guard let last = items.last?.number("offset") else {
                guard follow || waitEnd > .now else { return }
                position = page.number("offset") ?? position
                continue
            }
            write(items)
            if ack, let subscriber {
                _ = try poller.poll(
                    .acknowledgement(of: last, in: generation, topic: topic, subscriber: subscriber),
                    until: follow ? nil : .now + timeout)
            }
            guard follow || page["more"]?.bool == true else { return }
            (position, remaining, waitEnd) = (last, remaining - items.count, .now)
        }
    }

    /// A long wait is divided into short polls, so that a paused node is noticed.
    private func pollWait(until end: ContinuousClock.Instant) -> Instant.TimeAmount {
        guard !follow else { return LongPoller.wait }
        let milliseconds: Double = ((end - .now) / Duration.milliseconds(1)).rounded(.up)
        return min(.milliseconds(Int(Swift.max(0, milliseconds))), LongPoller.wait)
    }

    private func request(
        after position: UInt64?, in generation: UInt64?, limit: Int, wait: Instant.TimeAmount
    ) -> ParleyRequest {
        ParleyRequest(
            "GET", ParleyRequest.path(topic: topic, subscriber: subscriber, "/messages"),
            query: queryItems(
                ("after", position?.description), ("generation", generation?.description),
                ("limit", "\(min(limit, Self.pageSize))"),
                ("wait", wait > .zero ? "\(wait.milliseconds)ms" : nil)))
    }

    /// Exits the program if standard output fails, so that nothing unwritten is acknowledged.
    private func write(_ items: ArraySlice<JSONValue>) {
        for item in items where item["gap"]?.bool == true {
            printWarning("gap: unread messages up to offset \(item.number("offset") ?? 0) were removed")
        }
        Terminal.write(items.flatMap { $0.serialized() + [UInt8(ascii: "\n")] })
    }
}
