import Primitives

/// Finds a revision that no operation could have created, in a history that includes all writers.
///
/// A revision that no write reported must belong to a write with an unknown outcome. Each such write creates
/// at most one revision, so this is a bipartite matching problem. A write could have created a revision if
/// the revision is higher than all revisions reported before the write was invoked, and the write's key was
/// not observed unchanged at that revision.
struct RevisionGaps {
    /// The first revision that no write reported creating, or nil if there is none up to the highest reported
    /// revision.
    let first: UInt64?

    private let history: History
    private let order: RevisionOrder
    /// The highest reported revision, and the operation that reported it.
    private let last: (revision: UInt64, id: Int)?
    private let slots: RevisionSlots
    /// For each key, the revision ranges in which it was observed unchanged, sorted by start. Each `end` is
    /// the running maximum over that range and all earlier ones.
    private var unchanged: [[UInt8]: [(start: UInt64, end: UInt64)]] = [:]

    init(_ history: History, _ order: RevisionOrder) {
        self.history = history
        self.order = order
        slots = RevisionSlots(taken: order.writes.map(\.revision))
        last = history.operations.compactMap { operation in
            operation.reportedRevisions.map { (revision: $0.rawValue, id: operation.id) }.max { $0 < $1 }
        }.max { $0 < $1 }
        let lowest = slots.free(above: history.startRevision.rawValue)
        first = last.flatMap { lowest <= $0.revision ? lowest : nil }
        for operation in history.operations {
            guard case .ok(_, let seen?) = operation.outcome else { continue }
            for (key, revision) in operation.observedRevisions where revision < seen.rawValue {
                unchanged[key, default: []].append((revision + 1, seen.rawValue))
            }
        }
        for key in unchanged.keys {
            var highest: UInt64 = 0
            unchanged[key]?.sort { $0 < $1 }
            unchanged[key] = unchanged[key]?.map { span in
                highest = max(highest, span.end)
                return (span.start, highest)
            }
        }
    }

    /// Finds a revision that no write could have created, considering each write independently.
    func finding() -> Finding? {
        guard let last else { return nil }
        let indeterminateWrites = history.operations.indices.filter {
            history.operations[$0].isIndeterminateWrite
        }
        // Each write with an unknown outcome explains at most one missing revision. With n such writes, n + 1
        // missing revisions are enough to prove a violation.
        let gaps = slots.free(
            above: history.startRevision.rawValue, through: last.revision,
            limit: indeterminateWrites.count + 1)
        var matching = Matching(left: gaps.count, right: indeterminateWrites.count) { gap, write in
            couldHaveCreated(gaps[gap], indeterminateWrites[write])
        }
        return matching.unmatched().map { finding(gaps[$0]) }
    }

    private func couldHaveCreated(_ revision: UInt64, _ index: Int) -> Bool {
        guard revision > order.floors[index] else { return false }
        let write = history.operations[index]
        if case .deleteRange = write.action { return true }
        if case .transaction(let transaction, _) = write.action, !transaction.selections.isEmpty {
            return true
        }
        return write.namedKeys.contains { key in !isUnchanged(key, revision) }
    }

    private func isUnchanged(_ key: [UInt8], _ revision: UInt64) -> Bool {
        guard let spans = unchanged[key] else { return false }
        var low = 0
        var high = spans.count
        while low < high {
            let middle = (low + high) / 2
            if spans[middle].start <= revision { low = middle + 1 } else { high = middle }
        }
        return low > 0 && spans[low - 1].end >= revision
    }

    /// Returns the finding for an unexplained revision.
    func finding(_ revision: UInt64) -> Finding {
        var proof = last.map { [$0.id] } ?? []
        let neighbours = [
            order.writes.last { $0.revision < revision }, order.writes.first { $0.revision > revision },
        ]
        for write in neighbours {
            if let write { proof.append(history.operations[write.operation].id) }
        }
        let open = history.operations.contains { $0.isIndeterminateWrite }
        let labelled = history.operations.filter(\.isFailedWrite).prefix(5).map { "operation \($0.id)" }
        let reason =
            "no operation could have created revision \(revision)"
            + (open
                ? """
                , and the writes with unknown outcomes cannot account for all revisions that no response \
                reported creating
                """
                : "")
            + (labelled.isEmpty ? "" : "; reported as not applied: \(labelled.joined(separator: ", "))")
        return Finding(kind: .gap, proof: Array(Set(proof)).sorted(), reason: reason)
    }
}

/// Maximum bipartite matching, using breadth-first search for augmenting paths.
private struct Matching {
    private let left: Int
    private let right: Int
    private let isEdge: (Int, Int) -> Bool
    /// The partner of each right vertex.
    private var partner: [Int?]

    init(left: Int, right: Int, isEdge: @escaping (Int, Int) -> Bool) {
        self.left = left
        self.right = right
        self.isEdge = isEdge
        partner = [Int?](repeating: nil, count: right)
    }

    /// Returns the first left vertex that cannot be matched together with all earlier left vertices, or nil
    /// if every left vertex is matched.
    mutating func unmatched() -> Int? {
        for vertex in 0..<left where !augment(from: vertex) { return vertex }
        return nil
    }

    private mutating func augment(from start: Int) -> Bool {
        var reachedFrom = [Int?](repeating: nil, count: right)
        var queue = [start]
        var head = 0
        while head < queue.count {
            let vertex = queue[head]
            head += 1
            for other in 0..<right where reachedFrom[other] == nil && isEdge(vertex, other) {
                reachedFrom[other] = vertex
                guard let next = partner[other] else {
                    flip(other, reachedFrom, start)
                    return true
                }
                queue.append(next)
            }
        }
        return false
    }

    /// Flips the matching along the augmenting path that ends at `end`.
    private mutating func flip(_ end: Int, _ reachedFrom: [Int?], _ start: Int) {
        var other = end
        while let vertex = reachedFrom[other] {
            let previous = partner.firstIndex { $0 == vertex }
            partner[other] = vertex
            guard vertex != start, let previous else { return }
            other = previous
        }
    }
}
