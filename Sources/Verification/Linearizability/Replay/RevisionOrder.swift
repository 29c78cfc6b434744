import Primitives

/// The ordering constraints implied by revisions and times, ignoring values.
struct RevisionOrder {
    /// A write that reported its revision.
    struct Write {
        var revision: UInt64
        /// The write's index in the history.
        var operation: Int
    }

    private let history: History
    /// The writes that reported their revision, sorted by revision.
    let writes: [Write]
    /// For each operation, the highest revision reported before it was invoked.
    let floors: [UInt64]
    /// For each operation, the index of the earlier operation that reported the revision stored in `floors`.
    private let floorSources: [Int?]
    /// For each operation, the lowest revision of any write invoked after it returned.
    private let ceilings: [UInt64]

    init(_ history: History) {
        self.history = history
        let operations = history.operations
        var writes: [Write] = []
        for (index, operation) in operations.enumerated() {
            if let revision = operation.writtenRevision {
                writes.append(Write(revision: revision.rawValue, operation: index))
            }
        }
        writes.sort { ($0.revision, $0.operation) < ($1.revision, $1.operation) }
        self.writes = writes

        // The operations are in invocation order. An operation that returns at the same instant as another is
        // invoked counts as concurrent with it.
        let returned = operations.indices.filter { operations[$0].hasResponse }.sorted { a, b in
            (operations[a].returned ?? .max, a) < (operations[b].returned ?? .max, b)
        }
        var floors: [UInt64] = []
        var sources: [Int?] = []
        var highest: UInt64 = history.startRevision.rawValue
        var source: Int?
        var position = 0
        for operation in operations {
            while position < returned.count,
                (operations[returned[position]].returned ?? .max) < operation.invoked
            {
                let reported = operations[returned[position]].reportedRevisions.map(\.rawValue).max() ?? 0
                if reported > highest {
                    highest = reported
                    source = returned[position]
                }
                position += 1
            }
            floors.append(highest)
            sources.append(source)
        }
        self.floors = floors
        floorSources = sources

        var ceilings = [UInt64](repeating: .max, count: operations.count)
        var lowest = UInt64.max
        var next = operations.count
        for index in returned.reversed() {
            while next > 0, operations[next - 1].invoked > (operations[index].returned ?? .max) {
                next -= 1
                if let revision = operations[next].writtenRevision { lowest = min(lowest, revision.rawValue) }
            }
            ceilings[index] = lowest
        }
        self.ceilings = ceilings
    }

    /// Returns an operation's position in revision order, and the same as an interval. The interval uses
    /// doubled revisions so that reads follow writes: a write of revision r is at 2r, and a read of r at 2r +
    /// 1.
    func position(of index: Int) -> (ModelOperation.Position, Interval) {
        let operation = history.operations[index]
        if let revision = operation.writtenRevision?.rawValue {
            let time = Int64(2 * revision)
            return (.write(revision), Interval(start: time, end: time))
        }
        guard case .ok(_, let seen) = operation.outcome else {
            return (.unreported, Interval(start: Int64(2 * floors[index] + 1), end: .max))
        }
        if case .at(let revision) = operation.action.consistency { return at(revision.rawValue) }
        if let seen { return at(seen.rawValue) }
        let start = operation.action.consistency == .stale ? 0 : Int64(2 * floors[index] + 1)
        let ceiling = ceilings[index]
        let end = ceiling == .max ? Int64.max : Int64(2 * ceiling - 1)
        return (.unreported, Interval(start: start, end: max(start, end)))
    }

    private func at(_ revision: UInt64) -> (ModelOperation.Position, Interval) {
        let time = Int64(2 * revision + 1)
        return (.read(revision), Interval(start: time, end: time))
    }

    // MARK: Findings

    /// Finds a revision that two writes claim or that contradicts real-time order.
    func finding() -> Finding? {
        for (write, next) in zip(writes, writes.dropFirst()) where write.revision == next.revision {
            let ids = [write, next].map { history.operations[$0.operation].id }.sorted()
            return Finding(
                kind: .duplicateRevision, culprit: ids[1], proof: ids,
                reason: "operations \(ids[0]) and \(ids[1]) both reported creating revision "
                    + "\(write.revision)")
        }
        for (index, operation) in history.operations.enumerated() {
            if let finding = orderViolation(operation, index) { return finding }
        }
        return nil
    }

    private func orderViolation(_ operation: HistoryOperation, _ index: Int) -> Finding? {
        let floor = floors[index]
        var proof = [operation.id]
        if let source = floorSources[index] { proof.insert(history.operations[source].id, at: 0) }
        let before =
            floorSources[index].map {
                "after operation \(history.operations[$0].id) had returned from a store"
            }
            ?? "in a store"
        if let revision = operation.writtenRevision?.rawValue {
            guard revision <= floor else { return nil }
            return Finding(
                kind: .order, culprit: operation.id, proof: proof,
                reason: "operation \(operation.id) was invoked \(before) that had reached revision "
                    + "\(floor), but it created revision \(revision)")
        }
        guard case .ok(_, let seen?) = operation.outcome else { return nil }
        if operation.action.consistency == .linearizable, seen.rawValue < floor {
            return Finding(
                kind: .order, culprit: operation.id, proof: proof,
                reason: "operation \(operation.id) was invoked \(before) that had reached revision "
                    + "\(floor), but it saw only revision \(seen)")
        }
        if let reported = operation.reportedRevisions.max(), reported > seen {
            return Finding(
                kind: .malformedAnswer, culprit: operation.id, proof: [operation.id],
                reason:
                    "operation \(operation.id) reports revision \(reported), but its response says "
                    + "that the store was only at revision \(seen)")
        }
        return nil
    }

    /// Finds a revision that is reported for two keys that no operation wrote together.
    func sharedRevision() -> Finding? {
        let owned = Set(writes.map(\.revision))
        var seen: [UInt64: (key: [UInt8], operation: Int)] = [:]
        for operation in history.operations {
            for (key, revision) in operation.observedRevisions where !owned.contains(revision) {
                guard let other = seen[revision] else {
                    seen[revision] = (key, operation.id)
                    continue
                }
                if other.key == key { continue }
                let pair: Set<[UInt8]> = [key, other.key]
                let isExplained = history.operations.contains { write in
                    write.isIndeterminateWrite && Set(write.namedKeys).isSuperset(of: pair)
                }
                if isExplained { continue }
                return Finding(
                    kind: .duplicateRevision, culprit: operation.id,
                    proof: other.operation == operation.id
                        ? [operation.id] : [other.operation, operation.id],
                    reason: "revision \(revision) is reported for both key \(readable(other.key)) and key "
                        + "\(readable(key)), which no operation wrote together")
            }
        }
        return nil
    }
}

extension HistoryOperation {
    /// The key revisions that the operation observed but did not create.
    var observedRevisions: [(key: [UInt8], revision: UInt64)] {
        guard case .ok(let response, _) = outcome else { return [] }
        switch (action, response) {
        case (.get(let key, _), .found(let observed)):
            return observed.revision.map { [(key, $0.rawValue)] } ?? []
        case (.list, .items(let items)):
            return items.compactMap { item in item.observed.revision.map { (item.key, $0.rawValue) } }
        case (_, .rejected(.condition(.revision(let revision)))):
            return namedKeys.map { ($0, revision.rawValue) }
        default: return []
        }
    }
}
