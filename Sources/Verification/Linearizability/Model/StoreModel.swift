// The models for the search: a single key, or several keys connected by multi-key operations.

/// A sequential specification for the search.
protocol SearchModel {
    associatedtype State: Hashable

    var initial: State { get }
    /// Returns the state after a completed operation, or nil if its response is impossible.
    func required(_ index: Int, _ state: State) -> State?
    /// Returns the state after an operation with an unknown outcome, or nil if it changes nothing.
    func optional(_ index: Int, _ state: State) -> State?
    /// Returns whether a completed operation is read-only wherever it is linearized.
    func isObserver(_ index: Int) -> Bool
    /// Returns the integer that identifies the state's value for pruning the search; see ``ValueTokens``.
    func token(of state: State) -> Int
}

/// A model's representation of an operation.
struct ModelOperation {
    /// The operation's position in revision order.
    enum Position {
        /// No revision was reported.
        case unreported
        /// The operation created this revision.
        case write(UInt64)
        /// The operation observed this revision.
        case read(UInt64)
    }

    var parts: [KeyPart]
    var position = Position.unreported
    /// The revision that the store had reached before the operation was invoked. If the operation is a write
    /// that reports no revision, its revision is higher than this.
    var floor: UInt64 = 0
    /// For a range delete, the number of deleted keys, if reported.
    var total: Int?

    /// Whether the operation is read-only. A write that happens to leave the current state unchanged is not
    /// read-only, because at another point in the order it could change the state.
    var isObserver: Bool {
        parts.allSatisfy { part in
            switch part.result {
            case .absent, .present, .rejected: true
            case .done, .unknown: false
            }
        }
    }

    /// The key revisions that the operation observed but did not create.
    fileprivate var observations: [Witness] {
        parts.compactMap { part in
            switch part.result {
            case .present(let seen):
                seen.revision.map {
                    Witness(revision: $0, key: part.key, value: seen.value, version: seen.version)
                }
            case .rejected(.condition(let current?, isReported: true)):
                Witness(revision: current, key: part.key)
            case .absent, .done, .unknown, .rejected: nil
            }
        }
    }
}

/// A revision that a response observed but that no write reported creating, so a write with an unknown
/// outcome must have created it.
///
/// Tracking these lets the search insert that write at the right point. Otherwise it would notice the missing
/// write only at the observing operation, and backtrack through all earlier ones.
struct Witness {
    var revision: UInt64
    var key: Int
    var value: Value?
    var version: UInt64?

    /// Returns whether the key could be in the observed state.
    func isSatisfied(by state: KeyState) -> Bool {
        switch state.revision {
        case .untracked: return true
        case .exact(let other) where other != revision: return false
        case .pending(_, let from) where from > revision: return false
        case .exact, .pending: break
        }
        guard let held = state.value else { return false }
        return (value == nil || value == held) && (version == nil || version == state.version)
    }
}

/// The state shared by the single-key and multi-key models.
struct ModelCore {
    let required: [ModelOperation]
    let optional: [ModelOperation]
    let rules: KeyRules
    /// The revisions that are free for writes with unknown outcomes, or nil if revision order is ignored.
    let slots: RevisionSlots?
    /// For each completed operation, whether it is read-only.
    let isObserver: [Bool]
    /// The observed revisions that no write reported creating, in ascending order. Empty if revision order is
    /// ignored.
    private let witnesses: [Witness]

    init(
        required: [ModelOperation], optional: [ModelOperation], rules: KeyRules, slots: RevisionSlots?
    ) {
        self.required = required
        self.optional = optional
        self.rules = rules
        self.slots = slots
        isObserver = required.map(\.isObserver)
        var witnesses: [Witness] = []
        if let slots {
            for operation in required {
                witnesses += operation.observations.filter { !slots.isTaken($0.revision) }
            }
        }
        self.witnesses = witnesses.sorted { ($0.revision, $0.key) < ($1.revision, $1.key) }
    }

    /// Returns whether the key states match what responses observed at revisions above `clock` and up to
    /// `last`. Must be called before the model's revision advances past `last`.
    func isSatisfied(above clock: UInt64, through last: UInt64, _ state: (Int) -> KeyState) -> Bool {
        var low = 0
        var high = witnesses.count
        while low < high {
            let middle = (low + high) / 2
            if witnesses[middle].revision <= clock { low = middle + 1 } else { high = middle }
        }
        while low < witnesses.count, witnesses[low].revision <= last {
            if !witnesses[low].isSatisfied(by: state(witnesses[low].key)) { return false }
            low += 1
        }
        return true
    }

