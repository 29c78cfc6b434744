/// Detects dead ends of `JointReplay` early. Without it, the replay tries every subset of the writes with
/// unknown outcomes in a run of free revisions, because only the responses after the run reject a choice.
///
/// A key's next response gives a lower bound on the writes that the key still needs, and each of those takes
/// a free revision before the response. A state is rejected only if the writes or revisions do not suffice,
/// so no valid order is lost, and the dead-end cache stays correct.
struct Lookahead {
    /// A use of a key by an operation with a known position.
    private struct Use {
        /// The operation's index in `JointProblem.pinned`.
        var index: Int
        /// Nil for a transaction, which gives no bound.
        var part: KeyPart?
    }

    private let problem: JointProblem
    /// The keys that only single-key writes can change between two uses. Other writes could serve several
    /// keys with one revision.
    private let trackedKeys: [Int]
    /// For each key, its classes of writes with unknown outcomes.
    private var classes: [[Int]]
    /// For each key, its uses in revision order.
    private var uses: [[Use]]
    /// For each index in `JointProblem.pinned`, the number of writes before it.
    private var writesBefore: [UInt64] = [0]

    init(_ problem: JointProblem) {
        var classes: [[Int]] = problem.traits.map { _ in [] }
        var excluded: Set<Int> = []
        for (group, writes) in problem.classes.enumerated() {
            if writes[0].transaction == nil, writes[0].parts.count == 1 {
                classes[writes[0].parts[0].key].append(group)
            } else {
                excluded.formUnion(writes[0].transaction?.root.writableKeys ?? writes[0].parts.map(\.key))
            }
        }
        for operation in problem.floating where problem.required[operation].isWrite {
            let member: JointProblem.RequiredOperation = problem.required[operation]
            excluded.formUnion(member.transaction?.root.writableKeys ?? member.parts.map(\.key))
        }
        self.problem = problem
        self.classes = classes
        trackedKeys = classes.indices.filter { !classes[$0].isEmpty && !excluded.contains($0) }
        uses = classes.map { _ in [] }
        if trackedKeys.isEmpty { return }
        for (index, operation) in problem.pinned.enumerated() {
            let member: JointProblem.RequiredOperation = problem.required[operation]
            if let transaction = member.transaction {
                for key in transaction.root.writableKeys { uses[key].append(Use(index: index)) }
            } else {
                for part in member.parts { uses[part.key].append(Use(index: index, part: part)) }
            }
            let count: UInt64 = if case .write = member.position { 1 } else { 0 }
            writesBefore.append(writesBefore[index] + count)
        }
    }

    /// Returns true only if no valid order continues from this search state.
    func isDeadEnd(keys: [ExactKey?], clock: UInt64, nextPinned: Int, used: [UInt16]) -> Bool {
        var needs: [(index: Int, writes: UInt64)] = []
        for key in trackedKeys {
            let next: Int = uses[key].partitionIndex { $0.index >= nextPinned }
            guard next < uses[key].count, let part = uses[key][next].part else { continue }
            let index: Int = uses[key][next].index
            let step: ExactStep = ExactStep(
                values: problem.values, traits: problem.traits[key], revision: revision(at: index))
            var state: ExactKey? = keys[key]
            if step.apply(part, &state) != nil { continue }
            let target: KeyObservation = part.priorState
            guard let writes = Self.minWrites(from: keys[key], to: target, clock: clock),
                hasUnused(writes, on: key, endingWith: target.value, used: used)
            else { return true }
            needs.append((index, writes))
        }
        var total: UInt64 = 0
        for (index, writes) in needs.sorted(by: <) {
            total += writes
            let claimed: UInt64 = writesBefore[index + 1] - writesBefore[nextPinned]
            if clock + claimed + total > revision(at: index) { return true }
        }
        return false
    }

    private func revision(at index: Int) -> UInt64 {
        switch problem.required[problem.pinned[index]].position {
        case .write(let revision), .read(let revision): revision
        case .floating: preconditionFailure("a pinned operation has a revision")
        }
    }

    /// Returns a lower bound on the writes after `clock` for a key that must change and then match `target`,
    /// or nil if that is impossible.
    private static func minWrites(from state: ExactKey?, to target: KeyObservation, clock: UInt64) -> UInt64?
    {
        if let revision = target.revision, revision <= clock { return nil }
        let mustSurvive: Bool = target.created.map { $0 <= clock } ?? false
        if mustSurvive, state?.created != target.created { return nil }
        guard let version = target.version, version < .max else { return 1 }
        guard let state else { return max(version, 1) }
        if version > state.version, mustSurvive || target.created == nil { return version - state.version }
        // The key must be deleted first, which restarts its version.
        return mustSurvive ? nil : version + 1
    }

    /// Returns whether the key has `count` unused writes, of which one could write `value`.
    private func hasUnused(_ count: UInt64, on key: Int, endingWith value: Value?, used: [UInt16]) -> Bool {
        var unused: Int = 0
        var hasValue: Bool = value == nil
        for group in classes[key] where used[group] < problem.classes[group].count {
            unused += problem.classes[group].count - Int(used[group])
            switch problem.classes[group][0].parts[0].action {
            case .put(let written, _): hasValue = hasValue || written == value
            case .increment: hasValue = true
            case .delete, .observe: break
            }
        }
        return hasValue && unused >= count
    }
}

extension KeyPart {
    /// The key's state before the operation, as far as the result implies it. Version 0 is an absent key.
    fileprivate var priorState: KeyObservation {
        switch (action, result) {
        case (_, .present(let seen)): seen
        case (.put, .done(let seen, _)), (.increment, .done(let seen, _)):
            KeyObservation(
                revision: conditionRevision, created: seen.created,
                version: seen.version.map { max($0, 1) - 1 })
        default: KeyObservation()
        }
    }
}

extension ExactTransaction.Branching {
    /// A superset of the keys that either branch can change.
    fileprivate var writableKeys: [Int] {
        (then + (otherwise ?? [])).flatMap { step -> [Int] in
            switch step {
            case .part(let part): [part.key]
            case .clear(let keys, _): keys
            case .list: []
            case .branching(let nested): nested.writableKeys
            }
        }
    }
}
