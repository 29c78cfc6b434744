import API
import Clocks
import Primitives
import Replication

/// Messages that came for one participant and were not taken out yet.
struct Inbox {
    /// How many messages it holds.
    static let limit = 10_000
    /// How many bytes they have.
    static let byteLimit = 16 << 20
    /// What a message takes besides its body and its names, about.
    private static let overhead = 200

    struct Message: Sendable {
        var note: Note
        var arrived: WallTime
        /// Counts the messages that came to this inbox.
        var order: UInt64
        /// The times of its sending, as far as they are known.
        var stamp = Stamp()
        /// The node over whose link it came, which is told when it is taken; nil if it was sent to all, here,
        /// or with the peer requests.
        var origin: NodeID?
        /// Whether it had come before, and was still there.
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

    /// With `mayRepeat` it is looked for whether it is there already.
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

    /// The oldest messages of a channel, or of all, that came after the one with that order.
    func first(_ count: Int, channel: String?, after order: UInt64 = 0) -> [Message] {
        // Who follows an inbox asks for what is at its end.
        let told = order == 0 ? nil : messages.lastIndex { $0.order <= order }
        let rest = messages[(told.map { $0 + 1 } ?? 0)...]
        return Array(rest.lazy.filter { channel == nil || $0.note.channel == channel }.prefix(count))
    }

    /// Where a message stands, by its identifier.
    func order(of id: String) -> UInt64? { messages.first { $0.note.id.description == id }?.order }

    /// The messages with these identifiers, and the first identifier that none has.
    func find(_ ids: [RequestID]) -> (found: [Message], lacking: RequestID?) {
        guard !ids.isEmpty else { return ([], nil) }
        let wanted = Set(ids)
        let found = messages.filter { wanted.contains($0.note.id) }
        let foundIDs = Set(found.map(\.note.id))
        return (found, ids.first { !foundIDs.contains($0) })
    }

    /// Takes messages out, and answers them.
    mutating func remove(upTo order: UInt64, alone: Bool) -> [Message] {
        func goes(_ message: Message) -> Bool { alone ? message.order == order : message.order <= order }
        let taken = messages.filter(goes)
        messages.removeAll(where: goes)
        byteCount -= taken.reduce(0) { $0 + $1.byteCount }
        return taken
    }

    /// Takes these out, which are in their order, and answers them.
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

    /// Takes the oldest out that was said to all, if there is one.
    mutating func removeAnnouncement() -> Message? {
        guard let place = messages.firstIndex(where: { $0.note.recipient.isEmpty }) else { return nil }
        let message = messages.remove(at: place)
        byteCount -= message.byteCount
        return message
    }
}

/// What a participant shows, and the newest of what it showed before.
struct Showing {
    /// So many states are kept, and so many bytes besides the present one.
    static let most = 100, byteLimit = 64 << 10

    /// The oldest first.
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

    /// What it showed at a time of the hybrid clock; nil if that is not known, or it had shown nothing.
    func state(at time: HybridTime) -> ParticipantState? {
        states.last { state in state.stamp.hybrid.map { $0 <= time } ?? false }
    }
}

/// The inboxes of this node and of the participants whose home it is, and what these show of themselves. All
/// of it is kept in memory only, within ``capacity``: what finds no room is refused, and its sender told.
///
/// An object of the node loop's, and of nobody else.
final class Inboxes {
    /// What all inboxes and states hold together at most, in bytes, however much memory there is.
    static let byteLimit = 256 << 20

    /// What became of a message that came.
    enum Verdict: UInt8 {
        /// It was taken out by the participant.
        case taken = 0
        /// The inbox was full.
        case full = 1
        /// There is no such participant here, or no more.
        case absent = 2
    }

    private let own: String
    private var inboxes: [String: Inbox] = [:]
    private var states: [String: Showing] = [:]
    let capacity: Int
    private(set) var byteCount = 0
    /// The numbers of logged messages that are being taken out, by inbox.
    private var taken: [String: Set<UInt64>] = [:]
    /// A message in an inbox.
    private struct Place: Hashable {
        var inbox: String
        var id: RequestID
    }

    /// So many messages are known at most that were shown before.
    private static let mostShown = 100_000

    /// How often messages were shown that stayed.
    private var attempts: [Place: Int] = [:]
    /// To which something has come since that was asked last.
    private var stirred: Set<String> = []
    /// Messages to all that gave way to others, or found no room.
    private(set) var dropped: UInt64 = 0

    /// `own` is the name of this node's inbox.
    init(own: String, capacity: Int = Inboxes.byteLimit) { (self.own, self.capacity) = (own, capacity) }

    /// The names of those that have something here besides the node itself.
    var names: Set<String> { Set(inboxes.keys).union(states.keys).subtracting([own]) }

    subscript(name: String) -> Inbox { inboxes[name] ?? Inbox() }

    /// Puts a message into an inbox. Answers false if it has no room for it.
    ///
    /// What is said to all makes the oldest such message give way, since nobody could be told of a refusal.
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

    /// Something has come to an inbox.
    func stir(_ name: String) { stirred.insert(name) }

    func takeStirred() -> Set<String> {
        defer { if !stirred.isEmpty { stirred.removeAll(keepingCapacity: true) } }
        return stirred
    }

    /// Messages are shown; answers how often each was by now. Those that are taken out with that are
    /// forgotten, and all if there are too many.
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

    /// Messages were taken out.
    func forget(_ ids: [RequestID], of name: String) {
        guard !attempts.isEmpty else { return }
        for id in ids { attempts[Place(inbox: name, id: id)] = nil }
    }

    private func hasRoom(for note: Note, in name: String) -> Bool {
        self[name].hasRoom(for: note) && byteCount + Inbox.byteCount(of: note) <= capacity
    }

    /// The first inbox that has no room for all messages to it, nil if each has.
    func firstFull(for notes: [Note]) -> String? {
        var (counts, bytes): ([String: Int], [String: Int]) = ([:], [:])
        return notes.first { note in
            let (name, inbox) = (note.recipient, self[note.recipient])
            counts[name, default: inbox.messages.count] += 1
            bytes[name, default: inbox.byteCount] += Inbox.byteCount(of: note)
            return counts[name, default: 0] > Inbox.limit || bytes[name, default: 0] > Inbox.byteLimit
        }?.recipient
    }

    /// Whether so many bytes more find room.
    func hasRoom(for count: Int) -> Bool { byteCount + count <= capacity }

    /// Changes an inbox in place.
    func change<Result>(_ name: String, _ body: (inout Inbox) -> Result) -> Result {
        let before = inboxes[name]?.byteCount ?? 0
        let result = body(&inboxes[name, default: Inbox()])
        byteCount += (inboxes[name]?.byteCount ?? 0) - before
        return result
    }

    /// A participant is not known here any more. Answers what it had not taken out.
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

    /// What a participant showed at a time, as far as it is kept; nil if nothing is known of that time.
    func state(of name: String, at time: HybridTime) -> ParticipantState? { states[name]?.state(at: time) }

    /// Since when it is known what a participant showed; nil if it has shown nothing.
    func firstState(of name: String) -> ParticipantState? { states[name]?.states.first }

    /// Shows another state. Answers false if there is no room for it; what was shown before gives way.
    func show(_ state: ParticipantState, of name: String) -> Bool {
        let others = byteCount - (states[name]?.byteCount ?? 0)
        guard others + state.json.count <= capacity else { return false }
        let hasRoom = byteCount + state.json.count <= capacity
        states[name, default: Showing()].show(state, keepsOthers: hasRoom)
        byteCount = others + (states[name]?.byteCount ?? 0)
        return true
    }
}
