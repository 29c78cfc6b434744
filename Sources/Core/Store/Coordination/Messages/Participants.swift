public import Primitives

// Client processes that made themselves known by a name, so that others can send them messages. What came for
// them, and the state that they show, is kept in memory by one node, their home; this is who finds it.

/// A client process that has made itself known.
public struct Participant: Sendable, Equatable {
    /// Its name, unique among those that are known at a time.
    public let name: String
    /// The lease with which it ends.
    public internal(set) var lease: String
    /// The name of the node that keeps its inbox and its state: the one where it made itself known, or moved.
    public internal(set) var home: String
    /// The log's time when it made itself known.
    public internal(set) var registeredAt: WallTime
}

/// What became of a participant.
public enum ParticipantOutcome: Sendable, Equatable {
    /// It is known, under this lease.
    case registered(Participant, Lease, isNew: Bool)
    /// It is gone.
    case removed(String)
    /// How a message stands with each of its recipients, in their order; one has it at least.
    case sent([LoggedDelivery])
    /// So many messages were taken.
    case taken(Int)
}

/// Why nothing was changed about participants.
public enum ParticipantRefusal: Sendable, Equatable {
    /// There is none with this name.
    case notFound(String)
    /// There are as many as may be.
    case tooMany(Int)
    /// The inbox of that name is full, and the message was for nobody else.
    case inboxFull(String)
}

extension Limits {
    /// So many participants may be known.
    public static let participants = 65_536
}

// MARK: - State machine

extension Keyspace {
    /// The participant with this name, nil if none has made itself known.
    public func participant(_ name: String) -> Participant? { coordination.value(RowKey(.participant, name)) }

    /// Participants in the order of their names, from the one after `cursor` on.
    public func participants(after cursor: String? = nil, limit: Int) -> [Participant] {
        coordination.things(.participant, after: cursor, limit: limit)
    }
}

extension Coordination {
    /// A participant goes, or its lease has ended.
    mutating func endParticipant(_ row: RowKey) {
        if remove(row) { news.append(.changed(row)) }
    }
}

extension RowKey {
    /// The name of the participant whose row it is; nil for other rows.
    public var participant: String? {
        guard kind == .participant else { return nil }
        return String(decoding: bytes.dropFirst().dropLast(), as: UTF8.self)
    }
}

// MARK: - Binary form

extension Participant: Coded {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        name = try reader.string()
        lease = try reader.string()
        home = try reader.string()
        registeredAt = WallTime(milliseconds: try reader.signed())
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(name, lease, home, registeredAt.milliseconds)
    }
}

extension ParticipantOutcome: Coded {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .registered(let participant, let lease, let isNew): writer.form(1, participant, lease, isNew)
        case .removed(let name): writer.form(2, name)
        case .sent(let deliveries):
            writer.byte(3)
            writer.varint(UInt64(deliveries.count))
            for delivery in deliveries { delivery.encode(into: &writer) }
        case .taken(let count): writer.form(4, count)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1:
            self = .registered(
                try Participant(reading: &reader), try Lease(reading: &reader), isNew: try reader.bool())
        case 2: self = .removed(try reader.string())
        case 3:
            var deliveries: [LoggedDelivery] = []
            for _ in 0..<(try reader.count()) { deliveries.append(try LoggedDelivery(reading: &reader)) }
            self = .sent(deliveries)
        case 4: self = .taken(try reader.count())
        default: throw .malformed
        }
    }
}

extension ParticipantRefusal: Coded {
    /// How the command ended, in a word.
    var verdict: Verdict {
        switch self {
        case .notFound: .notFound
        case .tooMany, .inboxFull: .full
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let name): writer.form(1, name)
        case .tooMany(let count): writer.form(2, count)
        case .inboxFull(let name): writer.form(3, name)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.string())
        case 3: self = .inboxFull(try reader.string())
        case 2: self = .tooMany(try reader.count())
        default: throw .malformed
        }
    }
}
