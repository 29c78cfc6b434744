import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

struct TopicSubcommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "topic",
        abstract: "Publish messages to all subscribers of a topic.",
        discussion: """
              parley topic subscribe orders billing
              parley topic publish orders hello
              parley topic read orders --subscriber billing --follow --ack
              parley topic set orders --retention 24h --max-bytes 64MiB
            """,
        subcommands: [
            TopicPublish.self, TopicRead.self, Subscribe.self, Unsubscribe.self, Subscribers.self,
            Acknowledge.self, TopicRequest.self, TopicReply.self, ListTopics.self, Show.self,
            Configure.self, Remove.self,
        ])

    struct Subscribe: RequestCommand {
        enum Start: String, CaseIterable, ExpressibleByArgument { case oldest, next }

        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "subscribe", abstract: "Create a subscriber, and the topic if needed.",
            discussion: "An existing subscriber keeps its cursor, unless --after moves it.")
        @Argument(help: "The topic.") var topic: String
        @Argument(help: "The subscriber.") var subscriber: String
        @Option(help: "A new subscriber's first message. (default: oldest)") var start: Start?
        @Option(help: ArgumentHelp("Put the cursor after this offset.", valueName: "offset"))
        var after: UInt64?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws {
            if start != nil, after != nil { throw ValidationError("use either --start or --after") }
        }

        func request() -> ParleyRequest {
            var request: ParleyRequest = ParleyRequest(
                "PUT", ParleyRequest.path(topic: topic, subscriber: subscriber),
                query: queryItems(("start", start?.rawValue), ("after", after?.description)))
            // A repeated move would undo the acknowledgements since the first one.
            request.isIdempotent = after == nil
            return request
        }
    }

    struct Unsubscribe: RequestCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "unsubscribe", abstract: "Delete a subscriber with its cursor.")
        @Argument(help: "The topic.") var topic: String
        @Argument(help: "The subscriber.") var subscriber: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            ParleyRequest("DELETE", ParleyRequest.path(topic: topic, subscriber: subscriber))
        }
    }

    struct Subscribers: ListCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "subscribers", abstract: "List a topic's subscribers, and how far each is behind.")
        static let table: Table = Table(
            noun: "subscriber",
            columns: [
                ("SUBSCRIBER", "name"), ("OFFSET", "offset"), ("LAG", "lag"), ("GAP", "gap"),
                ("OLDEST", "oldest_published_at"),
            ])
        @Argument(help: "The topic.") var topic: String
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/topics", item: topic, "/subscribers") }
    }

    struct Acknowledge: RequestCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "ack", abstract: "Acknowledge all of a subscriber's messages up to an offset.")
        @Argument(help: "The topic.") var topic: String
        @Argument(help: "The subscriber.") var subscriber: String
        @Argument(help: "The offset of the last processed message.") var offset: UInt64
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { .acknowledgement(of: offset, topic: topic, subscriber: subscriber) }
    }

    struct ListTopics: ListCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "list", abstract: "List the topics.")
        static let table: Table = Table(
            noun: "topic",
            columns: [
                ("TOPIC", "name"), ("MESSAGES", "messages"), ("BYTES", "bytes"), ("AT MOST", "max_bytes"),
                ("RETENTION", "retention_ms"), ("DROPPED", "dropped"), ("LAST OFFSET", "last_offset"),
            ])
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/topics") }
    }

    struct Show: RequestCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "show", abstract: "Show a topic's settings and size.")
        @Argument(help: "The topic.") var topic: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/topics", item: topic) }
    }

    struct Configure: SetCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "set", abstract: "Create or configure a topic; omitted settings are kept.")
        @Argument(help: "The topic.") var topic: String
        @Option(help: ArgumentHelp("Drop messages older than this; 7d in a new topic.", valueName: "time"))
        var retention: DurationArgument?
        @Option(
            help: ArgumentHelp(
                "Drop the oldest messages beyond this size; 64MiB in a new topic.", valueName: "size"))
        var maxBytes: ByteSize?
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var name: String { topic }

        func request() -> ParleyRequest {
            var json: JSONWriter = JSONWriter()
            json.beginObject()
            if let retention { json.field("retention_ms", UInt64(clamping: retention.span.milliseconds)) }
            if let maxBytes { json.field("max_bytes", UInt64(clamping: maxBytes.bytes)) }
            json.endObject()
            let path: String = ParleyRequest.path("/topics", topic)
            return .json("PUT", path, json.take())
        }
    }

    struct Remove: RequestCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a topic with its messages and subscribers.")
        @Argument(help: "The topic.") var topic: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("DELETE", "/topics", item: topic) }
    }
}

extension ParleyRequest {
    /// Returns a path below a subscriber, or below the topic if there is none.
    static func path(topic: String, subscriber: String?, _ rest: String = "") -> String {
        guard let subscriber else { return path("/topics", topic, rest) }
        return path(path("/topics", topic, "/subscribers"), subscriber, rest)
    }

    static func acknowledgement(
        of offset: UInt64, in generation: UInt64? = nil, topic: String, subscriber: String
    ) -> ParleyRequest {
        var request: ParleyRequest = ParleyRequest(
            "POST", path(topic: topic, subscriber: subscriber, "/ack"),
            query: queryItems(("offset", "\(offset)"), ("generation", generation?.description)))
        // It never moves the cursor back.
        request.isIdempotent = true
        return request
    }
}
