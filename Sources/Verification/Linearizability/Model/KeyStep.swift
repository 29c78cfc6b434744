/// Applies an operation to one key and checks that its reported result is possible.
struct KeyStep {
    /// A write whose revision was unknown, and the revision that a later response revealed.
    struct Resolution {
        var writer: Int32
        var revision: UInt64
    }

    let rules: KeyRules
    let key: Int
    /// Identifies the operation being applied. If it writes without reporting a revision, the key's pending
    /// revision is tagged with this id.
    let writer: Int32
    /// The lowest revision that the operation can create, if it writes without reporting a revision.
    let slot: UInt64
    /// The highest revision that the operation can observe.
    let horizon: UInt64
    /// The previously unknown revisions that this step revealed. The caller applies them to the other keys.
    private(set) var resolutions: [Resolution] = []

    init(rules: KeyRules, key: Int, writer: Int32, slot: UInt64, horizon: UInt64) {
        self.rules = rules
        self.key = key
        self.writer = writer
        self.slot = slot
        self.horizon = horizon
    }

    /// Applies the step. Returns false if the reported result is impossible.
    mutating func apply(_ part: KeyPart, _ state: inout KeyState) -> Bool {
        switch (part.action, part.result) {
        case (.delete(let condition, let mustExist), .absent):
            return state.value == nil && !mustExist && (condition == nil || condition == .absent)
        case (_, .absent): return state.value == nil
        case (_, .present(let seen)): return observe(seen, &state)
        case (_, .rejected(let rejection)): return checkRejection(part.action, rejection, &state)
        case (.put(let value, let condition), .done(let seen, let existed)):
            guard agree(existed, state), satisfy(condition, &state) else { return false }
            return write(value, seen, &state)
        case (.delete(let condition, _), .done(_, let existed)):
            guard agree(existed, state), satisfy(condition, &state) else { return false }
            state = .absent
            return true
        case (.increment(let by), .done(let seen, _)):
            guard let sum = sum(state, by), seen.value == nil || seen.value == .number(sum) else {
                return false
            }
            return write(.number(sum), seen, &state)
        case (_, .unknown):
            attempt(part.action, &state)
            return true
        case (.observe, .done): return false
        }
    }

    /// Applies a write with an unknown outcome. The write takes effect if the key's state allows it, and
    /// otherwise changes nothing.
    private mutating func attempt(_ action: KeyPart.Action, _ state: inout KeyState) {
        switch action {
        case .put(let value, let condition):
            if satisfy(condition, &state) { _ = write(value, KeyObservation(), &state) }
        case .delete(let condition, _):
            if satisfy(condition, &state) { state = .absent }
        case .increment(let by):
            if let sum = sum(state, by) { _ = write(.number(sum), KeyObservation(), &state) }
        case .observe: break
        }
    }

    private func agree(_ existed: Bool?, _ state: KeyState) -> Bool {
        existed == nil || existed == (state.value != nil)
    }

    private func sum(_ state: KeyState, _ by: Int64) -> Int64? {
        guard let number = rules.values.number(state.value) else { return nil }
        let (sum, overflow) = number.addingReportingOverflow(by)
        return overflow ? nil : sum
    }

    // MARK: Writes and observations

    private mutating func write(_ value: Value, _ seen: KeyObservation, _ state: inout KeyState) -> Bool {
        let isNew = state.value == nil
        let traits = rules.traits[key]
        if traits.tracksVersions {
            state.version = isNew ? 1 : state.version + 1
            guard seen.version == nil || seen.version == state.version else { return false }
        }
        let mark: RevisionTag =
            seen.revision.map { .exact($0) } ?? .pending(by: writer, from: slot)
        if traits.tracksCreation {
            if isNew { state.created = mark }
            if let created = seen.created, !observe(created, state.created, &state) { return false }
        }
        if traits.tracksRevisions { state.revision = mark }
        state.value = value
        return true
    }

    private mutating func observe(_ seen: KeyObservation, _ state: inout KeyState) -> Bool {
        guard let value = state.value, seen.value == nil || seen.value == value else { return false }
        if let version = seen.version, version != state.version { return false }
        if let revision = seen.revision, !observe(revision, state.revision, &state) { return false }
        if let created = seen.created, !observe(created, state.created, &state) { return false }
        return true
    }

    /// Compares a revision in the key's state with a reported revision. If the revision in the state is still
    /// unknown, it is set to the reported one.
    private mutating func observe(_ reported: UInt64, _ tag: RevisionTag, _ state: inout KeyState) -> Bool {
        switch tag {
        case .untracked: return true
        case .exact(let revision): return revision == reported
        case .pending(let writer, let from):
            // The reported revision must be possible for the pending write. It may exceed `horizon` if that
            // write is this operation, which can report it as the key's creation revision.
            guard reported >= from, reported <= horizon || writer == self.writer,
                !rules.isOwned(key, reported)
            else {
                return false
            }
            resolutions.append(Resolution(writer: writer, revision: reported))
            state.resolve(writer, reported)
            return true
        }
    }

    // MARK: Conditions

    /// Returns whether a condition holds. If the key's revision is still unknown, it is set to the revision
    /// in the condition.
    private mutating func satisfy(_ condition: KeyCondition?, _ state: inout KeyState) -> Bool {
        switch condition {
        case nil: return true
        case .absent: return state.value == nil
        case .exists: return state.value != nil
        case .value(let value): return state.value == value
        case .revision(let revision): return state.value != nil && observe(revision, state.revision, &state)
        }
    }

    /// Returns whether a condition could have failed. If the key's revision is still unknown, it is assumed
    /// to differ from the revision in the condition.
    private func mayFail(_ condition: KeyCondition, _ state: KeyState) -> Bool {
        switch condition {
        case .absent: return state.value != nil
        case .exists: return state.value == nil
        case .value(let value): return state.value != value
        case .revision(let revision):
            guard state.value != nil, case .exact(let current) = state.revision else { return true }
            return current != revision
        }
    }

    private mutating func checkRejection(
        _ action: KeyPart.Action, _ rejection: KeyRejection, _ state: inout KeyState
    ) -> Bool {
        switch (action, rejection) {
        case (.put(_, let condition?), .condition(let current, let isReported)),
            (.delete(let condition?, _), .condition(let current, let isReported)):
            guard isReported else { return mayFail(condition, state) }
            if let current {
                guard state.value != nil, observe(current, state.revision, &state) else { return false }
            } else if state.value != nil {
                return false
            }
            return mayFail(condition, state)
        case (.delete(_, mustExist: true), .notFound): return state.value == nil
        case (.increment, .notAnInteger): return rules.values.number(state.value) == nil
        case (.increment(let by), .overflow):
            guard let number = rules.values.number(state.value) else { return false }
            return number.addingReportingOverflow(by).overflow
        default: return false
        }
    }
}
