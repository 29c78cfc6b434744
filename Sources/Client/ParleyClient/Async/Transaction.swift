import JSON

extension AsyncParley {
    /// A condition of a transaction or a step.
    public struct Guard: Sendable {
        let json: [UInt8]

        private init(_ key: String, _ condition: (inout JSONWriter) -> Void) {
            json = jsonObject {
                $0.bytesField("key", key.rawBytes)
                condition(&$0)
            }
        }

        /// The key has this value.
        public static func value(_ key: String, equals value: Value) -> Guard {
            Guard(key) { $0.bytesField("value", value.bytes) }
        }

        /// The key was last changed at this revision.
        public static func revision(_ key: String, equals revision: UInt64) -> Guard {
            Guard(key) { $0.field("revision", revision) }
        }

        /// The key exists.
        public static func exists(_ key: String) -> Guard { Guard(key) { $0.field("exists", true) } }

        /// The key does not exist.
        public static func absent(_ key: String) -> Guard { Guard(key) { $0.field("absent", true) } }
    }

    /// An operation of a transaction or a step.
    public struct Operation: Sendable {
        let json: [UInt8]
        fileprivate let isWrite: Bool

        private init(_ name: String, _ members: (inout JSONWriter) -> Void) {
            isWrite = name != "get"
            json = jsonObject {
                $0.name(name)
                $0.raw(jsonObject(members))
            }
        }

        /// Reads a key.
        public static func get(_ key: String) -> Operation {
            Operation("get") { $0.bytesField("key", key.rawBytes) }
        }

        /// Writes a key, optionally attached to the lease with this ID.
        public static func put(_ key: String, _ value: Value, lease: String? = nil) -> Operation {
            Operation("put") {
                $0.bytesField("key", key.rawBytes)
                $0.bytesField("value", value.bytes)
                if let lease { $0.field("lease", lease) }
            }
        }

        /// Deletes a key.
        public static func delete(_ key: String) -> Operation {
            Operation("delete") { $0.bytesField("key", key.rawBytes) }
        }

        /// Adds to a decimal integer.
        public static func increment(_ key: String, by amount: Int64 = 1) -> Operation {
            Operation("incr") {
                $0.bytesField("key", key.rawBytes)
                $0.field("by", amount)
            }
        }

        /// Adds a message to a queue.
        public static func send(_ body: Value, to queue: String) -> Operation {
            Operation("enqueue") {
                $0.field("queue", queue)
                $0.bytesField("body", body.bytes)
            }
        }

        /// Removes a received message from its queue.
        public static func acknowledge(_ message: Message) -> Operation {
            Operation("ack") {
                $0.field("queue", message.queue)
                $0.field("receipt", message.receipt)
            }
        }

        /// Adds a message to a topic.
        public static func publish(_ body: Value, to topic: String) -> Operation {
            Operation("publish") {
                $0.field("topic", topic)
                $0.bytesField("body", body.bytes)
            }
        }

        /// Acknowledges a topic's message, or all from `first` to it. The transaction is rejected with
        /// `cursor_moved` unless they are the next ones to be acknowledged.
        public static func advance(past message: TopicMessage, from first: TopicMessage? = nil) -> Operation {
            Operation("advance") {
                $0.field("topic", message.topic)
                $0.field("subscriber", message.subscriber)
                $0.field("offset", message.offset)
                $0.field("after", (first ?? message).after)
            }
        }
    }

    /// The result of a transaction.
    public struct TransactionResult: Sendable {
        /// Whether all guards held.
        public let succeeded: Bool
        /// The store's revision after the transaction.
        public let revision: UInt64
        /// The result of each ``Operation/get(_:)`` that ran, in order; nil for a missing key.
        public let reads: [Entry?]
        /// The offset of each ``Operation/publish(_:to:)`` that ran, in order.
        public let offsets: [UInt64]

        init(_ fields: Fields, succeeded: Bool) throws {
            let results: [Fields] = fields.objects("results")
            (self.succeeded, revision) = (succeeded, try fields.number("revision"))
            reads = try results.filter { $0.json["get"] != nil }
                .map { try $0.object("get").map { try Entry($0) } }
            offsets = try results.compactMap { try $0.object("publish")?.number("offset") }
        }
    }

    /// Atomically applies `then` if all guards hold, and otherwise `else`.
    public func transaction(
        if guards: [Guard] = [], then operations: [Operation], else alternatives: [Operation] = []
    ) async throws -> TransactionResult {
        let lists = [
            ("if", guards.map(\.json)), ("then", operations.map(\.json)), ("else", alternatives.map(\.json)),
        ]
        var request = ParleyRequest("POST", "/txn") { json in
            for (name, elements) in lists {
                json.name(name)
                json.rawArray(elements)
            }
        }
        // A read-only transaction takes neither an idempotency key nor fencing tokens.
        request.isIdempotent = !(operations + alternatives).contains(where: \.isWrite)
        let fields = try await sender.send(request.isIdempotent ? request : fenced(request)).object()
        return try TransactionResult(
            fields, succeeded: fields.require(fields.json["succeeded"]?.bool, "succeeded"))
    }
}
