import Primitives

/// The input to `JointReplay`: completed operations with a known position in revision order, completed
/// operations without one, and writes with unknown outcomes.
struct JointProblem {
    /// An operation's position in revision order.
    enum Position {
        /// The operation created this revision.
        case write(UInt64)
        /// The operation observed the store at this revision.
        case read(UInt64)
        /// No revision was reported.
        case floating
    }

    /// A completed operation.
    struct RequiredOperation {
        /// The operation's index in the history.
        var source: Int
        var parts: [KeyPart]
        var position: Position
        /// Operations that returned before this time precede this one. Stale and historical reads have no
        /// predecessors.
        var start: Int64
        var end: Int64
        /// Whether the operation changed the store.
        var isWrite: Bool
        /// For a range delete, the number of deleted keys.
        var total: Int?
        /// The whole transaction, if the operation is one. The replay then applies the transaction, and uses
        /// `parts` only for the observed key states.
        var transaction: ExactTransaction?
    }

    /// A write with an unknown outcome.
    struct OptionalWrite {
        var source: Int
        var parts: [KeyPart]
        var start: Int64
        var transaction: ExactTransaction?
    }

    /// An observation of a key, at the revision that wrote it.
    struct Observation {
        var revision: UInt64
        var key: Int
        var seen: KeyObservation
        /// Whether the key was created at this revision.
        var isCreation = false
    }

    let history: History
    let values: ValueTable
    let traits: [KeyTraits]
    private(set) var required: [RequiredOperation] = []
    /// Indices into `required` of the operations with a known position, in revision order.
    private(set) var pinned: [Int] = []
    /// Indices of the operations without a known position, sorted by start time.
    private(set) var floating: [Int] = []
    /// Indices of all required operations, sorted by end time.
    private(set) var byEnd: [Int] = []
    /// Writes with unknown outcomes, grouped into classes. The writes in a class differ only in start time,
    /// and are sorted by start time.
    private(set) var classes: [[OptionalWrite]] = []
    /// The revisions that completed writes reported creating, and the free revisions between them.
    let slots: RevisionSlots
    /// The key states that responses reported, sorted by revision.
    private(set) var observations: [Observation] = []
    /// The revisions that were observed but that no write reported creating, in ascending order. Some write
    /// must have created each of them.
    private(set) var unclaimedObserved: [UInt64] = []
    /// The revisions that a request or response mentions but that no write reported creating, in ascending
    /// order.
    private(set) var named: [UInt64] = []
    /// Whether every revision was created by an operation in the history.
    var isDense: Bool
    /// Whether any condition compares revisions by order rather than equality.
    private(set) var ordersRevisions = false
    /// Returns whether the search must try this revision specifically, because a request or response mentions
    /// it or a condition compares revisions by order. All other revisions are interchangeable.
    func isNamed(_ revision: UInt64) -> Bool {
        if ordersRevisions { return true }
        if slots.isTaken(revision) { return true }
        let position = named.partitionIndex { $0 >= revision }
        return position < named.count && named[position] == revision
    }

    var startRevision: UInt64 { history.startRevision.rawValue }

    init(_ history: History, isDense: Bool) {
        let compiled = CompiledHistory(history)
        self.history = history
        self.isDense = isDense
        values = compiled.values
        traits = compiled.traits
        slots = RevisionSlots(taken: history.operations.compactMap { $0.writtenRevision?.rawValue }.sorted())
        var open: [OptionalWrite] = []
        for (index, operation) in history.operations.enumerated() {
            let parts = compiled.parts[index]
            if operation.hasResponse {
                var member = JointProblem.member(index, operation, parts)
                member.transaction = compiled.transactions[index]
                required.append(member)
            } else if operation.isIndeterminateWrite, !parts.isEmpty {
                open.append(
                    OptionalWrite(
                        source: index, parts: parts, start: operation.invoked,
                        transaction: compiled.transactions[index]))
            }
        }
        sort()
        classify(open)
        collect()
    }

    private static func member(_ index: Int, _ operation: HistoryOperation, _ parts: [KeyPart])
        -> RequiredOperation
    {
        let isPast = operation.action.consistency != .linearizable
        var member = RequiredOperation(
            source: index, parts: parts, position: .floating, start: isPast ? .min : operation.invoked,
            end: operation.returned ?? .max, isWrite: operation.hasChanged)
        guard case .ok(let response, let seen) = operation.outcome else { return member }
        if let revision = operation.writtenRevision {
            member.position = .write(revision.rawValue)
        } else if case .at(let revision) = operation.action.consistency {
            member.position = .read(revision.rawValue)
        } else if let seen, !operation.hasChanged {
            member.position = .read(seen.rawValue)
        }
        if case (.deleteRange, .deleted(let count, _)) = (operation.action, response) { member.total = count }
        return member
    }

