public import Primitives

// Messages that every node keeps in its log and its state until their recipient has taken them or their time
// is over: logged delivery (Cachin, Guerraoui and Rodrigues, section 2.4.5), by consensus on a log. They
// outlive the crash of sender, recipient and any minority of nodes, and come in the order of the log, in all
// inboxes: a total order, and a causal one, since whoever answers a message has read it out of the state.

/// A message as the state keeps it.
public struct LoggedMessage: Sendable, Equatable {
    /// Its place among all logged messages: of two, the one with the lower number comes first everywhere.
    public var number: UInt64
    /// The request that sent it; all its recipients see the same.
    public var id: RequestID
    /// Who says it.
    public var sender: String
    /// A name that keeps streams of messages apart.
    public var channel: String
    /// What is said.
    public var body: [UInt8]
    /// What the sender's node adds for that of the recipient.
    public var context: [UInt8]
    /// The log's time when it was sent, and until when it is kept. The timer decides, not this.
    public var sentAt: WallTime, until: WallTime
    /// Ends it.
    public internal(set) var timer: UInt64 = 0
}

/// What is sent, and to whom.
public struct LoggedLetter: Sendable, Equatable {
    /// A recipient: nodes are known to whoever sends, participants to the state.
    public struct Recipient: Sendable, Equatable {
        /// The name of its inbox.
        public var inbox: String
        /// Whether it is a node's.
        public var isNode: Bool
        package init(inbox: String, isNode: Bool) {
            self.inbox = inbox
            self.isNode = isNode
        }
    }

    /// To whom, at most ``Limits/messageRecipients``, each once.
    public var to: [Recipient]
    /// Who says it, and on which channel.
    public var sender: String, channel: String
    /// What is said.
    public var body: [UInt8]
    /// For how many milliseconds it is kept.
    public var timeToLive: Int64
    /// What the sender's node adds for those of the recipients: up to ``Limits/messageContextBytes``, which
    /// the state keeps and does not look at.
    public var context: [UInt8] = []

    /// Makes it of its parts, without a context.
    public init(to: [Recipient], sender: String, channel: String, body: [UInt8], timeToLive: Int64) {
        self.to = to
        self.sender = sender
        self.channel = channel
        self.body = body
        self.timeToLive = timeToLive
    }
}

/// What became of a message at one of its recipients.
public enum LoggedDelivery: Sendable, Equatable {
    /// It is in the inbox, with this number.
    case kept(UInt64)
    /// Nobody is called so.
    case unknown
    /// The inbox is full.
    case refused
}

extension Limits {
    /// No message has more recipients.
    public static let messageRecipients = 128
    /// No message has a longer context.
    public static let messageContextBytes = 512
    /// So many logged messages wait in one inbox.
    public static let inboxMessages = 10_000
    /// So many bytes of bodies, names and rows do.
    public static let inboxBytes = 16 << 20
    /// No logged message is kept for longer, in milliseconds: 30 days.
    public static let messageMilliseconds: Int64 = 30 * 24 * 3_600_000
}

/// What is known of an inbox as a whole.
struct LoggedInbox: Coded, Equatable, Sendable {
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
    /// What waits in an inbox, in order, up to `limit` messages for which `isWanted` says so, of those with
    /// greater numbers than `number`.
    public func loggedMessages(
        in inbox: String, after number: UInt64? = nil, limit: Int, where isWanted: (LoggedMessage) -> Bool
    ) -> [LoggedMessage] {
        var messages: [LoggedMessage] = []
        let last = number.map { RowKey(.loggedMessage, inbox, $0) }
        coordination.forEach(RowKey(.loggedMessage, inbox), after: last) { _, value in
            guard messages.count < limit else { return false }
            let message: LoggedMessage = Coordination.decode(value)
            if isWanted(message) { messages.append(message) }
            return true
        }
        return messages
    }

    /// Whether a message is still in an inbox.
    public func hasLoggedMessage(_ number: UInt64, in inbox: String) -> Bool {
        coordination.has(RowKey(.loggedMessage, inbox, number))
    }

    /// No logged message has a greater number yet.
    public var lastLoggedNumber: UInt64 { coordination.lastNumber }

    /// How many logged messages wait in an inbox.
    public func loggedCount(in inbox: String) -> Int {
        Int(coordination.value(RowKey(.loggedInbox, inbox), as: LoggedInbox.self)?.count ?? 0)
    }
}

extension Coordination {
    /// Puts a message into an inbox for so many milliseconds; false if it is full.
    mutating func keep(_ message: LoggedMessage, in name: String, for milliseconds: Int64) -> Bool {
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
        news.append(.changed(row))
        return true
    }

    /// Takes messages out of an inbox; answers how many of them were still there.
    mutating func take(_ numbers: [UInt64], from name: String) -> Int {
        var numbers = numbers
        if isPlanted(.takesAllBefore), let last = numbers.last {
            numbers = keys(RowKey(.loggedMessage, name)).map(\.lastNumber).filter { $0 <= last }
        }
        return end(numbers, in: name, wasTaken: true)
    }

    /// The time of a message is over.
    mutating func expireMessage(_ number: UInt64, in name: String, at time: WallTime) {
        _ = end([number], in: name, wasTaken: false)
        if isPlanted(.endsMessagesByWallClock) {
            for key in keys(RowKey(.loggedMessage, name)) {
                guard let message: LoggedMessage = value(key), message.until <= time else { continue }
                _ = end([message.number], in: name, wasTaken: false)
            }
        }
    }

    private mutating func end(_ numbers: [UInt64], in name: String, wasTaken: Bool) -> Int {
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
            news.append(.messageEnded(number, wasTaken: wasTaken))
            count += 1
        }
        // What is known of an inbox is kept for as long as there is something in it.
        if inbox.count == 0 { remove(row) } else if count > 0 { set(row, inbox) }
        return count
    }
}

extension RowKey {
    /// The name of the inbox of logged messages that this row is about; nil for other rows.
    public var loggedInbox: String? {
        guard kind == .loggedInbox else { return nil }
        return String(decoding: bytes.dropFirst().dropLast(), as: UTF8.self)
    }
}

// MARK: - Binary form

extension LoggedMessage: Coded {
    /// What it takes up, in bytes: about that of its row.
    fileprivate var size: UInt64 {
        UInt64(body.count + context.count + sender.utf8.count + channel.utf8.count + 64)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        number = try reader.varint()
        id = try RequestID(reading: &reader)
        sender = try reader.string()
        channel = try reader.string()
        sentAt = WallTime(milliseconds: try reader.signed())
        until = WallTime(milliseconds: try reader.signed())
        timer = try reader.varint()
        context = [UInt8](try reader.sized())
        body = [UInt8](try reader.sized())
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(
            number, id, sender, channel, sentAt.milliseconds, until.milliseconds, timer, context, body)
    }
}

extension LoggedLetter: Coded {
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

extension LoggedDelivery: Coded {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .kept(let number): writer.form(1, number)
        case .unknown: writer.byte(2)
        case .refused: writer.byte(3)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .kept(try reader.varint())
        case 2: self = .unknown
        case 3: self = .refused
        default: throw .malformed
        }
    }
}
