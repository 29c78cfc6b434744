package import Primitives

/// The replicated messages and states of a participant or a node. Its row exists only while it has content.
///
/// Unlike a topic, it keeps each message until that is consumed, and rejects senders when it is full.
package struct Inbox: FieldCodable, Equatable {
    package var name: String = ""
    package var messages: MessageSequence = MessageSequence(of: .inboxMessage)
    /// The current state, after those that a read at an earlier time may need.
    package var states: MessageSequence = MessageSequence(of: .participantState)
    /// The process of the home node while that has messages from links in its memory, and otherwise 0.
    package var linkProcess: UInt64 = 0
    /// Deletes the content unless the participant registers again.
    var retentionTimer: UInt64 = 0

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try messages.fields(&f)
        try states.fields(&f)
        try f.hidden(&linkProcess)
        try f.hidden(&retentionTimer)
    }
}

/// What a message in an inbox has besides its body.
package struct MessageEnvelope: FieldCodable, Equatable {
    /// It is the same for all recipients.
    package var id: RequestID = .none
    package var sender: String = ""
    package var channel: String = ""
    /// Begins with the sender's logical timestamps.
    package var stamp: [UInt8] = []
    package var traceState: String = ""
    /// Set if this is no message, but stands for missing ones.
    package var gap: InboxGap?
    /// The channels whose readers have acknowledged a gap that concerns all.
    package var passedBy: [String] = []
    /// Ends the message's time to live, if it has one.
    package var timer: UInt64 = 0

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&sender)
        try f.hidden(&channel)
        try f.hidden(&stamp)
        try f.hidden(&traceState)
        try f.hidden(&gap)
        if gap != nil { try f.hidden(&passedBy) }
        try f.hidden(&timer)
    }

    var size: Int { sender.utf8.count + channel.utf8.count + stamp.count + traceState.utf8.count }
}

extension Limits {
    /// The maximum number of recipients of a message.
    public static let messageRecipients: Int = 128
    /// The maximum size in bytes of the timestamps that a node attaches to a message.
    public static let messageContextBytes: Int = 512
    /// The maximum number of messages in one inbox.
    public static let inboxMessages: Int = 10_000
    /// The maximum size of one inbox in bytes, counting bodies, names and row overhead.
    public static let inboxBytes: Int = 16 << 20
    /// The maximum time to live of a logged message in milliseconds: 30 days.
    public static let messageMilliseconds: Int64 = 30 * 24 * 3_600_000
    /// The maximum number of channels whose acknowledgement a gap remembers.
    package static let gapReaders: Int = 1_000
    /// How long the inbox and state of a participant outlast its lease.
    static let inboxRetentionMilliseconds: Int64 = 7 * 86_400_000
}

/// A timer of an inbox.
enum InboxTimer: Equatable, Sendable {
    /// No reader has confirmed these messages, so they return to the inbox.
    case hold(inbox: String, offsets: [UInt64])
    case retention(inbox: String)

    static let codes: ClosedRange<UInt8> = 86...87

    init(_ code: UInt8, reading reader: inout ByteReader) throws(ByteReaderError) {
        switch code {
        case 86: self = .hold(inbox: try reader.next(), offsets: try reader.next())
        default: self = .retention(inbox: try reader.next())
        }
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .hold(let name, let offsets): writer.tagged(86, name, offsets)
        case .retention(let name): writer.tagged(87, name)
        }
    }
}

extension RowKey {
    /// It is reported as changed when the inbox of this name has something new to read.
    package static func inbox(_ name: String) -> RowKey { RowKey(.inbox, name) }

    /// The inbox name if this is an inbox's row, and otherwise nil.
    package var inboxName: String? {
        guard kind == .inbox || kind == .loggedInbox else { return nil }
        return String(decoding: bytes.dropFirst().dropLast(), as: UTF8.self)
    }
}

extension Coordination {
    /// Returns an inbox, or a new one that the caller stores.
    mutating func existingOrNewInbox(_ name: String) -> Inbox {
        if let inbox: Inbox = value(.inbox(name)) { return inbox }
        var inbox: Inbox = Inbox()
        inbox.name = name
        inbox.messages.begin(at: nextToken())
        inbox.states.begin(at: inbox.messages.id)
        return inbox
    }

    mutating func store(_ inbox: Inbox) {
        if inbox.messages.count > 0 || inbox.states.count > 0 || inbox.linkProcess != 0 {
            return set(.inbox(inbox.name), inbox)
        }
        disarm(inbox.retentionTimer)
        remove(.inbox(inbox.name))
    }

    /// Adds a message, whether or not it fits, and returns its offset.
    @discardableResult mutating func add(
        _ message: SequenceMessage, to name: String, for milliseconds: Int64? = nil
    ) -> UInt64 {
        var (inbox, message): (Inbox, SequenceMessage) = (existingOrNewInbox(name), message)
        if let milliseconds {
            // The timer takes the next number, and the message the one after that.
            message.envelope?.timer = arm(.message(lastToken + 2, inbox: name), milliseconds: milliseconds)
        }
        append(message, to: &inbox.messages)
        store(inbox)
        notifications.append(.changed(.inbox(name)))
        return inbox.messages.last
    }

