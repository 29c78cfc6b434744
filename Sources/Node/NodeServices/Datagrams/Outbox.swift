// Tracks the delivery of the messages that this node sent.
package import API
package import Primitives
package import Store

/// The most recent messages that clients sent through this node, with each recipient's delivery state.
///
/// Only the node loop uses it.
package final class Outbox {
    /// The maximum number of records.
    package static let maxRecords = 10_000

    /// A logged message that is believed to be in its inbox.
    package typealias LoggedMessage = (offset: UInt64, inbox: String, until: WallTime?)

    /// Identifies a message fragment in flight.
    private struct FragmentID: Hashable {
        var peer: NodeID
        var number: UInt64
    }

    /// An idempotency key and its user. Keys of different users do not collide.
    private struct Key: Hashable {
        var user: String?
        var key: String
    }

    private var records: [RequestID: MessageRecord] = [:]
    /// The message IDs, oldest first. IDs that no longer have a record are skipped.
    private var order = FIFO<RequestID>()
    /// A fragment has an `inbox` until it is known to have arrived. That outlasts the record.
    private var inFlight: [FragmentID: (id: RequestID, place: Int, inbox: RowKey?)] = [:]
    private var awaitedFragments: [RowKey: Int] = [:]
    /// The fragments of stubborn messages, which a receipt must stop even after their record is evicted.
    private var repeated: [RequestID: [(fragment: FragmentID, inbox: RowKey)]] = [:]
    /// The unacknowledged fragments of each message, by recipient.
    private var unacknowledged: [RequestID: [Int: [UInt64]]] = [:]
    /// The messages sent through the Raft log that are still in an inbox, by message number.
    private var logged: [UInt64: (id: RequestID, place: Int)] = [:]
    private var loggedNumbers: [RequestID: [UInt64]] = [:]
    /// The latest message under each idempotency key.
    private var keys: [Key: RequestID] = [:]
    /// The messages whose outcome a client is waiting for.
    private var awaited: Set<RequestID> = []
    /// The awaited messages whose state has changed.
    package var changed: Set<RequestID> = []
    /// The inboxes that a message has not reached, until the node has reported that.
    package var losses: Set<RowKey> = []
    /// Called with the inbox of a message that begins to depend on this process, or is lost.
    package var onRisk: (RowKey) -> Void = { _ in }
    package private(set) var counters: [MessageDelivery: [MessageRecord.State: UInt64]] = [:]

    private let maxRecords: Int

    package init(maxRecords: Int = Outbox.maxRecords) { self.maxRecords = maxRecords }

    package func record(_ id: RequestID) -> MessageRecord? { records[id] }

    /// Returns the record of the message sent with this idempotency key. Returns nil if no recipient accepted
    /// the message, so that the client can send it again.
    package func record(under key: String, by user: String? = nil) -> MessageRecord? {
        guard let record = keys[Key(user: user, key: key)].flatMap({ records[$0] }),
            record.recipients.contains(where: { $0.state != .refused && $0.state != .unknown })
        else { return nil }
        return record
    }

    /// Adds a record, evicting the oldest if necessary.
    package func add(_ record: MessageRecord) {
        records[record.id] = record
        if let idempotencyKey = record.idempotencyKey {
            keys[Key(user: record.user, key: idempotencyKey.key)] = record.id
        }
        order.append(record.id)
        while records.count > maxRecords, let oldest = order.next() {
            let removed = records.removeValue(forKey: oldest)
            let key = removed?.idempotencyKey.map { Key(user: removed?.user, key: $0.key) }
            if let key, keys[key] == oldest { keys[key] = nil }
            unacknowledged[oldest] = nil
            for number in loggedNumbers.removeValue(forKey: oldest) ?? [] { logged[number] = nil }
            awaited.remove(oldest)
        }
        for recipient in record.recipients { count(record.delivery, recipient.state) }
    }

    /// Records the fragment numbers under which a message is sent to one recipient.
    package func track(_ numbers: [UInt64], of id: RequestID, to peer: NodeID, index: Int) {
        let inbox: RowKey? =
            records[id].map { .inbox($0.recipients[index].inbox) }
        for number in numbers { inFlight[FragmentID(peer: peer, number: number)] = (id, index, inbox) }
        if let inbox, !numbers.isEmpty {
            awaitedFragments[inbox, default: 0] += numbers.count
            onRisk(inbox)
            if records[id]?.delivery == .stubborn {
                repeated[id, default: []] += numbers.map { (FragmentID(peer: peer, number: $0), inbox) }
            }
        }
        unacknowledged[id, default: [:]][index] = numbers
        records[id]?.recipients[index].attempts = 1
    }

    /// Records a fragment's retransmission. `attempts` is the total so far.
    package func recordRetransmission(_ number: UInt64, attempts: Int, to peer: NodeID) {
        guard let (id, index, _) = inFlight[FragmentID(peer: peer, number: number)] else { return }
        let known = records[id]?.recipients[index].attempts ?? 0
        records[id]?.recipients[index].attempts = max(known, attempts)
    }

    /// The inboxes to which reliable or stubborn messages are on their way.
    package var awaitedInboxes: some Sequence<RowKey> { awaitedFragments.keys }

    /// Records a fragment's final outcome.
    package func end(_ number: UInt64, _ outcome: LinkLayer.Outcome, to peer: NodeID, at wall: WallTime) {
        let fragment: FragmentID = FragmentID(peer: peer, number: number)
        let inbox: RowKey? = stopAwaiting(fragment)
        guard let (id, index) = forget(fragment) else { return }
        if let inbox {
            // A receipt may have overtaken the link's acknowledgement.
            let state: MessageRecord.State = records[id]?.recipients[index].state ?? .sent
            if outcome != .acknowledged, state == .sent { addLoss(inbox) }
        }
        switch outcome {
        case .acknowledged:
            unacknowledged[id]?[index]?.removeAll { $0 == number }
            if unacknowledged[id]?[index]?.isEmpty == true { transition(id, index, to: .delivered, at: wall) }
        case .expired: transition(id, index, to: .expired, at: wall)
        case .lost: transition(id, index, to: .lost, at: wall)
        }
    }

    private func forget(_ fragment: FragmentID) -> (id: RequestID, place: Int)? {
        guard let (id, index, _) = inFlight.removeValue(forKey: fragment) else { return nil }
        repeated[id]?.removeAll { $0.fragment == fragment }
        if repeated[id]?.isEmpty == true { repeated[id] = nil }
        return (id, index)
    }

    /// Returns the inbox that has awaited the fragment, if one still did.
    private func stopAwaiting(_ fragment: FragmentID) -> RowKey? {
        guard let inbox = inFlight[fragment]?.inbox else { return nil }
        inFlight[fragment]?.inbox = nil
        awaitedFragments[inbox] = awaitedFragments[inbox].flatMap { $0 > 1 ? $0 - 1 : nil }
        return inbox
    }

    package func endFragments(to peer: NodeID, at wall: WallTime) {
        for number in inFlight.keys.filter({ $0.peer == peer }).map(\.number).sorted() {
            end(number, .lost, to: peer, at: wall)
        }
    }

    /// Records a peer's receipt for a message. Returns the numbers of the fragments that no longer need
    /// retransmitting.
    package func recordReceipt(
        _ id: RequestID, _ outcome: LinkInboxes.Outcome, in inbox: String, of peer: NodeID, at wall: WallTime
    ) -> [UInt64] {
        let place: Int? = records[id]?.recipients.firstIndex {
            $0.node == peer && $0.inbox.hasSameBytes(as: inbox)
        }
        if let place {
            switch outcome {
            case .removing: transition(id, place, to: .acked, at: wall)
            case .full: transition(id, place, to: .refused, at: wall)
            case .absent: transition(id, place, to: .lost, at: wall)
            case .arrived: break
            }
        }
        let fragments: [FragmentID] = repeated[id, default: []]
            .filter { $0.fragment.peer == peer && $0.inbox == .inbox(inbox) }.map(\.fragment)
        for fragment in fragments {
            if let inbox = stopAwaiting(fragment), outcome == .absent { addLoss(inbox) }
        }
        guard outcome != .arrived else { return [] }
        // The link reports no outcome for a fragment that is stopped.
        for fragment in fragments { _ = forget(fragment) }
        return fragments.map(\.number)
    }

    // MARK: Logged messages

    /// Adds the record of a message sent through the Raft log. `deliveries` gives its number in each
    /// recipient's inbox.
    package func add(_ record: MessageRecord, _ deliveries: [LoggedDelivery], by user: String? = nil) {
        var record = record
        record.user = user
        add(record)
        for (index, delivery) in deliveries.enumerated() {
            guard case .stored(let number) = delivery else { continue }
            logged[number] = (record.id, index)
            loggedNumbers[record.id, default: []].append(number)
        }
    }

    /// Records that a message sent through the Raft log has left its inbox.
    package func end(logged number: UInt64, wasTaken: Bool, at wall: WallTime) {
        guard let (id, index) = logged.removeValue(forKey: number) else { return }
        let dropped: MessageRecord.State = records[id]?.until == nil ? .lost : .expired
        transition(id, index, to: wasTaken ? .acked : dropped, at: wall)
    }

    package var expectedLogged: [LoggedMessage] { logged.keys.sorted().compactMap(expected) }

    package func expectedLogged(of id: RequestID) -> [LoggedMessage] {
        loggedNumbers[id, default: []].compactMap(expected)
    }

    private func expected(_ offset: UInt64) -> LoggedMessage? {
        guard let (id, index) = logged[offset], let record = records[id] else { return nil }
        return (offset, record.recipients[index].inbox, record.until)
    }

    // MARK: Waiting

    /// Marks a message as awaited by a client.
    package func await(_ id: RequestID) { awaited.insert(id) }

    package func endAwaiting(_ id: RequestID) { awaited.remove(id) }

    /// The number of fragments in flight.
    var inFlightCount: Int { inFlight.count }

    private func transition(_ id: RequestID, _ index: Int, to state: MessageRecord.State, at wall: WallTime) {
        guard let record = records[id], state.follows(record.recipients[index].state) else { return }
        records[id]?.recipients[index].step(to: state, at: wall)
        if awaited.contains(id) { changed.insert(id) }
        count(record.delivery, state)
    }

    package func addLoss(_ inbox: RowKey) {
        losses.insert(inbox)
        onRisk(inbox)
    }

    private func count(_ delivery: MessageDelivery, _ state: MessageRecord.State) {
        counters[delivery, default: [:]][state, default: 0] += 1
    }
}
