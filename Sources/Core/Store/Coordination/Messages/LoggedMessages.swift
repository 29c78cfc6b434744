public import Primitives

// Logged messages stay in the replicated state until their recipient consumes them or they expire (logged
// delivery: Cachin, Guerraoui and Rodrigues, section 2.4.5). They survive a crash of the sender, the
// recipient and any minority of nodes. All inboxes deliver in log order, which is total. It is also causal,
// because a reply can only be sent after the original was applied.

/// A message as it is stored in an inbox.
public struct LoggedMessage: Sendable, Equatable {
    /// The sequence number, which orders all logged messages identically on every node.
    public var number: UInt64
    /// The id of the request that sent the message. It is the same for all recipients.
    public var id: RequestID
    /// The sender's name.
    public var sender: String
    /// The channel name, which separates streams of messages.
    public var channel: String
    /// The payload.
    public var body: [UInt8]
    /// Metadata from the sender's node for the recipient's node.
    public var context: [UInt8]
    /// The times at which the message was sent and will expire, based on the leader's timestamp. They are
    /// informational: `timer` decides when the message expires.
    public var sentAt: WallTime, expiresAt: WallTime
    /// The timer that expires the message.
    public internal(set) var timer: UInt64 = 0
}

/// A message to store in the replicated inboxes of its recipients.
public struct OutgoingMessage: Sendable, Equatable {
    /// A message's recipient: a node or a participant (a registered client process). The sending node checks
    /// that a node exists, and the state machine checks that a participant does.
    public struct Recipient: Sendable, Equatable {
        /// The name of the recipient's inbox.
        public var inbox: String
        /// Whether the recipient is a node.
        public var isNode: Bool
        package init(inbox: String, isNode: Bool) {
            self.inbox = inbox
            self.isNode = isNode
        }
    }

    /// The distinct recipients, at most ``Limits/messageRecipients``.
    public var to: [Recipient]
    /// The sender's name and the channel.
    public var sender: String, channel: String
    /// The payload.
    public var body: [UInt8]
    /// How long the message is retained, in milliseconds.
    public var timeToLive: Int64
    /// Metadata from the sender's node for the recipients' nodes, up to ``Limits/messageContextBytes``. It is
    /// opaque to the store.
    public var context: [UInt8] = []

    /// Creates a message with empty `context` metadata.
    public init(to: [Recipient], sender: String, channel: String, body: [UInt8], timeToLive: Int64) {
        self.to = to
        self.sender = sender
        self.channel = channel
        self.body = body
        self.timeToLive = timeToLive
    }
}

/// The result of sending a message to one recipient.
public enum LoggedDelivery: Sendable, Equatable {
    /// The message was stored in the inbox under this sequence number.
    case stored(UInt64)
    /// The recipient does not exist.
    case unknown
    /// The inbox is full.
    case inboxFull
}

extension Limits {
    /// The maximum number of recipients of a message.
    public static let messageRecipients = 128
    /// The maximum size in bytes of a message's `context`, the metadata that nodes attach to it.
    public static let messageContextBytes = 512
    /// The maximum number of messages in one replicated inbox.
    public static let inboxMessages = 10_000
    /// The maximum size of one inbox in bytes, counting bodies, names and row overhead.
    public static let inboxBytes = 16 << 20
    /// The maximum time to live of a logged message in milliseconds: 30 days.
    public static let messageMilliseconds: Int64 = 30 * 24 * 3_600_000
}

/// The message count and size of one replicated inbox.
struct LoggedInbox: BinaryCodable, Equatable, Sendable {
    var count: UInt64 = 0
    var byteCount: UInt64 = 0

    init() {}

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        count = try reader.varint()
        byteCount = try reader.varint()
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(count, byteCount)
    }
}

// MARK: - State machine

extension Keyspace {
    /// Returns up to `limit` messages of a replicated inbox that satisfy `isIncluded`, in order, starting
    /// after message `number`.
    public func loggedMessages(
        in inbox: String, after number: UInt64? = nil, limit: Int, where isIncluded: (LoggedMessage) -> Bool
    ) -> [LoggedMessage] {
        var messages: [LoggedMessage] = []
        let last = number.map { RowKey(.loggedMessage, inbox, $0) }
        coordination.forEach(RowKey(.loggedMessage, inbox), after: last) { _, value in
            guard messages.count < limit else { return false }
            let message: LoggedMessage = Coordination.decode(value)
            if isIncluded(message) { messages.append(message) }
            return true
        }
        return messages
    }

    /// Returns whether a message is still in an inbox.
    public func hasLoggedMessage(_ number: UInt64, in inbox: String) -> Bool {
        coordination.contains(RowKey(.loggedMessage, inbox, number))
    }

    /// An upper bound on the sequence numbers of all inbox messages stored so far.
    public var lastLoggedNumber: UInt64 { coordination.lastNumber }

