// The state of a key whose revisions are all known, and its transitions.

/// An existing key. Fields that no response reports stay 0, which reduces the number of distinct states.
struct ExactKey: Hashable {
    var value: Value
    var revision: UInt64 = 0
    var created: UInt64 = 0
    var version: UInt64 = 0

    /// A placeholder for the revision of a write, used when no operation reports or refers to that revision.
    static let unnamed = UInt64.max

    /// Returns whether this state is consistent with an observation.
    func matches(_ seen: KeyObservation) -> Bool {
        (seen.value == nil || seen.value == value) && (seen.revision == nil || seen.revision == revision)
            && (seen.created == nil || seen.created == created)
            && (seen.version == nil || seen.version == version)
    }
}

/// Applies an operation to one key at one revision. A nil state is an absent key.
struct ExactStep {
    let values: ValueTable
    let traits: KeyTraits
    /// The revision of the step, if it changes anything.
    let revision: UInt64

    /// Applies an operation to the key's state. Returns whether it wrote the key, or nil if its reported
    /// result is impossible.
    func apply(_ part: KeyPart, _ state: inout ExactKey?) -> Bool? {
        switch (part.action, part.result) {
        case (.delete(let condition, let mustExist), .absent):
            return state == nil && !mustExist && holds(condition, state) ? false : nil
        case (_, .absent): return state == nil ? false : nil
        case (_, .present(let seen)): return state?.matches(seen) == true ? false : nil
        case (_, .rejected(let rejection)): return isRejected(part.action, rejection, state) ? false : nil
        case (.put(let value, let condition), .done(let seen, let existed)):
            guard agree(existed, state), holds(condition, state) else { return nil }
            return write(value, seen, &state)
        case (.delete(let condition, _), .done(_, let existed)):
            guard agree(existed, state), holds(condition, state) else { return nil }
            return delete(&state)
        case (.increment(let by), .done(let seen, let existed)):
            guard agree(existed, state), let sum = sum(state, by) else { return nil }
            return write(.number(sum), seen, &state)
        case (_, .unknown): return attempt(part.action, &state)
        case (.observe, .done): return nil
        }
    }

    /// Applies a write with an unknown outcome. The write takes effect if the key's state allows it, and
    /// otherwise changes nothing.
    private func attempt(_ action: KeyPart.Action, _ state: inout ExactKey?) -> Bool {
        switch action {
        case .put(let value, let condition):
            return holds(condition, state) && write(value, KeyObservation(), &state) != nil
        case .delete(let condition, _): return holds(condition, state) && delete(&state)
        case .increment(let by):
            guard let sum = sum(state, by) else { return false }
            return write(.number(sum), KeyObservation(), &state) != nil
        case .observe: return false
        }
    }

    private func delete(_ state: inout ExactKey?) -> Bool {
        defer { state = nil }
        return state != nil
    }

    private func write(_ value: Value, _ seen: KeyObservation, _ state: inout ExactKey?) -> Bool? {
        let next = ExactKey(
            value: value, revision: traits.tracksRevisions ? revision : 0,
            created: traits.tracksCreation ? state?.created ?? revision : 0,
            version: traits.tracksVersions ? (state?.version ?? 0) + 1 : 0)
        // The reported revision needs no check, because the step was placed at that revision. Check the other
        // fields, including the sum that an increment reports.
        guard seen.value == nil || seen.value == value, seen.created == nil || seen.created == next.created,
            seen.version == nil || seen.version == next.version
        else { return nil }
        state = next
        return true
    }

    private func agree(_ existed: Bool?, _ state: ExactKey?) -> Bool {
        existed == nil || existed == (state != nil)
    }

    private func sum(_ state: ExactKey?, _ by: Int64) -> Int64? {
        guard let number = values.number(state?.value) else { return nil }
        let (sum, overflow) = number.addingReportingOverflow(by)
        return overflow ? nil : sum
    }

    private func holds(_ condition: KeyCondition?, _ state: ExactKey?) -> Bool {
        switch condition {
        case nil: true
        case .absent: state == nil
        case .exists: state != nil
        case .value(let value): state?.value == value
        case .revision(let revision): revision != ExactKey.unnamed && state?.revision == revision
        }
    }

    private func isRejected(_ action: KeyPart.Action, _ rejection: KeyRejection, _ state: ExactKey?) -> Bool {
        switch (action, rejection) {
        case (.put(_, let condition?), .condition(let current, let isReported)),
            (.delete(let condition?, _), .condition(let current, let isReported)):
            if isReported, current != state?.revision { return false }
            return !holds(condition, state)
        case (.delete(let condition, mustExist: true), .notFound):
            return state == nil && holds(condition, state)
        case (.increment, .notAnInteger): return values.number(state?.value) == nil
        case (.increment(let by), .overflow):
            guard let number = values.number(state?.value) else { return false }
            return number.addingReportingOverflow(by).overflow
        default: return false
        }
    }
}
