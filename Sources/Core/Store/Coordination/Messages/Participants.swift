public import Primitives

// Participants are client processes that register a name so that others can send them messages. Their inboxes
// and states are replicated.

/// A registered client process.
public struct Participant: Sendable, Equatable {
    /// The name, which is unique among the registered participants.
    public internal(set) var name: String
    /// The lease that keeps the registration alive.
    public internal(set) var lease: String
    /// The name of the participant's home node, to which links deliver its messages. It is the node
    /// where the participant registered, unless the participant has moved.
    public internal(set) var home: String
    /// The time of the registration, taken from the leader's timestamp on the log entry.
    public internal(set) var registeredAt: WallTime
}

/// The result of a participant command.
public enum ParticipantOutcome: Sendable, Equatable {
    /// The participant is registered under this lease.
    case registered(Participant, Lease, isNew: Bool)
    /// The participant was removed.
    case removed(String)
    /// The delivery result for each recipient, in order. At least one recipient's inbox stored the message.
    case sent([LoggedDelivery])
    /// The number of messages that were consumed.
    case consumed(Int)
}

/// The reason that a participant command was rejected.
public enum ParticipantRejection: Sendable, Equatable {
    /// No participant has this name.
    case notFound(String)
    /// The maximum number of participants is already registered.
    case tooMany(Int)
    /// This inbox is full, and no other recipient stored the message.
    case inboxFull(String)
}

extension Limits {
    /// The maximum number of registered participants.
    public static let participants = 65_536
}

// MARK: - State machine

extension Keyspace {
    /// Returns the participant with this name, or nil if none is registered.
    public func participant(_ name: String) -> Participant? { coordination.value(RowKey(.participant, name)) }

    /// Returns participants in name order, starting after `cursor`.
    public func participants(after cursor: String? = nil, limit: Int) -> [Participant] {
        coordination.resources(.participant, after: cursor, limit: limit)
    }
}

extension Coordination {
    /// Removes a participant that deregistered or whose lease ended.
    mutating func removeParticipant(_ row: RowKey, at time: WallTime) {
        guard remove(row), let name = row.participant else { return }
        abandonLinkMessages(of: name, at: time)
        setRetention(ofInbox: name, isRunning: true)
        notifications.append(.changed(row))
    }
}

extension RowKey {
    /// The participant's name if this is a participant's row, and otherwise nil.
    public var participant: String? {
        guard kind == .participant else { return nil }
        return String(decoding: bytes.dropFirst().dropLast(), as: UTF8.self)
    }
}

// MARK: - Binary encoding

extension Participant: FieldCodable {
    package init() { self.init(name: "", lease: "", home: "", registeredAt: WallTime(milliseconds: 0)) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &lease, &home, &registeredAt)
    }
}

extension ParticipantOutcome: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .registered(let participant, let lease, let isNew): writer.tagged(1, participant, lease, isNew)
        case .removed(let name): writer.tagged(2, name)
        case .sent(let deliveries): writer.tagged(3, deliveries)
        case .consumed(let count): writer.tagged(4, count)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .registered(try reader.next(), try reader.next(), isNew: try reader.next())
        case 2: self = .removed(try reader.next())
        case 3: self = .sent(try reader.next())
        case 4: self = .consumed(try reader.next())
        default: throw .malformed
        }
    }
}

extension ParticipantRejection: BinaryCodable {
    /// The general category of this rejection, such as not found or conflict.
    var status: OutcomeStatus {
        switch self {
        case .notFound: .notFound
        case .tooMany, .inboxFull: .full
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let name): writer.tagged(1, name)
        case .tooMany(let count): writer.tagged(2, count)
        case .inboxFull(let name): writer.tagged(3, name)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.next())
        case 3: self = .inboxFull(try reader.next())
        case 2: self = .tooMany(try reader.next())
        default: throw .malformed
        }
    }
}