    /// Returns the number of logged messages in an inbox.
    public func loggedCount(in inbox: String) -> Int {
        Int(coordination.value(RowKey(.loggedInbox, inbox), as: LoggedInbox.self)?.count ?? 0)
    }
}

extension Coordination {
    /// Stores a message in an inbox with a time to live. Returns false if the inbox is full.
    mutating func store(_ message: LoggedMessage, in name: String, for milliseconds: Int64) -> Bool {
        let row = RowKey(.loggedInbox, name)
        var inbox = value(row) ?? LoggedInbox()
        let size = message.size
        guard inbox.count < UInt64(Limits.inboxMessages),
            inbox.byteCount + size <= UInt64(Limits.inboxBytes)
        else { return false }
        inbox.count += 1
        inbox.byteCount += size
        var message = message
        message.timer = arm(.message(message.number, inbox: name), milliseconds: milliseconds)
        set(RowKey(.loggedMessage, name, message.number), message)
        set(row, inbox)
        notifications.append(.changed(row))
        return true
    }

    /// Removes consumed messages from an inbox. Returns how many of them were still there.
    mutating func consumeMessages(_ numbers: [UInt64], from name: String) -> Int {
        var numbers = numbers
        if isPlanted(.takesAllBefore), let last = numbers.last {
            numbers = keys(RowKey(.loggedMessage, name)).map(\.lastNumber).filter { $0 <= last }
        }
        return removeMessages(numbers, in: name, wasTaken: true)
    }

    /// Removes an expired message.
    mutating func expireMessage(_ number: UInt64, in name: String, at time: WallTime) {
        _ = removeMessages([number], in: name, wasTaken: false)
        if isPlanted(.endsMessagesByWallClock) {
            for key in keys(RowKey(.loggedMessage, name)) {
                guard let message: LoggedMessage = value(key), message.expiresAt <= time else { continue }
                _ = removeMessages([message.number], in: name, wasTaken: false)
            }
        }
    }

    private mutating func removeMessages(_ numbers: [UInt64], in name: String, wasTaken: Bool) -> Int {
        let row = RowKey(.loggedInbox, name)
        guard var inbox: LoggedInbox = value(row) else { return 0 }
        var count = 0
        for number in numbers {
            let key = RowKey(.loggedMessage, name, number)
            guard let message: LoggedMessage = value(key) else { continue }
            disarm(message.timer)
            remove(key)
            inbox.count -= 1
            inbox.byteCount -= message.size
            notifications.append(.messageEnded(number, wasTaken: wasTaken))
            count += 1
        }
        // An inbox's row exists only while it has messages.
        if inbox.count == 0 { remove(row) } else if count > 0 { set(row, inbox) }
        return count
    }
}

extension RowKey {
    /// The inbox name if this is an inbox's row, and otherwise nil.
    public var loggedInbox: String? {
        guard kind == .loggedInbox else { return nil }
        return String(decoding: bytes.dropFirst().dropLast(), as: UTF8.self)
    }
}

// MARK: - Binary encoding

extension LoggedMessage: BinaryCodable {
    /// The approximate size of the message's row in bytes.
    fileprivate var size: UInt64 {
        UInt64(body.count + context.count + sender.utf8.count + channel.utf8.count + 64)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        number = try reader.varint()
        id = try RequestID(reading: &reader)
        sender = try reader.string()
        channel = try reader.string()
        sentAt = WallTime(milliseconds: try reader.signed())
        expiresAt = WallTime(milliseconds: try reader.signed())
        timer = try reader.varint()
        context = [UInt8](try reader.sized())
        body = [UInt8](try reader.sized())
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(
            number, id, sender, channel, sentAt.milliseconds, expiresAt.milliseconds, timer, context, body)
    }
}

extension OutgoingMessage: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.varint(UInt64(to.count))
        for recipient in to {
            writer.string(recipient.inbox)
            writer.bool(recipient.isNode)
        }
        writer.string(sender)
        writer.string(channel)
        writer.sized(body)
        writer.signed(timeToLive)
        writer.sized(context)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        to = []
        let count = try reader.count()
        guard 1...Limits.messageRecipients ~= count else { throw .malformed }
        for _ in 0..<count {
            to.append(Recipient(inbox: try reader.name(), isNode: try reader.bool()))
        }
        sender = try reader.string()
        channel = try reader.string()
        body = [UInt8](try reader.sized())
        timeToLive = try reader.signed()
        context = [UInt8](try reader.sized())
        guard sender.utf8.count <= 256, channel.utf8.count <= 256, body.count <= Limits.valueBytes,
            context.count <= Limits.messageContextBytes, 1...Limits.messageMilliseconds ~= timeToLive
        else { throw .malformed }
    }
}

extension LoggedDelivery: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .stored(let number): writer.tagged(1, number)
        case .unknown: writer.byte(2)
        case .inboxFull: writer.byte(3)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .stored(try reader.varint())
        case 2: self = .unknown
        case 3: self = .inboxFull
        default: throw .malformed
        }
    }
}