    private mutating func sort() {
        func position(_ index: Int) -> UInt64? {
            switch required[index].position {
            case .write(let revision): 2 * revision
            case .read(let revision): 2 * revision + 1
            case .floating: nil
            }
        }
        func precedes(_ a: Int, _ b: Int) -> Bool {
            let (one, other) = (required[a], required[b])
            return (one.start, one.end, a) < (other.start, other.end, b)
        }
        pinned = required.indices.filter { position($0) != nil }.sorted { a, b in
            guard let one = position(a), let other = position(b), one != other else { return precedes(a, b) }
            return one < other
        }
        floating = required.indices.filter { position($0) == nil }.sorted(by: precedes)
        byEnd = required.indices.sorted { (required[$0].end, $0) < (required[$1].end, $1) }
    }

    private mutating func classify(_ open: [OptionalWrite]) {
        var indices: [[KeyPart.Key]: Int] = [:]
        // The operations are in invocation order, so each class of identical writes ends up sorted by start
        // time.
        for option in open {
            if option.transaction != nil {
                classes.append([option])
                continue
            }
            let key = option.parts.map { KeyPart.Key(key: $0.key, action: $0.action) }
            if let position = indices[key] {
                classes[position].append(option)
            } else {
                indices[key] = classes.count
                classes.append([option])
            }
        }
    }

    /// Collects the observed revisions, and finds the ones that no write reported creating.
    private mutating func collect() {
        var named: Set<UInt64> = []
        for operation in required { for part in operation.parts { collect(part, &named) } }
        for option in classes.joined() {
            for part in option.parts { if let revision = part.conditionRevision { named.insert(revision) } }
        }
        for operation in history.operations { collect(operation, &named) }
        observations.sort { ($0.revision, $0.key) < ($1.revision, $1.key) }
        let unclaimedObserved = Set(observations.map(\.revision)).filter { !slots.isTaken($0) }
        self.unclaimedObserved = unclaimedObserved.sorted()
        self.named = named.filter { $0 < revisionLimit && !slots.isTaken($0) }.union(unclaimedObserved)
            .sorted()
    }

    /// Collects the revisions in a transaction's request and response.
    private mutating func collect(_ operation: HistoryOperation, _ named: inout Set<UInt64>) {
        guard case .transaction(let transaction, _) = operation.action else { return }
        named.formUnion(operation.reportedRevisions.map(\.rawValue))
        // Include the numbers that failed conditions reported, because a key's creation revision may appear
        // only there. Some are versions or counts, but including those is harmless.
        if case .ok(let response, _) = operation.outcome {
            named.formUnion(response.failed.compactMap(\.found))
        }
        for case .number(_, let property, let relation, let number) in transaction.allConditions
        where property != .version {
            named.insert(number)
            if relation.isEquality { continue }
            // The condition compares a revision with `number`, so the search must try a revision on each
            // side. It already tries the lowest free revision; add the first free revision above `number`.
            ordersRevisions = true
            named.insert(slots.free(above: number))
        }
    }

    private mutating func collect(_ part: KeyPart, _ named: inout Set<UInt64>) {
        func add(_ seen: KeyObservation, toJoint: inout [Observation]) {
            if let revision = seen.revision {
                toJoint.append(Observation(revision: revision, key: part.key, seen: seen))
            }
            if let created = seen.created {
                toJoint.append(
                    Observation(
                        revision: created, key: part.key, seen: KeyObservation(created: created),
                        isCreation: true))
            }
        }
        if let revision = part.conditionRevision { named.insert(revision) }
        switch part.result {
        case .present(let seen): add(seen, toJoint: &observations)
        case .done(let seen, _):
            add(KeyObservation(created: seen.created), toJoint: &observations)
            if let revision = part.conditionRevision {
                add(KeyObservation(revision: revision), toJoint: &observations)
            }
        case .rejected(.condition(let current?, isReported: true)):
            add(KeyObservation(revision: current), toJoint: &observations)
        case .absent, .rejected, .unknown: break
        }
    }
}

extension KeyPart {
    /// The revision in the part's condition.
    var conditionRevision: UInt64? {
        switch action {
        case .put(_, .revision(let revision)), .delete(.revision(let revision), _): revision
        case .put, .delete, .increment, .observe: nil
        }
    }
}

extension JointProblem.Observation {
    /// Returns whether the key's state after the write at this revision matches the observation.
    func isSatisfied(by state: ExactKey?) -> Bool {
        guard let state else { return false }
        return isCreation ? state.created == revision : state.matches(seen)
    }
}
