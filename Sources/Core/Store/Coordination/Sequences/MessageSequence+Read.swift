package import Primitives

/// How far a reader is behind.
package struct CursorLag: Equatable, Sendable {
    /// The number of retained messages that it has not acknowledged.
    package let count: Int
    /// When the oldest of them was added.
    package let oldest: WallTime?
    /// Whether retention has removed others.
    package let hasGap: Bool
}

extension Keyspace {
    /// Returns up to `limit` items after an offset, stopping at about `maxBytes`.
    package func page(of sequence: MessageSequence, after offset: UInt64, limit: Int, maxBytes: Int)
        -> SequencePage
    {
        var page: SequencePage = SequencePage()
        if sequence.hasGap(after: offset) { page.gap = sequence.floor }
        guard offset < sequence.last else { return page }
        var bytes: Int = 0
        coordination.forEach(
            sequence.prefix, after: sequence.row(at: offset)
        ) { key, value in
            page.hasMore = page.count >= limit || bytes > 0 && bytes + value.count > maxBytes
            guard !page.hasMore else { return false }
            var message: SequenceMessage = Coordination.decode(value)
            message.offset = key.lastNumber
            bytes += message.size
            page.messages.append(message)
            return true
        }
        return page
    }

    package func message(at offset: UInt64, in sequence: MessageSequence) -> SequenceMessage? {
        coordination.value(sequence.row(at: offset))
    }

    package func cursor(_ name: String, in sequence: MessageSequence) -> SequenceCursor? {
        coordination.value(sequence.cursorRow(name))
    }

    /// Returns a number that changes whenever a cursor may have moved back, as it also does in a restore.
    /// A reader's position and acknowledgements are valid for one generation.
    package func generation(of cursor: SequenceCursor) -> UInt64 {
        cursor.placement ^ UInt64(UInt32(truncatingIfNeeded: historyID?.rawValue ?? 0))
    }

    /// Returns cursors in name order, starting after `name`.
    package func cursors(in sequence: MessageSequence, after name: String? = nil, limit: Int)
        -> [SequenceCursor]
    {
        var cursors: [SequenceCursor] = []
        coordination.forEach(RowKey(.cursor, sequence.id), after: name.map(sequence.cursorRow)) { _, value in
            guard cursors.count < limit else { return false }
            cursors.append(Coordination.decode(value))
            return true
        }
        return cursors
    }

    package func cursorCount(in sequence: MessageSequence) -> Int {
        coordination.count(RowKey(.cursor, sequence.id))
    }

    package func lag(after offset: UInt64, in sequence: MessageSequence) -> CursorLag {
        let count: Int = coordination.countRows(
            from: sequence.row(at: min(offset, sequence.last) + 1),
            to: sequence.row(at: sequence.last + 1))
        let next: SequencePage = page(of: sequence, after: max(offset, sequence.floor), limit: 1, maxBytes: 0)
        return CursorLag(
            count: count, oldest: next.messages.first?.time, hasGap: sequence.hasGap(after: offset))
    }
}
