package import API
package import Primitives
import Store

/// The unconsumed messages that have reached one recipient over links.
package struct LinkInbox {
    /// The approximate size of a message in memory, excluding its body and names.
    private static let overhead: Int = 200

    package struct Message: Sendable {
        package var item: InboxItem
        /// The node that gets a receipt when the message is consumed; nil for this one, and for a broadcast.
        package var origin: NodeID?
        package var isBroadcast: Bool = false
        /// The logged messages up to this offset have arrived before it.
        package var logOffset: UInt64
        /// The sequence number within this node.
        package fileprivate(set) var order: UInt64 = 0

        package init(_ item: InboxItem, after logOffset: UInt64) {
            (self.item, self.logOffset) = (item, logOffset)
        }

        fileprivate var byteCount: Int {
            item.body.count + item.from.utf8.count + item.channel.utf8.count + LinkInbox.overhead
        }
    }

    package private(set) var messages: [Message] = []
    private(set) var byteCount: Int = 0
    private var gapCount: Int = 0
    private var broadcastCount: Int = 0

    /// Returns the oldest messages after sequence number `order`, from one channel or from all.
    package func first(_ count: Int, channel: String?, after order: UInt64 = 0) -> [Message] {
        // Search from the end, where a streaming reader's position usually is.
        let lastSeen: Int? = order == 0 ? nil : messages.lastIndex { $0.order <= order }
        let rest: ArraySlice<Message> = messages[(lastSeen.map { $0 + 1 } ?? 0)...]
        return Array(rest.lazy.filter { $0.item.belongs(to: channel) }.prefix(count))
    }

    fileprivate func hasCapacity(for message: Message) -> Bool {
        messages.count - gapCount < Limits.inboxMessages && gapCount < Limits.inboxMessages
            && byteCount + message.byteCount <= Limits.inboxBytes
    }

    /// Inserts a message. A gap absorbs the one before it, so that gaps cannot fill the inbox.
    fileprivate mutating func insert(_ message: Message, at index: Int) {
        var (message, index): (Message, Int) = (message, index)
        if message.item.gap != nil, index > 0, messages[index - 1].item.gap != nil {
            index -= 1
            let earlier: InboxItem = remove(at: index).item
            message.item.missed &+= earlier.missed
            if !earlier.channel.hasSameBytes(as: message.item.channel) { message.item.channel = "" }
        }
        messages.insert(message, at: index)
        count(message, by: 1)
    }

    /// Replaces the oldest broadcast by a gap. Returns false if there is none.
    fileprivate mutating func evictBroadcast() -> Bool {
        guard broadcastCount > 0, let index = messages.firstIndex(where: \.isBroadcast) else { return false }
        insert(remove(at: index).asGap, at: index)
        return true
    }

    /// Removes and returns the messages with these sequence numbers, which must be ascending.
    fileprivate mutating func remove(_ orders: [UInt64]) -> [Message] {
        // Usually these are the oldest, so the messages after them are only moved.
        var (rest, kept, end): (ArraySlice<UInt64>, Int, Int) = (orders[...], 0, 0)
        while let order = rest.first, end < messages.count {
            if messages[end].order >= order { rest.removeFirst() }
            guard messages[end].order <= order else { continue }
            if messages[end].order < order {
                messages.swapAt(kept, end)
                kept += 1
            }
            end += 1
        }
        let removed: [Message] = Array(messages[kept..<end])
        messages.removeSubrange(kept..<end)
        for message in removed { count(message, by: -1) }
        return removed
    }

    /// Hides a gap from the readers of one channel. It then stands for the earlier ones that were hidden.
    fileprivate mutating func passGap(_ order: UInt64, by channel: String) -> Bool {
        guard let index = messages.firstIndex(where: { $0.order == order }) else { return false }
        messages[index].item.passedBy =
            messages[index].item.passedBy.suffix(Limits.gapReaders - 1) + [channel]
        _ = remove(messages[..<index].filter { !$0.item.passedBy.isEmpty }.map(\.order))
        return true
    }

    private mutating func remove(at index: Int) -> Message {
        count(messages[index], by: -1)
        return messages.remove(at: index)
    }

    private mutating func count(_ message: Message, by sign: Int) {
        byteCount += sign * message.byteCount
        if message.item.gap != nil { gapCount += sign }
        if message.isBroadcast { broadcastCount += sign }
    }
}

