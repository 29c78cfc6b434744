package import API
package import Clocks
package import Primitives
package import Replication

/// The unconsumed messages for one participant (a named client or a node).
package struct Inbox {
    /// The maximum number of messages.
    static let limit = 10_000
    /// The maximum total size in bytes.
    static let byteLimit = 16 << 20
    /// The approximate size of a message in memory, excluding its body and names.
    private static let overhead = 200

    package struct Message: Sendable {
        package var content: InboxMessage
        package var arrived: WallTime
        /// The sequence number within this inbox.
        package var order: UInt64
        /// The sender's logical timestamps for this message, as far as they are known.
        package var stamp = Stamp()
        /// The node that sent this message over a datagram link, and that gets a receipt when the message is
        /// consumed. Nil if the message was broadcast, sent locally, or sent in a peer request.
        package var origin: NodeID?
        /// Whether the same message was already in the inbox.
        package var isDuplicate = false

        var byteCount: Int { Inbox.byteCount(of: content) }
    }

    package private(set) var messages: [Message] = []
    private(set) var byteCount = 0
    private(set) var received: UInt64 = 0

    package static func byteCount(of content: InboxMessage) -> Int {
        content.body.count + content.sender.utf8.count + content.channel.utf8.count + overhead
    }

    func hasCapacity(for content: InboxMessage) -> Bool {
        messages.count < Self.limit && byteCount + Self.byteCount(of: content) <= Self.byteLimit
    }

    /// Appends a message. With `mayRepeat`, it is marked as a duplicate if the inbox already has it.
    mutating func put(
        _ content: InboxMessage, _ stamp: Stamp, from origin: NodeID?, mayRepeat: Bool = false,
        at wall: WallTime
    ) {
        received += 1
        let isDuplicate = mayRepeat && messages.contains { $0.content.id == content.id }
        messages.append(
            Message(
                content: content, arrived: wall, order: received, stamp: stamp, origin: origin,
                isDuplicate: isDuplicate))
        byteCount += Self.byteCount(of: content)
    }

    /// Returns the oldest messages after sequence number `order`, from one channel or from all.
    package func first(_ count: Int, channel: String?, after order: UInt64 = 0) -> [Message] {
        // Search from the end, where a streaming reader's position usually is.
        let lastSeen = order == 0 ? nil : messages.lastIndex { $0.order <= order }
        let rest = messages[(lastSeen.map { $0 + 1 } ?? 0)...]
        return Array(rest.lazy.filter { channel == nil || $0.content.channel == channel }.prefix(count))
    }

    /// Returns the sequence number of the message with this ID.
    package func order(of id: String) -> UInt64? {
        guard let wanted = RequestID(id), wanted.description == id else { return nil }
        return messages.first { $0.content.id == wanted }?.order
    }

    /// Returns the messages with these IDs, and the first ID that was not found.
    package func find(_ ids: [RequestID]) -> (found: [Message], lacking: RequestID?) {
        guard !ids.isEmpty else { return ([], nil) }
        let wanted = Set(ids)
        let found = messages.filter { wanted.contains($0.content.id) }
        let foundIDs = Set(found.map(\.content.id))
        return (found, ids.first { !foundIDs.contains($0) })
    }

    /// Removes and returns the messages up to `order`, or only that one if `alone` is set.
    package mutating func remove(upTo order: UInt64, alone: Bool) -> [Message] {
        remove(messages.prefix { $0.order <= order }.filter { !alone || $0.order == order })
    }

    /// Removes and returns these messages, which must be in inbox order.
    package mutating func remove(_ taken: [Message]) -> [Message] {
        // Usually these are the oldest, so the messages after them are only moved.
        var (rest, kept, end) = (taken[...], 0, 0)
        while let order = rest.first?.order, end < messages.count {
            if messages[end].order == order {
                rest.removeFirst()
            } else {
                messages.swapAt(kept, end)
                kept += 1
            }
            end += 1
        }
        messages.removeSubrange(kept..<end)
        byteCount -= taken.reduce(0) { $0 + $1.byteCount }
        return taken
    }

    /// Removes and returns the oldest broadcast message, if there is one.
    mutating func removeOldestBroadcast() -> Message? {
        guard let key = messages.firstIndex(where: { $0.content.recipient.isEmpty }) else { return nil }
        let message = messages.remove(at: key)
        byteCount -= message.byteCount
        return message
    }
}

