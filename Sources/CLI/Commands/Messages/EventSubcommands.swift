import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

struct EventsSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "events",
        abstract: "Publish, list and follow events that are gossiped to all nodes.",
        discussion: """
              parley events publish deploy v42
              parley events list --topic deploy
              parley events follow --topic deploy
              parley events show 1-18f2a-7

            Events spread from node to node without a leader or a quorum. They are kept in memory until \
            they expire, and reach nodes that were unreachable at first.
            """,
        subcommands: [Publish.self, List.self, Follow.self, Show.self],
        defaultSubcommand: List.self)

    struct Publish: RequestCommand, AcceptsRawBytes {
        static let configuration = CommandConfiguration(
            commandName: "publish", abstract: "Publish an event; prints its id.")
        @Argument(help: "The event's topic.") var topic: String
        @Argument(help: "The event's body, up to 4 KiB; - for standard input.") var body = "-"
        @Option(help: ArgumentHelp("How long the event is kept. (default: 1h)", valueName: "duration"))
        var ttl: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() throws -> ParleyRequest {
            var request = ParleyRequest("POST", ParleyRequest.path("/events", topic))
            if let ttl { request.query.append(("ttl", ttl)) }
            request.body = try readArgument(body, limit: 4_096)
            return request
        }
    }

    struct List: ListCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the events that one node has received.")
        static let table: Table = Table(
            noun: "event",
            columns: [
                ("EVENT", "id"), ("TOPIC", "topic"), ("FROM", "origin"), ("AGE", "age_ms"), ("BODY", "body"),
            ], paging: .afterID)
        @Option(help: "Only events of this topic.") var topic: String?
        @Option(help: ArgumentHelp("Only events after this position or event id.", valueName: "id"))
        var after: String?
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { eventsRequest(topic, after: after) }
    }

    struct Follow: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "follow", abstract: "Print each event as it arrives, as a line of JSON.",
            discussion: """
                Without --after, starts with the events that the node has. If the node fails, the command \
                continues at the next endpoint, and neither skips nor repeats events. Where events were \
                lost, it prints {"gap":true} and a warning.
                """)
        @Option(help: "Only events of this topic.") var topic: String?
        @Option(help: ArgumentHelp("Only events after this position or event id.", valueName: "id"))
        var after: String?
        @Option(help: ArgumentHelp("Exit after this many events.", valueName: "number")) var max: Int?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws {
            if let max, max < 1 { throw ValidationError("--max \(max): it must be at least 1") }
        }

        func run() throws {
            var poller = try LongPoller(connection)
            var last = after
            var remaining = max ?? .max
            while remaining > 0 {
                var request: ParleyRequest = eventsRequest(topic, after: last)
                request.query.append(("max", "\(min(remaining, 100))"))
                let body: [UInt8] = try poller.poll(request).body
                let page: JSONValue? = try? JSONValue(parsing: body)
                let items: [JSONValue] = page?["items"]?.elements ?? []
                for item in items { remaining -= show(item) }
                // Release 0.5.0 has no positions.
                last = page?["position"]?.string ?? items.last?["id"]?.string ?? last
                guard items.isEmpty else { continue }
                // The next list returns the event that ends this wait.
                request = eventsRequest(topic, after: last)
                request.query += [("max", "1"), ("wait", LongPoller.waitParameter)]
                _ = try poller.poll(request)
            }
        }

        /// Prints an item, and returns the number of events in it.
        private func show(_ item: JSONValue) -> Int {
            Terminal.write(item.serialized(pretty: false) + [10])
            guard item["gap"]?.bool == true else { return 1 }
            printWarning("gap: events of \(item["origin"]?.string ?? "a node") were lost")
            return 0
        }
    }

    struct Show: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract:
                """
                Show which nodes have received an event. Send this command to the node that published the \
                event.
                """
        )
        @Argument(help: "The event's id.") var id: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/events", item: id) }
    }
}

private func eventsRequest(_ topic: String?, after: String?) -> ParleyRequest {
    var request = ParleyRequest("GET", "/events")
    if let topic { request.query.append(("topic", topic)) }
    if let after { request.query.append(("after", after)) }
    return request
}
