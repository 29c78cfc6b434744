import Primitives

/// Why a reader has missed messages, or may have.
package enum InboxGap: UInt8, StringEnumValue {
    case retention = 1
    case homeChanged = 2
    case inboxFull = 3
    case undelivered = 4
}

extension SequenceMessage {
    /// A gap marker. Its ID has no time, which no message's ID lacks.
    static func gap(_ reason: InboxGap, at offset: UInt64, time: WallTime) -> SequenceMessage {
        SequenceMessage { message in
            (message.offset, message.time) = (offset, time)
            message.envelope = MessageEnvelope { ($0.id, $0.gap) = (RequestID(high: 0, low: offset), reason) }
        }
    }

    /// Whether this is a gap that stays only for the readers of other channels.
    var isPassed: Bool { envelope?.passedBy.isEmpty == false }
}

extension Coordination {
    /// Adds a gap, which replaces an unread one at the end of the inbox.
    mutating func addGap(_ reason: InboxGap, to name: String, at time: WallTime) {
        if let messages = value(.inbox(name), as: Inbox.self)?.messages,
            let last: SequenceMessage = value(messages.row(at: messages.last)), last.envelope?.gap != nil,
            !last.isPassed, !contains(RowKey(.heldMessage, name, messages.last))
        {
            // A reader may have seen it, so the acknowledgement of its ID must not cover the new loss.
            removeMessages(at: [messages.last], in: name, wasTaken: false)
        }
        add(.gap(reason, at: nextToken(), time: time), to: name)
    }

    /// Tells the reader that the memory of its home node is out of reach, if that had messages for it.
    mutating func abandonLinkMessages(of name: String, at time: WallTime) {
        guard var inbox: Inbox = value(.inbox(name)), inbox.linkProcess != 0 else { return }
        inbox.linkProcess = 0
        store(inbox)
        addGap(.homeChanged, to: name, at: time)
    }

    /// All channels share one cursor in the broadcasts, so the others get its gap from the inbox.
    mutating func keepBroadcastGap(
        at offset: UInt64, in name: String, passedBy channel: String, time: WallTime
    ) {
        var inbox: Inbox = existingOrNewInbox(name)
        let last: UInt64 = inbox.messages.last
        append(.gap(.retention, at: offset, time: time), to: &inbox.messages, at: offset)
        inbox.messages.last = max(last, offset)
        _ = passGap(at: offset, in: &inbox.messages, by: channel)
        store(inbox)
    }

    /// Hides a gap from the readers of one channel. Returns false if there is none at this offset.
    mutating func passGap(at offset: UInt64, in sequence: inout MessageSequence, by channel: String) -> Bool {
        guard var gap: SequenceMessage = value(sequence.row(at: offset)), let envelope = gap.envelope,
            envelope.gap != nil
        else { return false }
        guard gap.belongs(to: channel) else { return true }
        gap.envelope?.passedBy = envelope.passedBy.suffix(Limits.gapReaders - 1) + [channel]
        set(sequence.row(at: offset), gap)
        // This gap stands for the earlier ones, which would otherwise pile up.
        var earlier: [UInt64] = []
        forEach(in: sequence) { message in
            if message.offset < offset, message.isPassed { earlier.append(message.offset) }
            return message.offset < offset
        }
        for offset in earlier { remove(at: offset, from: &sequence) }
        return true
    }
}