    /// Returns the highest revision that the store must have reached before `operation` is applied.
    func last(before operation: ModelOperation) -> UInt64 {
        switch operation.position {
        case .unreported: 0
        case .write(let revision): revision - 1
        case .read(let revision): revision
        }
    }

    /// Returns the position of a completed operation in revision order, given that the store is at revision
    /// `clock`. Returns nil if the operation had to come earlier.
    func position(
        _ operation: ModelOperation, after clock: UInt64
    ) -> (clock: UInt64, slot: UInt64, horizon: UInt64)? {
        switch operation.position {
        case .unreported: return (clock, 0, .max)
        case .write(let revision):
            guard clock < revision else { return nil }
            return (revision, revision, revision - 1)
        case .read(let revision):
            guard clock <= revision else { return nil }
            return (revision, revision, revision)
        }
    }

    /// Returns the lowest revision that a write with an unknown outcome could create, given that the store is
    /// at revision `clock`.
    func slot(_ operation: ModelOperation, after clock: UInt64) -> UInt64 {
        slots?.free(above: max(clock, operation.floor)) ?? 0
    }
}

/// A model of one key.
struct SingleKeyModel: SearchModel {
    struct State: Hashable {
        var clock: UInt64 = 0
        var key = KeyState.absent
    }

    let core: ModelCore
    let tokens: ValueTokens?
    var initial: State { State() }

    func required(_ index: Int, _ state: State) -> State? {
        let operation = core.required[index]
        guard let position = core.position(operation, after: state.clock),
            core.isSatisfied(above: state.clock, through: core.last(before: operation), { _ in state.key })
        else { return nil }
        var next = state
        next.clock = position.clock
        var step = KeyStep(
            rules: core.rules, key: 0, writer: Int32(index), slot: position.slot, horizon: position.horizon)
        guard step.apply(operation.parts[0], &next.key) else { return nil }
        // An operation that observed a revision shows that the store had reached it, so advance the model's
        // revision (`clock`).
        if core.slots != nil { for seen in step.resolutions { next.clock = max(next.clock, seen.revision) } }
        return next
    }

    func optional(_ index: Int, _ state: State) -> State? {
        let operation = core.optional[index]
        let slot = core.slot(operation, after: state.clock)
        var next = state
        var step = KeyStep(rules: core.rules, key: 0, writer: ~Int32(index), slot: slot, horizon: .max)
        guard core.slots == nil || core.isSatisfied(above: state.clock, through: slot - 1, { _ in state.key })
        else {
            return nil
        }
        guard step.apply(operation.parts[0], &next.key), next.key != state.key else { return nil }
        if let slots = core.slots {
            next.clock = step.resolutions.reduce(slot) { max($0, slots.free(above: $1.revision)) }
        }
        return next
    }

    func isObserver(_ index: Int) -> Bool { core.isObserver[index] }

    func token(of state: State) -> Int { tokens?.token(of: state.key.value) ?? ValueTokens.none }
}

/// A model of several keys that ignores revision order.
struct MultiKeyModel: SearchModel {
    let core: ModelCore
    let initial: [KeyState]

    init(core: ModelCore, keyCount: Int) {
        self.core = core
        initial = [KeyState](repeating: .absent, count: keyCount)
    }

    func required(_ index: Int, _ state: [KeyState]) -> [KeyState]? {
        let operation = core.required[index]
        if let total = operation.total {
            let count = operation.parts.count { state[$0.key].value != nil }
            guard count == total else { return nil }
        }
        var next = state
        return apply(operation, &next, writer: Int32(index)) ? next : nil
    }

    func optional(_ index: Int, _ state: [KeyState]) -> [KeyState]? {
        var next = state
        return apply(core.optional[index], &next, writer: ~Int32(index)) && next != state ? next : nil
    }

    /// Applies an operation to all of its keys. Returns false if its reported result is impossible.
    private func apply(_ operation: ModelOperation, _ keys: inout [KeyState], writer: Int32) -> Bool {
        for part in operation.parts {
            var step = KeyStep(rules: core.rules, key: part.key, writer: writer, slot: 0, horizon: .max)
            guard step.apply(part, &keys[part.key]) else { return false }
            for resolution in step.resolutions {
                for key in keys.indices { keys[key].resolve(resolution.writer, resolution.revision) }
            }
        }
        return true
    }

    func isObserver(_ index: Int) -> Bool { core.isObserver[index] }

    func token(of state: [KeyState]) -> Int { ValueTokens.none }
}