extension LinkInbox.Message {
    /// The gap that stands for this message when a full inbox drops it.
    fileprivate var asGap: Self {
        var gap: Self = self
        (gap.item, gap.origin, gap.isBroadcast) = (InboxItem(id: item.id, time: item.time), nil, false)
        (gap.item.gap, gap.item.missed, gap.item.channel) = (.inboxFull, 1, item.channel)
        return gap
    }
}

/// The link inboxes of this node and of the participants whose home it is. They are kept only in memory,
/// within ``capacity``.
///
/// Only the node loop uses this class.
package final class LinkInboxes {
    /// The upper bound on the total size of all inboxes in bytes, regardless of available memory.
    static let byteLimit: Int = 256 << 20

    /// The outcome of a received message.
    package enum Outcome: UInt8 {
        /// The recipient consumed the message.
        case removing = 0
        /// The inbox was full.
        case full = 1
        /// The participant is not, or no longer, on this node.
        case absent = 2
        /// A copy of a stubborn message is in the inbox. Its link has no acknowledgements.
        case arrived = 3
    }

    /// Keys of type `String` would join names that differ only in their Unicode form.
    private var inboxes: [RowKey: LinkInbox] = [:]
    private var lastOrder: UInt64 = 0
    package let capacity: Int
    package private(set) var byteCount: Int = 0
    /// Called when an inbox has something new to read.
    package var onArrival: (String) -> Void = { _ in }

    init(capacity: Int = LinkInboxes.byteLimit) { self.capacity = capacity }

    /// The names of the inboxes that have messages.
    package var names: [String] { inboxes.keys.compactMap(\.inboxName).sorted() }

    package subscript(name: String) -> LinkInbox { inboxes[.inbox(name)] ?? LinkInbox() }

    /// Adds a message, for which broadcasts make room. Returns false if it does not fit. It then leaves a gap
    /// if `wasAccepted`, that is, if its sender has had a response already.
    package func put(_ message: LinkInbox.Message, into name: String, wasAccepted: Bool) -> Bool {
        var fits: Bool { self[name].hasCapacity(for: message) && byteCount + message.byteCount <= capacity }
        while !fits, modify(name, { $0.evictBroadcast() }) {}
        let isKept: Bool = fits
        if isKept || wasAccepted { append(isKept ? message : message.asGap, to: name) }
        return isKept
    }

    /// Adds a message or a gap, whether or not it fits.
    package func append(_ message: LinkInbox.Message, to name: String) {
        var message: LinkInbox.Message = message
        lastOrder += 1
        message.order = lastOrder
        modify(name) { $0.insert(message, at: $0.messages.count) }
        onArrival(name)
    }

    /// Removes those of the messages that are still there, and returns them. They must be in inbox order. The
    /// reader of one channel leaves a gap that concerns all to the readers of the others.
    package func remove(_ messages: [LinkInbox.Message], from name: String, by channel: String? = nil)
        -> [LinkInbox.Message]
    {
        modify(name) { inbox in
            guard let channel else { return inbox.remove(messages.map(\.order)) }
            return inbox.remove(messages.filter { !$0.item.channel.isEmpty }.map(\.order))
                + messages.filter { $0.item.channel.isEmpty && inbox.passGap($0.order, by: channel) }
        }
    }

    private func modify<Result>(_ name: String, _ body: (inout LinkInbox) -> Result) -> Result {
        let before: Int = inboxes[.inbox(name)]?.byteCount ?? 0
        let result: Result = body(&inboxes[.inbox(name), default: LinkInbox()])
        byteCount += (inboxes[.inbox(name)]?.byteCount ?? 0) - before
        if inboxes[.inbox(name)]?.messages.isEmpty == true { inboxes[.inbox(name)] = nil }
        return result
    }
}