/// The current and recent states that a participant (a named client) has published.
struct StateHistory {
    /// The maximum number of states, and their maximum size in bytes excluding the current one.
    static let maxStates = 100, byteLimit = 64 << 10

    /// The states, oldest first.
    private(set) var states: [ParticipantState] = []
    private(set) var byteCount = 0

    mutating func publish(_ state: ParticipantState, keepsHistory: Bool = true) {
        states.append(state)
        byteCount += state.json.count
        while states.count > 1,
            !keepsHistory || states.count > Self.maxStates || byteCount - state.json.count > Self.byteLimit
        {
            byteCount -= states.removeFirst().json.count
        }
    }

    /// Returns the state at a hybrid clock time; nil if it is no longer kept or none had been published.
    func state(at time: HybridTime) -> ParticipantState? {
        states.last { state in state.stamp.hybrid.map { $0 <= time } ?? false }
    }
}

/// The inboxes and published states of this node and of the participants (named clients) that it hosts. They
/// are kept only in memory, within ``capacity``. A message that does not fit is rejected, and its sender is
/// notified.
///
/// Only the node loop uses this class.
package final class Inboxes {
    /// The upper bound on the total size of all inboxes and states in bytes, regardless of available memory.
    static let byteLimit = 256 << 20

    /// The outcome of a received message.
    package enum Outcome: UInt8 {
        /// The recipient consumed the message.
        case removing = 0
        /// The inbox was full.
        case full = 1
        /// The participant is not, or no longer, on this node.
        case absent = 2
    }

    private let localName: String
    private var inboxes: [String: Inbox] = [:]
    private var states: [String: StateHistory] = [:]
    package let capacity: Int
    package private(set) var byteCount = 0
    /// For each inbox, the numbers of the messages whose removal from the replicated state is being
    /// committed.
    private var removing: [String: Set<UInt64>] = [:]
    /// Identifies a message in an inbox.
    private struct MessageKey: Hashable {
        var inbox: String
        var id: RequestID
    }

    /// The maximum number of messages whose delivery attempts are counted.
    private static let maxTrackedAttempts = 100_000

    /// The number of delivery attempts of each message that is still in its inbox.
    private var attempts: [MessageKey: Int] = [:]
    /// The inboxes that have changed since the last ``takeChanged()``.
    private var changed: Set<String> = []
    /// The number of broadcast messages that were evicted or did not fit.
    private(set) var dropped: UInt64 = 0

    /// `localName` is the name of this node's own inbox.
    init(localName: String, capacity: Int = Inboxes.byteLimit) {
        (self.localName, self.capacity) = (localName, capacity)
    }

    /// The names of the participants with an inbox or state here, excluding the node itself.
    package var names: Set<String> { Set(inboxes.keys).union(states.keys).subtracting([localName]) }

    package subscript(name: String) -> Inbox { inboxes[name] ?? Inbox() }

    /// Adds a message to an inbox. Returns false if it does not fit.
    ///
    /// A broadcast message that does not fit evicts the oldest broadcast message instead, because a
    /// broadcast's sender can't be notified of a rejection.
    package func put(
        _ content: InboxMessage, into name: String, _ stamp: Stamp = Stamp(), from origin: NodeID? = nil,
        mayRepeat: Bool = false, at wall: WallTime
    ) -> Bool {
        if content.recipient.isEmpty, !hasCapacity(for: content, in: name) {
            dropped += 1
            modify(name) { _ = $0.removeOldestBroadcast() }
        }
        guard hasCapacity(for: content, in: name) else { return false }
        modify(name) { $0.put(content, stamp, from: origin, mayRepeat: mayRepeat, at: wall) }
        markChanged(name)
        return true
    }

    /// Marks an inbox as changed.
    package func markChanged(_ name: String) { changed.insert(name) }

    package func takeChanged() -> Set<String> {
        defer { changed = [] }
        return changed
    }

    package var hasChanges: Bool { !changed.isEmpty }

    /// Counts a delivery attempt for each message and returns each one's total. A message's counter is
    /// dropped when this delivery consumes it. All counters are dropped if there are too many.
    package func recordAttempts(_ ids: [RequestID], of name: String, consumes takes: Bool) -> [Int] {
        if takes, attempts.isEmpty { return ids.map { _ in 1 } }
        if attempts.count + ids.count > Self.maxTrackedAttempts { attempts.removeAll() }
        return ids.map { id in
            let key = MessageKey(inbox: name, id: id)
            let count = (attempts[key] ?? 0) + 1
            attempts[key] = takes ? nil : count
            return count
        }
    }

    /// Drops the attempt counts of consumed messages.
    package func forget(_ ids: [RequestID], of name: String) {
        guard !attempts.isEmpty else { return }
        for id in ids { attempts[MessageKey(inbox: name, id: id)] = nil }
    }

    private func hasCapacity(for content: InboxMessage, in name: String) -> Bool {
        self[name].hasCapacity(for: content) && byteCount + Inbox.byteCount(of: content) <= capacity
    }

    /// Returns the name of the first inbox that has no space for the messages in `contents` addressed to it,
    /// or nil if all fit.
    package func firstFull(for contents: [InboxMessage]) -> String? {
        var (counts, bytes): ([String: Int], [String: Int]) = ([:], [:])
        return contents.first { content in
            let (name, inbox) = (content.recipient, self[content.recipient])
            counts[name, default: inbox.messages.count] += 1
            bytes[name, default: inbox.byteCount] += Inbox.byteCount(of: content)
            return counts[name, default: 0] > Inbox.limit || bytes[name, default: 0] > Inbox.byteLimit
        }?.recipient
    }

    /// Whether this many more bytes fit.
    package func hasCapacity(for count: Int) -> Bool { byteCount + count <= capacity }

    /// Changes an inbox in place.
    package func modify<Result>(_ name: String, _ body: (inout Inbox) -> Result) -> Result {
        let before = inboxes[name]?.byteCount ?? 0
        let result = body(&inboxes[name, default: Inbox()])
        byteCount += (inboxes[name]?.byteCount ?? 0) - before
        return result
    }

    /// Removes a participant's inbox and state, and returns its unconsumed messages.
    package func close(_ name: String) -> [Inbox.Message] {
        if let state = states.removeValue(forKey: name) { byteCount -= state.byteCount }
        guard let inbox = inboxes.removeValue(forKey: name) else { return [] }
        byteCount -= inbox.byteCount
        return inbox.messages
    }

    // MARK: Logged messages

    package func pendingRemovals(from name: String) -> Set<UInt64> { removing[name] ?? [] }

    package func beginRemoval(_ numbers: [UInt64], from name: String) {
        removing[name, default: []].formUnion(numbers)
    }

    package func endRemoval(_ numbers: [UInt64], from name: String) {
        removing[name]?.subtract(numbers)
        if removing[name]?.isEmpty == true { removing[name] = nil }
    }

    // MARK: States

    package func state(of name: String) -> ParticipantState? { states[name]?.states.last }

    /// Returns a participant's state at a time; nil if no state is kept for that time.
    package func state(of name: String, at time: HybridTime) -> ParticipantState? {
        states[name]?.state(at: time)
    }

    /// Returns a participant's oldest kept state; nil if it has published none.
    package func firstState(of name: String) -> ParticipantState? { states[name]?.states.first }

    /// Publishes a new state, evicting older ones if necessary. Returns false if it does not fit.
    package func publish(_ state: ParticipantState, of name: String) -> Bool {
        let others = byteCount - (states[name]?.byteCount ?? 0)
        guard others + state.json.count <= capacity else { return false }
        let hasCapacity = byteCount + state.json.count <= capacity
        states[name, default: StateHistory()].publish(state, keepsHistory: hasCapacity)
        byteCount = others + (states[name]?.byteCount ?? 0)
        return true
    }
}
