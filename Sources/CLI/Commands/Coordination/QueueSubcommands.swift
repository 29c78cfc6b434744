import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

struct QueueSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "queue",
        abstract: "Send and receive messages through a queue.",
        discussion: """
              parley queue send mail hello
              parley queue receive mail --wait 20s    # the message; its receipt to stderr
              parley queue ack mail 2k-3z
              parley queue set jobs --max-attempts 5 --dead-letter dead --order priority
            """,
        subcommands: [
            Send.self, Receive.self, Acknowledge.self, Nack.self, Extend.self, Show.self, Peek.self,
            Configure.self, Purge.self, Remove.self,
        ])

    struct Send: RequestCommand, AcceptsRawBytes {
        static let configuration = CommandConfiguration(
            commandName: "send", abstract: "Enqueue a message, creating the queue if needed.")
        @Argument(help: "The queue.") var queue: String
        @Argument(help: "The message; - for standard input.") var message: String
        @Option(help: "The message's priority, from 0 to 255; a priority queue delivers higher values first.")
        var priority: UInt8?
        @Option(help: ArgumentHelp("Delay the delivery by this time.", valueName: "time")) var delay:
            DurationArgument?
        @Option(help: ArgumentHelp("Drop the message after this time.", valueName: "time")) var ttl:
            DurationArgument?
        @Option(help: ArgumentHelp("A deduplication id.", valueName: "id")) var dedupe: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() throws -> ParleyRequest {
            var query = durationQueryItems(("delay", delay), ("ttl", ttl))
            if let priority { query.append(("priority", "\(priority)")) }
            if let dedupe { query.append(("dedupe", dedupe)) }
            return ParleyRequest(
                "POST", ParleyRequest.path("/queues", queue), query: query,
                headers: [("Content-Type", "application/octet-stream")],
                body: try readArgument(message, limit: 1 << 20)
            ).traced
        }
    }

    struct Receive: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "receive", abstract: "Receive a message.",
            discussion: """
                Prints the message unchanged, and `receipt …` to standard error. With --max or --json, \
                prints the node's response. Exits with 3 if there is no message.
                """)
        @Argument(help: "The queue.") var queue: String
        @Option(help: ArgumentHelp("How long to wait for a message.", valueName: "time")) var wait:
            DurationArgument?
        @Option(
            help: ArgumentHelp(
                "How long a received message stays hidden from other consumers before it is redelivered.",
                valueName: "time"))
        var visibility: DurationArgument?
        @Option(help: "The maximum number of messages.") var max: Int?
        @Option(help: "The consumer's name.") var consumer: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            var query = durationQueryItems(("wait", wait), ("visibility", visibility))
            if let max { query.append(("max", "\(max)")) }
            if let consumer { query.append(("consumer", consumer)) }
            let isJSON = connection.json || max != nil
            let request = ParleyRequest(
                "POST", ParleyRequest.path("/queues", queue, "/receive"), query: query,
                headers: isJSON ? [("Accept", "application/json")] : [])
            var client = try connection.client(waiting: wait?.span ?? .zero)
            let response = try withClientErrors { () throws(ClientError) -> ParleyResponse? in
                do throws(ClientError) {
                    return try client.sendChecked(request)
                } catch {
                    // The message of an earlier attempt has returned to the queue.
                    guard case .refused(let problem) = error, problem.code == "grant_ended" else {
                        throw error
                    }
                    return nil
                }
            }
            guard let response, response.status != 204 else {
                throw CommandFailure(.notFound, "the queue '\(queue)' has no message available")
            }
            if isJSON { return printResponse(response.body) }
            Terminal.write(response.body)
            Terminal.write("receipt \(response.header("parley-receipt") ?? "")\n", to: STDERR_FILENO)
        }
    }

    struct Acknowledge: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "ack", abstract: "Acknowledge a message, which deletes it.")
        @Argument(help: "The queue.") var queue: String
        @Argument(help: "The receipt that receive printed.") var receipt: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            ParleyRequest("POST", "/queues", item: queue, "/ack", query: [("receipt", receipt)])
        }
    }

    struct Nack: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "nack", abstract: "Return a message to the queue for redelivery.")
        @Argument(help: "The queue.") var queue: String
        @Argument(help: "The receipt that receive printed.") var receipt: String
        @Option(help: ArgumentHelp("Delay the redelivery by this time.", valueName: "time")) var delay:
            DurationArgument?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            let query = [("receipt", receipt)] + durationQueryItems(("delay", delay))
            return ParleyRequest("POST", "/queues", item: queue, "/nack", query: query)
        }
    }

    struct Extend: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "extend", abstract: "Extend a message's visibility timeout.")
        @Argument(help: "The queue.") var queue: String
        @Argument(help: "The receipt that receive printed.") var receipt: String
        @Argument(help: ArgumentHelp("The new timeout, counted from now.", valueName: "time")) var visibility:
            DurationArgument
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            let query = [("receipt", receipt)] + durationQueryItems(("visibility", visibility))
            return ParleyRequest("POST", "/queues", item: queue, "/extend", query: query)
        }
    }

    struct Show: ShowOrListCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show a queue, or all of them.")
        static let table: Table = Table(
            noun: "queue",
            columns: [
                ("QUEUE", "name"), ("READY", "ready"), ("IN FLIGHT", "in_flight"), ("DELAYED", "delayed"),
                ("DEAD", "dead"), ("DROPPED", "dropped"), ("EXPIRED", "expired"),
            ])
        @Argument(help: "The queue.") var queue: String?
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var itemRequest: ParleyRequest? { queue.map { ParleyRequest("GET", "/queues", item: $0) } }

        func request() -> ParleyRequest { ParleyRequest("GET", "/queues") }
    }

    struct Peek: ListCommand {
        static let configuration = CommandConfiguration(
            commandName: "peek", abstract: "Show the next messages without receiving them.")
        static let table: Table = Table(
            noun: "message",
            columns: [
                ("MESSAGE", "id"), ("ENQUEUED", "enqueued_at"), ("ATTEMPT", "attempt"),
                ("PRIORITY", "priority"), ("BODY", "body"),
            ], paging: .none)
        @Argument(help: "The queue.") var queue: String
        @Option(help: "The maximum number of messages.") var limit = 10
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var maxItems: (count: Int, option: String)? { (limit, "--limit") }

        func request() -> ParleyRequest {
            ParleyRequest("GET", "/queues", item: queue, "/peek", query: [("limit", "\(limit)")])
        }
    }

    struct Configure: SetCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Create or configure a queue; omitted settings get their defaults.")
        @Argument(help: "The queue.") var queue: String
        @Option(
            help: ArgumentHelp(
                "How long a received message stays hidden from other consumers before it is redelivered.",
                valueName: "time"))
        var visibility: DurationArgument?
        @Option(
            help: ArgumentHelp(
                "The number of delivery attempts before a message is dead-lettered.", valueName: "count"))
        var maxAttempts: UInt64?
        @Option(help: ArgumentHelp("The dead-letter queue.", valueName: "queue")) var deadLetter: String?
        @Option(help: ArgumentHelp("The maximum number of messages in the queue.", valueName: "count"))
        var maxLength: UInt64?
        @Option(help: ArgumentHelp("Drop messages older than this.", valueName: "time")) var retention:
            DurationArgument?
        @Option(help: "The delivery order: fifo or priority.") var order: String?
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var name: String { queue }

        func request() -> ParleyRequest {
            var json = JSONWriter()
            json.beginObject()
            if let visibility { json.field("visibility_ms", visibility.span.milliseconds) }
            if let maxAttempts { json.field("max_attempts", maxAttempts) }
            if let deadLetter { json.field("dead_letter", deadLetter) }
            if let maxLength { json.field("max_length", maxLength) }
            if let retention { json.field("retention_ms", retention.span.milliseconds) }
            if let order { json.field("order", order) }
            json.endObject()
            return .json("PUT", ParleyRequest.path("/queues", queue), json.take())
        }
    }

    struct Purge: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "purge", abstract: "Delete all messages of a queue.")
        @Argument(help: "The queue.") var queue: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("DELETE", "/queues", item: queue, "/messages") }
    }

    struct Remove: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a queue with all its messages.")
        @Argument(help: "The queue.") var queue: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("DELETE", "/queues", item: queue) }
    }
}
