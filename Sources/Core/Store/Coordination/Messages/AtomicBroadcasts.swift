import Primitives

/// The atomic broadcasts (Cachin, Guerraoui and Rodrigues, section 6.1): one sequence, which each node reads
/// from its own cursor.
///
/// Most nodes have no reader, so messages end by retention and not by consumption. A reader may acknowledge
/// them in any order; those beyond its cursor have a row each.
struct AtomicBroadcasts: FieldCodable {
    static let retention: Retention = Retention {
        ($0.maxBytes, $0.maxCount) = (Limits.inboxBytes, Limits.inboxMessages)
    }

    var sequence: MessageSequence = MessageSequence(of: .broadcastMessage)

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try sequence.fields(&f) }
}

extension RowKey {
    /// It is reported as changed after each atomic broadcast.
    package static let broadcasts: RowKey = RowKey(.broadcasts)
}

extension Keyspace {
    mutating func broadcast(_ announcement: Announcement, id: RequestID) -> Outcome {
        guard rules.hasInboxes else {
            coordination.notifications.append(.announced(id, announcement))
            return .coordinated(.announced(appliedIndex))
        }
        guard hasCapacityForMessages else { return .rejected(.coordination(.full)) }
        var broadcasts: AtomicBroadcasts = coordination.value(.broadcasts) ?? AtomicBroadcasts()
        if broadcasts.sequence.id == 0 { broadcasts.sequence.begin(at: coordination.nextToken()) }
        var message: SequenceMessage = SequenceMessage { ($0.time, $0.body) = (lastTime, announcement.body) }
        let stamp: [UInt8] = nextStamp(after: announcement.context)
        message.envelope = MessageEnvelope {
            ($0.id, $0.sender, $0.channel, $0.stamp) = (id, announcement.sender, announcement.channel, stamp)
        }
        coordination.append(message, to: &broadcasts.sequence)
        coordination.store(&broadcasts)
        coordination.notifications.append(.changed(.broadcasts))
        return .coordinated(.announced(appliedIndex))
    }
}

extension Coordination {
    private var broadcasts: MessageSequence? { value(.broadcasts, as: AtomicBroadcasts.self)?.sequence }

    private func broadcastCursor(of node: String) -> UInt64 {
        if let cursor: UInt64 = value(RowKey(.broadcastCursor, node)) { return cursor }
        // A removed node has lost its cursor, but may still have readers. They must not start again.
        let members: ClusterMembers? = value(RowKey(.members))
        return members == nil || members?.member(named: node) != nil ? 0 : broadcasts?.last ?? 0
    }

    mutating func removeBroadcastCursor(of node: String) {
        remove(RowKey(.broadcastCursor, node))
        _ = removeAll(RowKey(.acknowledgedBroadcast, node))
    }

    mutating func store(_ broadcasts: inout AtomicBroadcasts) {
        trim(&broadcasts.sequence, to: AtomicBroadcasts.retention, owner: .broadcasts)
        set(.broadcasts, broadcasts)
    }

    /// Returns the first broadcast after `offset` that a node has not acknowledged, or the gap before it.
    func nextBroadcast(to node: String, after offset: UInt64, at time: WallTime) -> SequenceMessage? {
        guard let sequence = broadcasts else { return nil }
        let start: UInt64 = max(offset, broadcastCursor(of: node))
        if start < sequence.floor, sequence.dropped > 0 {
            return .gap(.retention, at: sequence.floor, time: time)
        }
        var next: UInt64?
        forEachRecord(sequence.prefix, after: sequence.row(at: start)) { record in
            let offset: UInt64 = RowKey(of: record).lastNumber
            if !contains(RowKey(.acknowledgedBroadcast, node, offset)) { next = offset }
            return next == nil
        }
        guard let next, var message: SequenceMessage = value(sequence.row(at: next)) else { return nil }
        message.offset = next
        return message
    }

    func isBroadcastGap(_ offset: UInt64, of node: String) -> Bool {
        guard let sequence = broadcasts else { return false }
        return offset > max(sequence.id, broadcastCursor(of: node)) && offset <= sequence.floor
    }

    func unreadBroadcasts(of node: String) -> Int {
        guard let sequence = broadcasts else { return 0 }
        let (first, end): (UInt64, UInt64) = (
            max(broadcastCursor(of: node), sequence.floor) + 1, sequence.last + 1
        )
        return countRows(from: sequence.row(at: first), to: sequence.row(at: end))
            - countRows(
                from: RowKey(.acknowledgedBroadcast, node, first),
                to: RowKey(.acknowledgedBroadcast, node, end))
    }

    /// Returns how many of the broadcasts and gaps were not acknowledged before.
    mutating func acknowledgeBroadcasts(_ offsets: [UInt64], by node: String) -> Int {
        guard !offsets.isEmpty, let sequence = broadcasts else { return 0 }
        var (cursor, count): (UInt64, Int) = (broadcastCursor(of: node), 0)
        for offset in offsets where offset > max(cursor, sequence.id) {
            let row: RowKey = RowKey(.acknowledgedBroadcast, node, offset)
            if offset <= sequence.floor {
                cursor = offset
            } else {
                guard contains(sequence.row(at: offset)), !contains(row) else { continue }
                set(row)
            }
            count += 1
        }
        guard count > 0 else { return 0 }
        // The cursor passes no gap that the reader has not acknowledged.
        if cursor >= sequence.floor || sequence.dropped == 0 {
            forEachRecord(sequence.prefix, after: sequence.row(at: cursor)) { record in
                let offset: UInt64 = RowKey(of: record).lastNumber
                guard contains(RowKey(.acknowledgedBroadcast, node, offset)) else { return false }
                cursor = offset
                return true
            }
        }
        while let row = keys(RowKey(.acknowledgedBroadcast, node), limit: 1).first,
            row.lastNumber <= max(cursor, sequence.floor)
        {
            remove(row)
        }
        set(RowKey(.broadcastCursor, node), cursor)
        return count
    }
}
