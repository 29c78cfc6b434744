// Compaction frees tombstones, but a Consul index must still show when a prefix last changed. A bounded set
// of rows therefore summarizes the freed deletions. Each row has a prefix that covers no other row, and the
// revision of the last deletion below it. The summary may overstate a revision, but never understates one.

package import Primitives

private enum DeletionRows {
    static let maxCount: Int = 256
    /// A full summary merges at least this many neighbouring rows.
    static let mergeCount: Int = 16
    static let maxPrefixBytes: Int = 96
    /// Ends a whole key, so that it does not cover longer keys.
    static let keyEnd: UInt8 = 0
    /// Ends a row's key, so that the row sorts directly after everything that it covers.
    static let rowEnd: UInt8 = 255
    static let digits: ClosedRange<UInt8> = UInt8(ascii: "0")...UInt8(ascii: "9")

    /// Returns the start of the row key for a key or prefix.
    static func path(of key: [UInt8], isPrefix: Bool) -> [UInt8] {
        var path: [UInt8] = []
        path.reserveCapacity(maxPrefixBytes)
        path.append(RowKind.compactedDeletion.rawValue)
        for byte in key.prefix(maxPrefixBytes) { path.append(min(max(byte, keyEnd + 1), rowEnd - 1)) }
        if !isPrefix { path.append(keyEnd) }
        return path
    }
}

extension Keyspace {
    /// Returns an upper bound for the revisions of the compacted deletions of a key, or below a prefix.
    package func lastCompactedDeletion(of key: [UInt8], isPrefix: Bool) -> Revision {
        let path: [UInt8] = DeletionRows.path(of: key, isPrefix: isPrefix)
        let floor: Revision = coordination.value(RowKey(.deletionFloor)) ?? .zero
        return max(floor, deletionRow(covering: path)?.revision ?? lastDeletion(below: path))
    }

    mutating func recordCompactedDeletion(of key: [UInt8], at revision: Revision) {
        let path: [UInt8] = DeletionRows.path(of: key, isPrefix: false)
        if let row = deletionRow(covering: path) {
            if row.revision < revision { coordination.set(row.key, revision) }
            return
        }
        coordination.set(RowKey(bytes: path + [DeletionRows.rowEnd]), revision)
        if coordination.count(RowKey(.compactedDeletion)) > DeletionRows.maxCount { mergeDeletionRows() }
    }

    /// Records that any key may have been deleted up to the compact revision.
    mutating func resetCompactedDeletions() {
        guard rules.recordsCompactedDeletions, compactRevision > .zero else { return }
        for row in coordination.keys(RowKey(.compactedDeletion)) { coordination.remove(row) }
        coordination.set(RowKey(.deletionFloor), compactRevision)
    }

    private func deletionRow(covering path: [UInt8]) -> (key: RowKey, revision: Revision)? {
        var found: (key: RowKey, revision: Revision)?
        coordination.forEach(RowKey(.compactedDeletion), after: RowKey(bytes: path)) { key, value in
            if path.starts(with: key.bytes.dropLast()) { found = (key, Coordination.decode(value)) }
            return false
        }
        return found
    }

    private func lastDeletion(below path: [UInt8]) -> Revision {
        var last: Revision = .zero
        coordination.forEach(RowKey(bytes: path)) { _, value in
            last = max(last, Coordination.decode(value))
            return true
        }
        return last
    }

    /// Merges the neighbours with the longest common prefix, which affects the fewest other keys.
    private mutating func mergeDeletionRows() {
        let paths: [[UInt8]] = coordination.keys(RowKey(.compactedDeletion)).map(\.bytes)
        var prefix: [UInt8] = []
        for (first, last) in zip(paths, paths.dropFirst(DeletionRows.mergeCount - 1)) {
            let length: Int = first.indices.first { first[$0] != last[$0] } ?? 0
            if length > prefix.count { prefix = Array(first[..<length]) }
        }
        // Numbered keys would otherwise fill the summary again and again.
        while let last = prefix.last, DeletionRows.digits.contains(last) { prefix.removeLast() }
        let revision: Revision = lastDeletion(below: prefix)
        for path in paths where path.starts(with: prefix) { coordination.remove(RowKey(bytes: path)) }
        coordination.set(RowKey(bytes: prefix + [DeletionRows.rowEnd]), revision)
    }
}