    /// Removes messages, and acknowledges atomic broadcasts. Returns how many of them were still there. The
    /// reader of one channel leaves a gap for the readers of the others.
    @discardableResult mutating func removeMessages(
        at offsets: [UInt64], in name: String, wasTaken: Bool, by channel: String? = nil
    ) -> Int {
        var inbox: Inbox? = value(.inbox(name))
        var others: [UInt64] = []
        var holds: Set<UInt64> = []
        for offset in offsets {
            if let timer: UInt64 = value(RowKey(.heldMessage, name, offset)) {
                remove(RowKey(.heldMessage, name, offset))
                holds.insert(timer)
            }
            if let channel, var sequence = inbox?.messages, passGap(at: offset, in: &sequence, by: channel) {
                inbox?.messages = sequence
                notifications.append(.changed(.inbox(name)))
                continue
            }
            guard var sequence = inbox?.messages, let message = remove(at: offset, from: &sequence) else {
                others.append(offset)
                continue
            }
            inbox?.messages = sequence
            disarm(message.envelope?.timer ?? 0)
            notifications.append(.messageEnded(offset, wasTaken: wasTaken))
        }
        if let inbox { store(inbox) }
        for timer in holds.sorted()
        where heldOffsets(by: timer).allSatisfy({ !contains(RowKey(.heldMessage, name, $0)) }) {
            disarm(timer)
        }
        return offsets.count - others.count + (wasTaken ? acknowledgeBroadcasts(others, by: name) : 0)
    }

    func heldOffsets(by timer: UInt64) -> [UInt64] {
        guard case .inbox(.hold(_, let offsets))? = value(RowKey(.timer, timer), as: TimerRow.self)?.target
        else { return [] }
        return offsets
    }

    /// Deletes the states and the messages, optionally except those that have a time to live of their own.
    mutating func clearInbox(_ name: String, keepsExpiring: Bool = false) {
        guard var inbox: Inbox = value(.inbox(name)) else { return }
        for key in keys(inbox.states.prefix) { remove(at: key.lastNumber, from: &inbox.states) }
        disarm(inbox.retentionTimer)
        (inbox.linkProcess, inbox.retentionTimer) = (0, 0)
        store(inbox)
        let offsets: [UInt64] = keys(inbox.messages.prefix).filter {
            !keepsExpiring || value($0, as: SequenceMessage.self)?.envelope?.timer == 0
        }.map(\.lastNumber)
        removeMessages(at: offsets, in: name, wasTaken: false)
    }

    /// Starts or stops the period for which an inbox outlasts its participant.
    mutating func setRetention(ofInbox name: String, isRunning: Bool) {
        guard var inbox: Inbox = value(.inbox(name)) else { return }
        disarm(inbox.retentionTimer)
        inbox.retentionTimer =
            isRunning
            ? arm(.inbox(.retention(inbox: name)), milliseconds: Limits.inboxRetentionMilliseconds) : 0
        store(inbox)
    }

    /// Handles an expired timer, which has already been removed.
    mutating func fire(_ timer: InboxTimer) {
        switch timer {
        case .retention(let name):
            let isNode: Bool = value(RowKey(.members), as: ClusterMembers.self)?.member(named: name) != nil
            if isNode {
                setRetention(ofInbox: name, isRunning: false)
            } else {
                clearInbox(name, keepsExpiring: true)
            }
        case .hold(let name, let offsets):
            for offset in offsets { remove(RowKey(.heldMessage, name, offset)) }
            notifications.append(.changed(.inbox(name)))
        }
    }
}

extension Keyspace {
    /// A node's inbox ends like a participant's: at once by a removal, and after a while by an expiry. A node
    /// that replaces its namesake keeps it.
    mutating func updateInboxes(for list: ClusterMembers, expiring hosts: [NodeID]) {
        let (old, new): (Set<String>, Set<String>) = (
            Set(memberList.active.map(\.name)), Set(list.active.map(\.name))
        )
        for member in list.active where !old.contains(member.name) {
            coordination.setRetention(ofInbox: member.name, isRunning: false)
        }
        for member in memberList.active where !new.contains(member.name) {
            let isExpiry: Bool = hosts.contains(member.id)
            if !isExpiry { coordination.removeBroadcastCursor(of: member.name) }
            // The node may have taken the name of a participant.
            guard participant(member.name) == nil else { continue }
            if isExpiry {
                coordination.setRetention(ofInbox: member.name, isRunning: true)
            } else {
                coordination.clearInbox(member.name)
            }
        }
    }

    mutating func expireMessage(at offset: UInt64, in name: String) {
        guard hasInboxes else {
            coordination.removeLevel5Messages([offset], in: name, wasTaken: false)
            return
        }
        var offsets: [UInt64] = [offset]
        if isPlanted(.endsMessagesByWallClock), let messages = inbox(name)?.messages {
            coordination.forEach(in: messages) { message in
                let timer: TimerRow? = coordination.value(RowKey(.timer, message.envelope?.timer ?? 0))
                if let timer, message.time.milliseconds + timer.duration <= lastTime.milliseconds {
                    offsets.append(message.offset)
                }
                return true
            }
        }
        coordination.removeMessages(at: offsets, in: name, wasTaken: false)
    }
}
