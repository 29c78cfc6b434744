package import Primitives

/// A named sequence of messages. Each subscriber is a cursor in it, and gets all of them.
package struct Topic: FieldCodable, Equatable {
    package var name: String = ""
    package var retention: Retention = Retention()
    package var createdAt: WallTime = WallTime(milliseconds: 0)
    package var sequence: MessageSequence = MessageSequence()

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("name", &name)
        try retention.fields(&f)
        try f("created_at", &createdAt)
        try f.hidden(&sequence)
    }

    var row: RowKey { RowKey(.topic, name) }
}

/// How far a topic's subscriber is behind.
package typealias SubscriberLag = (topic: String, name: String, lag: CursorLag)

extension Limits {
    package static let subscribers: Int = 10_000
}

/// The reason that a command on a topic was rejected.
public enum TopicRejection: Error, Equatable {
    case notFound(String)
    case subscriberNotFound(topic: String, String)
    /// The topic has not reached this offset.
    case futureOffset(topic: String, UInt64)
    /// The topic retains no request with this offset.
    case requestNotFound(topic: String, UInt64)
    /// The cursor is at `offset`, and not where the command expects it.
    case cursorMoved(topic: String, subscriber: String, offset: UInt64)
    case tooManySubscribers(topic: String)

    var status: OutcomeStatus {
        switch self {
        case .notFound, .subscriberNotFound, .futureOffset, .requestNotFound: .notFound
        case .cursorMoved: .conflict
        case .tooManySubscribers: .full
        }
    }
}

extension TopicRejection: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let topic): writer.tagged(1, topic)
        case .subscriberNotFound(let topic, let name): writer.tagged(2, topic, name)
        case .futureOffset(let topic, let offset): writer.tagged(3, topic, offset)
        case .requestNotFound(let topic, let offset): writer.tagged(4, topic, offset)
        case .cursorMoved(let topic, let name, let offset): writer.tagged(5, topic, name, offset)
        case .tooManySubscribers(let topic): writer.tagged(6, topic)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.next())
        case 2: self = .subscriberNotFound(topic: try reader.next(), try reader.next())
        case 3: self = .futureOffset(topic: try reader.next(), try reader.next())
        case 4: self = .requestNotFound(topic: try reader.next(), try reader.next())
        case 5:
            self = .cursorMoved(
                topic: try reader.next(), subscriber: try reader.next(), offset: try reader.next())
        case 6: self = .tooManySubscribers(topic: try reader.next())
        default: throw .malformed
        }
    }
}

extension Keyspace {
    package func topic(_ name: String) -> Topic? { coordination.value(RowKey(.topic, name)) }

    /// Returns the topics that the reader may see, in name order, starting after `cursor`.
    package func topics(after cursor: String? = nil, limit: Int) -> [Topic] {
        var topics: [Topic] = []
        coordination.forEach(RowKey(.topic), after: cursor.map { RowKey(.topic, $0) }) { _, value in
            guard topics.count < limit else { return false }
            let topic: Topic = Coordination.decode(value)
            if allowsReader(RequiredPermission(.read, .topics, topic.name)) { topics.append(topic) }
            return true
        }
        return topics
    }

    /// Returns a topic with one of its subscribers, or why there is none.
    package func subscription(_ name: String, to topicName: String) -> Result<
        (topic: Topic, cursor: SequenceCursor), TopicRejection
    > {
        guard let topic = topic(topicName) else { return .failure(.notFound(topicName)) }
        guard let cursor = cursor(name, in: topic.sequence) else {
            return .failure(.subscriberNotFound(topic: topicName, name))
        }
        return .success((topic, cursor))
    }

    /// Returns the lags of the first subscribers of these topics.
    package func lags(in topics: [Topic], limit: Int) -> [SubscriberLag] {
        var lags: [SubscriberLag] = []
        for topic in topics {
            lags += cursors(in: topic.sequence, limit: limit - lags.count).map {
                (topic.name, $0.name, lag(after: $0.offset, in: topic.sequence))
            }
        }
        return lags
    }

    /// Topics and inboxes leave a quarter of the rows, so that a backlog cannot stop leases and locks.
    var hasCapacityForMessages: Bool {
        coordination.count < Limits.coordinationRows / 4 * 3
            && coordination.byteCount < Limits.coordinationBytes / 4 * 3
    }

    /// Returns a topic, or a new one that the caller stores.
    mutating func existingOrNewTopic(_ name: String) -> Topic {
        if let topic = topic(name) { return topic }
        var topic: Topic = Topic()
        (topic.name, topic.createdAt) = (name, lastTime)
        topic.sequence.begin(at: coordination.nextToken())
        return topic
    }

    /// Whether an operation uses sequences, or grants on topics, which some members cannot decode yet.
    package func lacksSupport(forSequencesIn operation: Operation) -> Bool {
        guard !rules.hasTopics else { return false }
        if case .transaction(let transaction) = operation { return transaction.usesSequences }
        switch operation.action {
        case let put as PutRole: return put.grants.contains { $0.kind == .topics }
        case let create as CreateToken: return create.token.scope?.kind == .topics
        case let action?:
            return [Publish.code.family, SendMessages.code.family].contains(type(of: action).code.family)
        case nil: return false
        }
    }
}

extension Coordination {
    /// Applies a topic's retention, and stores its row.
    mutating func store(_ topic: inout Topic) {
        let row: RowKey = topic.row
        trim(&topic.sequence, to: topic.retention, owner: row)
        set(row, topic)
    }
}

extension Rejection {
    static func topic(_ rejection: TopicRejection) -> Rejection { .coordination(.topic(rejection)) }
}
