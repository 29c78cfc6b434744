// Tracks the delivery of the messages that this node sent.
import API
import Primitives
import Store

/// The most recent messages that clients sent through this node, with each recipient's delivery state.
///
/// Only the node loop uses it.
final class Outbox {
    /// The maximum number of records.
    static let most = 10_000

    /// Identifies a message fragment in flight.
    private struct Way: Hashable {
        var peer: NodeID
        var number: UInt64
    }

    /// Each user has its own idempotency keys.
    private struct Key: Hashable {
        var user: String?
        var key: String
    }

    private var records: [RequestID: MessageRecord] = [:]
    /// Oldest first. IDs without a record are skipped.
    private var order = FIFO<RequestID>()
    private var ways: [Way: (id: RequestID, place: Int)] = [:]
    /// The unacknowledged fragments, by recipient. Those of stubborn messages stay listed.
    private var open: [RequestID: [Int: [UInt64]]] = [:]
    /// The logged messages that are still in an inbox, by number.
    private var logged: [UInt64: (id: RequestID, place: Int)] = [:]
    private var kept: [RequestID: [UInt64]] = [:]
    /// The latest message under each idempotency key.
    private var keys: [Key: RequestID] = [:]
    /// The messages whose outcome a client is waiting for.
    private var awaited: Set<RequestID> = []
    /// The awaited messages whose state has changed.
    var moved: Set<RequestID> = []
    private(set) var counters: [MessageDelivery: [MessageRecord.State: UInt64]] = [:]

    func record(_ id: RequestID) -> MessageRecord? { records[id] }

    /// Returns the message sent under an idempotency key, unless no recipient accepted it, in which case the
    /// client may retry.
    func record(under key: String, by user: String? = nil) -> MessageRecord? {
        guard let record = keys[Key(user: user, key: key)].flatMap({ records[$0] }),
            record.recipients.contains(where: { $0.state != .refused && $0.state != .unknown })
        else { return nil }
        return record
    }

    /// Adds a record, evicting the oldest if necessary.
    func add(_ record: MessageRecord) {
        records[record.id] = record
        if let once = record.once { keys[Key(user: record.user, key: once.key)] = record.id }
        order.append(record.id)
        while records.count > Self.most, let oldest = order.next() {
            let removed = records.removeValue(forKey: oldest)
            let key = removed?.once.map { Key(user: removed?.user, key: $0.key) }
            if let key, keys[key] == oldest { keys[key] = nil }
            open[oldest] = nil
            for number in kept.removeValue(forKey: oldest) ?? [] { logged[number] = nil }
            awaited.remove(oldest)
        }
        for recipient in record.recipients { count(record.delivery, recipient.state) }
    }

    /// Records the fragment numbers under which a message is sent to one recipient.
    func expect(_ numbers: [UInt64], of id: RequestID, to peer: NodeID, place: Int) {
        for number in numbers { ways[Way(peer: peer, number: number)] = (id, place) }
        open[id, default: [:]][place] = numbers
        records[id]?.recipients[place].attempts = 1
    }

    /// Records a fragment's retransmission. `attempts` is the total so far.
    func repeated(_ number: UInt64, attempts: Int, to peer: NodeID) {
        guard let (id, place) = ways[Way(peer: peer, number: number)] else { return }
        let known = records[id]?.recipients[place].attempts ?? 0
        records[id]?.recipients[place].attempts = max(known, attempts)
    }

    /// Records a fragment's final outcome.
    func end(_ number: UInt64, _ outcome: LinkLayer.Outcome, to peer: NodeID, at wall: WallTime) {
        guard let (id, place) = ways.removeValue(forKey: Way(peer: peer, number: number)) else { return }
        switch outcome {
        case .acknowledged:
            open[id]?[place]?.removeAll { $0 == number }
            if open[id]?[place]?.isEmpty == true { move(id, place, to: .delivered, at: wall) }
        case .expired: move(id, place, to: .expired, at: wall)
        case .lost: move(id, place, to: .lost, at: wall)
        }
    }

    /// Records a peer's receipt for a message. Returns the numbers of the fragments that no longer need
    /// retransmitting.
    func settle(
        _ id: RequestID, _ verdict: Inboxes.Verdict, in inbox: String, of peer: NodeID, at wall: WallTime
    ) -> [UInt64] {
        guard let record = records[id],
            let place = record.recipients.firstIndex(where: { $0.node == peer && $0.inbox == inbox })
        else { return [] }
        let state: MessageRecord.State =
            switch verdict {
            case .taken: .acked
            case .full: .refused
            case .absent: .lost
            }
        move(id, place, to: state, at: wall)
        guard record.delivery == .stubborn, let numbers = open[id]?.removeValue(forKey: place) else {
            return []
        }
        // The link reports no outcome for a stopped fragment.
        for number in numbers { ways[Way(peer: peer, number: number)] = nil }
        return numbers
    }

    // MARK: Logged messages

    /// Adds the record of a logged message, with its number in each recipient's inbox.
    func add(_ record: MessageRecord, _ deliveries: [LoggedDelivery], by user: String? = nil) {
        var record = record
        record.user = user
        add(record)
        for (place, delivery) in deliveries.enumerated() {
            guard case .kept(let number) = delivery else { continue }
            logged[number] = (record.id, place)
            kept[record.id, default: []].append(number)
        }
    }

    /// Records that a logged message has left its inbox.
    func end(logged number: UInt64, wasTaken: Bool, at wall: WallTime) {
        guard let (id, place) = logged.removeValue(forKey: number) else { return }
        move(id, place, to: wasTaken ? .acked : .expired, at: wall)
    }

    /// The logged messages believed to be in an inbox, with their number, inbox and expiry.
    var expectedLogged: [(number: UInt64, inbox: String, until: WallTime)] {
        logged.compactMap { number, at in
            records[at.id].map { (number, $0.recipients[at.place].inbox, $0.until) }
        }
    }

    // MARK: Waiting

    /// Marks a message as awaited by a client.
    func await(_ id: RequestID) { awaited.insert(id) }

    func endAwaiting(_ id: RequestID) { awaited.remove(id) }

    /// The number of fragments in flight.
    var wayCount: Int { ways.count }

    private func move(_ id: RequestID, _ place: Int, to state: MessageRecord.State, at wall: WallTime) {
        guard let record = records[id], state.follows(record.recipients[place].state) else { return }
        records[id]?.recipients[place].step(to: state, at: wall)
        if awaited.contains(id) { moved.insert(id) }
        count(record.delivery, state)
    }

    private func count(_ delivery: MessageDelivery, _ state: MessageRecord.State) {
        counters[delivery, default: [:]][state, default: 0] += 1
    }
}
