import API
import Clocks
import Primitives
import Replication

/// The messages for one participant that have not been consumed yet.
struct Inbox {
    /// The maximum number of messages.
    static let limit = 10_000
    /// The maximum total size in bytes.
    static let byteLimit = 16 << 20
    /// The approximate size of a message in memory, excluding its body and names.
    private static let overhead = 200

    struct Message: Sendable {
        var note: Note
        var arrived: WallTime
        /// The sequence number within this inbox.
        var order: UInt64
        /// The send timestamps, as far as they are known.
        var stamp = Stamp()
        /// The node that sent it over a link, which gets a receipt when it is consumed; nil if it was
        /// broadcast, sent locally, or sent in a peer request.
        var origin: NodeID?
        /// Whether the same message was already in the inbox.
        var isDuplicate = false

        var byteCount: Int { Inbox.byteCount(of: note) }
    }

    private(set) var messages: [Message] = []
    private(set) var byteCount = 0
    private(set) var received: UInt64 = 0

    static func byteCount(of note: Note) -> Int {
        note.body.count + note.sender.utf8.count + note.channel.utf8.count + overhead
    }

    func hasRoom(for note: Note) -> Bool {
        messages.count < Self.limit && byteCount + Self.byteCount(of: note) <= Self.byteLimit
    }

    /// Appends a message. With `mayRepeat`, it is marked as a duplicate if the inbox already has it.
    mutating func put(
        _ note: Note, _ stamp: Stamp, from origin: NodeID?, mayRepeat: Bool = false, at wall: WallTime
    ) {
        received += 1
        let isDuplicate = mayRepeat && messages.contains { $0.note.id == note.id }
        messages.append(
            Message(
                note: note, arrived: wall, order: received, stamp: stamp, origin: origin,
                isDuplicate: isDuplicate))
        byteCount += Self.byteCount(of: note)
    }

    /// Returns the oldest messages after sequence number `order`, from one channel or from all.
    func first(_ count: Int, channel: String?, after order: UInt64 = 0) -> [Message] {
        // Search from the end, where a streaming reader's position usually is.
        let told = order == 0 ? nil : messages.lastIndex { $0.order <= order }
        let rest = messages[(told.map { $0 + 1 } ?? 0)...]
        return Array(rest.lazy.filter { channel == nil || $0.note.channel == channel }.prefix(count))
    }

    /// Returns the sequence number of the message with this ID.
    func order(of id: String) -> UInt64? { messages.first { $0.note.id.description == id }?.order }

    /// Returns the messages with these IDs, and the first ID that was not found.
    func find(_ ids: [RequestID]) -> (found: [Message], lacking: RequestID?) {
        guard !ids.isEmpty else { return ([], nil) }
        let wanted = Set(ids)
        let found = messages.filter { wanted.contains($0.note.id) }
        let foundIDs = Set(found.map(\.note.id))
        return (found, ids.first { !foundIDs.contains($0) })
    }

    /// Removes and returns the messages up to `order`, or only that one if `alone` is set.
    mutating func remove(upTo order: UInt64, alone: Bool) -> [Message] {
        func goes(_ message: Message) -> Bool { alone ? message.order == order : message.order <= order }
        let taken = messages.filter(goes)
        messages.removeAll(where: goes)
        byteCount -= taken.reduce(0) { $0 + $1.byteCount }
        return taken
    }

    /// Removes and returns these messages, which must be in inbox order.
    mutating func remove(_ taken: [Message]) -> [Message] {
        var rest = taken[...]
        messages.removeAll { message in
            guard message.order == rest.first?.order else { return false }
            rest.removeFirst()
            return true
        }
        byteCount -= taken.reduce(0) { $0 + $1.byteCount }
        return taken
    }

    /// Removes and returns the oldest broadcast message, if there is one.
    mutating func removeAnnouncement() -> Message? {
        guard let place = messages.firstIndex(where: { $0.note.recipient.isEmpty }) else { return nil }
        let message = messages.remove(at: place)
        byteCount -= message.byteCount
        return message
    }
}

/// A participant's published state and its recent predecessors.
struct Showing {
    /// The maximum number of states, and their maximum size in bytes excluding the current one.
    static let most = 100, byteLimit = 64 << 10

    /// Oldest first.
    private(set) var states: [ParticipantState] = []
    private(set) var byteCount = 0

    mutating func show(_ state: ParticipantState, keepsOthers: Bool = true) {
        states.append(state)
        byteCount += state.json.count
        while states.count > 1,
            !keepsOthers || states.count > Self.most || byteCount - state.json.count > Self.byteLimit
        {
            byteCount -= states.removeFirst().json.count
        }
    }

    /// Returns the state at a hybrid clock time; nil if it is no longer kept or none had been published.
    func state(at time: HybridTime) -> ParticipantState? {
        states.last { state in state.stamp.hybrid.map { $0 <= time } ?? false }
    }
}

/// The inboxes and published states of this node and of the participants whose home it is. They are kept only
/// in memory, within ``capacity``. A message that does not fit is rejected, and its sender is notified.
///
/// Only the node loop uses it.
final class Inboxes {
    /// The upper bound on the total size of all inboxes and states in bytes, regardless of available memory.
    static let byteLimit = 256 << 20

    /// The outcome of a received message.
    enum Verdict: UInt8 {
        /// The participant consumed it.
        case taken = 0
        /// The inbox was full.
        case full = 1
        /// The participant is not, or no longer, on this node.
        case absent = 2
    }

    private let own: String
    private var inboxes: [String: Inbox] = [:]
    private var states: [String: Showing] = [:]
    let capacity: Int
    private(set) var byteCount = 0
    /// The numbers of the logged messages whose removal is being committed, by inbox.
    private var taken: [String: Set<UInt64>] = [:]
    /// Identifies a message in an inbox.
    private struct Place: Hashable {
        var inbox: String
        var id: RequestID
    }

