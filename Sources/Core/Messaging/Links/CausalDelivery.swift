// Waiting causal broadcast (Cachin, Guerraoui and Rodrigues, Algorithm 3.13). Each message carries a vector
// of how many messages its sender had delivered from each node, and waits until the receiver has delivered as
// many.

internal import Primitives

/// The number of delivered messages from one process of a node.
struct CausalEntry: Equatable, Sendable {
    var node: NodeID
    var process: UInt64
    var count: UInt64
}

/// Holds messages back until all their causal predecessors are delivered.
///
/// Only the latest process of each node is tracked. A predecessor may never arrive: its sender may have
/// crashed, it may have been sent before this node started, or it may have been lost. After a timeout the
/// missing predecessor is skipped, and it is not delivered if it arrives later. Causal order therefore holds
/// even when messages are missing.
struct CausalDelivery: Sendable {
    struct Message: Equatable, Sendable {
        var id: BroadcastID
        var vector: [CausalEntry]
        var bytes: [UInt8]
    }

    private struct Held {
        var message: Message
        var since: Instant
    }

    private let maxHeld: Int
    private let timeout: Instant.TimeAmount
    /// The vector clock: how many messages this node has delivered from each sender.
    private var vector: [NodeID: CausalEntry]
    /// The waiting messages by origin, ordered by process and sequence number.
    private var held: [NodeID: [Held]] = [:]
    private(set) var heldCount = 0
    private(set) var late: UInt64 = 0, skipped: UInt64 = 0
    private(set) var deadline = Instant.never

    init(localID: NodeID, process: UInt64, maxHeld: Int, timeout: Instant.TimeAmount) {
        self.maxHeld = maxHeld
        self.timeout = timeout
        vector = [localID: CausalEntry(node: localID, process: process, count: 0)]
    }

    /// The causal dependencies of a message sent now, ordered by node.
    var dependencies: [CausalEntry] { vector.values.filter { $0.count > 0 }.sorted { $0.node < $1.node } }

    /// Whether a message of this node was delivered or is waiting.
    func knows(_ node: NodeID) -> Bool { vector[node] != nil || held[node] != nil }

    /// Records a message that this node broadcast. It never has to wait, because it depends only on messages
    /// that this node has already delivered.
    mutating func recordOwn(_ id: BroadcastID) {
        vector[id.origin] = CausalEntry(node: id.origin, process: id.process, count: id.number)
    }

    /// Counts the messages that an earlier process of this node has delivered.
    mutating func resume(after entry: CausalEntry) {
        if vector[entry.node] == nil { vector[entry.node] = entry }
    }

    /// Handles a message that has arrived for the first time.
    mutating func receive(_ message: Message, at now: Instant, into delivered: inout [Message]) {
        if isLate(message.id) {
            late += 1
            // A later process of its origin has overtaken it, which no count of skipped messages includes.
            if message.id.process != vector[message.id.origin]?.process { skipped &+= 1 }
            return
        }
        if heldCount >= maxHeld { skipMissing(into: &delivered) }
        let origin = message.id.origin
        let index = held[origin]?.firstIndex { $0.message.id > message.id } ?? held[origin]?.count ?? 0
        held[origin, default: []].insert(Held(message: message, since: now), at: index)
        heldCount += 1
        drain(into: &delivered)
        updateDeadline()
    }

    /// Skips the missing predecessors of messages whose wait has timed out.
    mutating func wake(at now: Instant, into delivered: inout [Message]) {
        while deadline <= now {
            skipMissing(into: &delivered)
            updateDeadline()
        }
    }

    private mutating func updateDeadline() {
        var earliest = Instant.never
        for queue in held.values { for entry in queue { earliest = min(earliest, entry.since + timeout) } }
        deadline = earliest
    }

    private func isLate(_ id: BroadcastID) -> Bool {
        guard let current = vector[id.origin] else { return false }
        return (id.process, id.number) <= (current.process, current.count)
    }

    private func isNext(_ id: BroadcastID) -> Bool {
        guard let current = vector[id.origin], current.process == id.process else { return id.number == 1 }
        return id.number == current.count + 1
    }

    private func isKnown(_ entry: CausalEntry) -> Bool {
        if isPlanted(.causalDoesNotWait) { return true }
        guard let current = vector[entry.node] else { return false }
        return (entry.process, entry.count) <= (current.process, current.count)
    }

    /// Delivers held messages until every remaining one is waiting for a missing predecessor.
    private mutating func drain(into delivered: inout [Message]) {
        var madeProgress = true
        while madeProgress {
            madeProgress = false
            for origin in held.keys.sorted() {
                while let head = held[origin]?.first?.message {
                    let isLate = isLate(head.id)
                    guard isLate || isNext(head.id) && head.vector.allSatisfy(isKnown) else { break }
                    remove(head.id.origin)
                    madeProgress = true
                    if isLate { late += 1 } else { deliver(head, into: &delivered) }
                }
            }
        }
    }

    private mutating func remove(_ origin: NodeID) {
        held[origin]?.removeFirst()
        if held[origin]?.isEmpty == true { held[origin] = nil }
        heldCount -= 1
    }

    private mutating func deliver(_ message: Message, into delivered: inout [Message]) {
        let id = message.id
        vector[id.origin] = CausalEntry(node: id.origin, process: id.process, count: id.number)
        delivered.append(message)
    }

    /// Delivers the oldest message that depends on no other held message, and skips its missing predecessors.
    private mutating func skipMissing(into delivered: inout [Message]) {
        let heads = held.keys.sorted().compactMap { held[$0]?.first }
        // Find the held messages that don't depend on another held message. At least one exists, unless a
        // peer sent inconsistent vector clocks.
        let free = heads.filter { head in !head.message.vector.contains { isHeld($0) } }
        guard let first = (free.isEmpty ? heads : free).min(by: { $0.since < $1.since }) else { return }
        let message = first.message
        let before = CausalEntry(
            node: message.id.origin, process: message.id.process, count: message.id.number - 1)
        for entry in message.vector + [before] where !isKnown(entry) {
            let current = vector[entry.node]
            // Use wrapping addition, because a peer's vector may contain any number.
            skipped &+= current?.process == entry.process ? entry.count - (current?.count ?? 0) : entry.count
            vector[entry.node] = entry
        }
        remove(message.id.origin)
        deliver(message, into: &delivered)
        drain(into: &delivered)
    }

    /// Returns whether the dependency `entry` refers to a message that is itself still held back.
    private func isHeld(_ entry: CausalEntry) -> Bool {
        guard let head = held[entry.node]?.first?.message.id else { return false }
        return (head.process, head.number) <= (entry.process, entry.count)
    }
}