    /// The maximum number of messages whose delivery attempts are counted.
    private static let mostShown = 100_000

    /// The number of delivery attempts of each message that is still in its inbox.
    private var attempts: [Place: Int] = [:]
    /// The inboxes that have changed since the set was last taken.
    private var stirred: Set<String> = []
    /// The number of broadcast messages that were evicted or did not fit.
    private(set) var dropped: UInt64 = 0

    /// `localName` is the name of this node's own inbox.
    init(own: String, capacity: Int = Inboxes.byteLimit) { (self.own, self.capacity) = (own, capacity) }

    /// The names of the participants with an inbox or state here, excluding the node itself.
    var names: Set<String> { Set(inboxes.keys).union(states.keys).subtracting([own]) }

    subscript(name: String) -> Inbox { inboxes[name] ?? Inbox() }

    /// Adds a message to an inbox. Returns false if it does not fit.
    ///
    /// A broadcast evicts the oldest broadcast instead, because its sender can't be told of a rejection.
    func put(
        _ note: Note, into name: String, _ stamp: Stamp = Stamp(), from origin: NodeID? = nil,
        mayRepeat: Bool = false, at wall: WallTime
    ) -> Bool {
        if note.recipient.isEmpty, !hasRoom(for: note, in: name) {
            dropped += 1
            change(name) { _ = $0.removeAnnouncement() }
        }
        guard hasRoom(for: note, in: name) else { return false }
        change(name) { $0.put(note, stamp, from: origin, mayRepeat: mayRepeat, at: wall) }
        stir(name)
        return true
    }

    /// Marks an inbox as changed.
    func stir(_ name: String) { stirred.insert(name) }

    func takeStirred() -> Set<String> {
        defer { if !stirred.isEmpty { stirred.removeAll(keepingCapacity: true) } }
        return stirred
    }

    /// Counts a delivery attempt for each message and returns the totals. Counts are dropped for messages
    /// that this delivery consumes, and all are dropped if there are too many.
    func show(_ ids: [RequestID], of name: String, takes: Bool) -> [Int] {
        if takes, attempts.isEmpty { return ids.map { _ in 1 } }
        if attempts.count + ids.count > Self.mostShown { attempts.removeAll() }
        return ids.map { id in
            let place = Place(inbox: name, id: id)
            let count = (attempts[place] ?? 0) + 1
            attempts[place] = takes ? nil : count
            return count
        }
    }

    /// Drops the attempt counts of consumed messages.
    func forget(_ ids: [RequestID], of name: String) {
        guard !attempts.isEmpty else { return }
        for id in ids { attempts[Place(inbox: name, id: id)] = nil }
    }

    private func hasRoom(for note: Note, in name: String) -> Bool {
        self[name].hasRoom(for: note) && byteCount + Inbox.byteCount(of: note) <= capacity
    }

    /// Returns the first inbox that can't hold all its messages, or nil if all fit.
    func firstFull(for notes: [Note]) -> String? {
        var (counts, bytes): ([String: Int], [String: Int]) = ([:], [:])
        return notes.first { note in
            let (name, inbox) = (note.recipient, self[note.recipient])
            counts[name, default: inbox.messages.count] += 1
            bytes[name, default: inbox.byteCount] += Inbox.byteCount(of: note)
            return counts[name, default: 0] > Inbox.limit || bytes[name, default: 0] > Inbox.byteLimit
        }?.recipient
    }

    /// Whether this many more bytes fit.
    func hasRoom(for count: Int) -> Bool { byteCount + count <= capacity }

    /// Changes an inbox in place.
    func change<Result>(_ name: String, _ body: (inout Inbox) -> Result) -> Result {
        let before = inboxes[name]?.byteCount ?? 0
        let result = body(&inboxes[name, default: Inbox()])
        byteCount += (inboxes[name]?.byteCount ?? 0) - before
        return result
    }

    /// Removes a participant's inbox and state, and returns its unconsumed messages.
    func close(_ name: String) -> [Inbox.Message] {
        if let state = states.removeValue(forKey: name) { byteCount -= state.byteCount }
        guard let inbox = inboxes.removeValue(forKey: name) else { return [] }
        byteCount -= inbox.byteCount
        return inbox.messages
    }

    // MARK: Logged messages

    func taking(from name: String) -> Set<UInt64> { taken[name] ?? [] }

    func beginTaking(_ numbers: [UInt64], from name: String) { taken[name, default: []].formUnion(numbers) }

    func endTaking(_ numbers: [UInt64], from name: String) {
        taken[name]?.subtract(numbers)
        if taken[name]?.isEmpty == true { taken[name] = nil }
    }

    // MARK: States

    func state(of name: String) -> ParticipantState? { states[name]?.states.last }

    /// Returns a participant's state at a time; nil if no state is kept for that time.
    func state(of name: String, at time: HybridTime) -> ParticipantState? { states[name]?.state(at: time) }

    /// Returns a participant's oldest kept state; nil if it has published none.
    func firstState(of name: String) -> ParticipantState? { states[name]?.states.first }

    /// Publishes a new state, evicting older ones if necessary. Returns false if it does not fit.
    func show(_ state: ParticipantState, of name: String) -> Bool {
        let others = byteCount - (states[name]?.byteCount ?? 0)
        guard others + state.json.count <= capacity else { return false }
        let hasRoom = byteCount + state.json.count <= capacity
        states[name, default: Showing()].show(state, keepsOthers: hasRoom)
        byteCount = others + (states[name]?.byteCount ?? 0)
        return true
    }
}
