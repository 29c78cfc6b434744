import Primitives

// Raw checker results, before they are turned into counterexamples.

/// The outcome of one check.
enum CheckResult {
    case valid
    case undecided(UndecidedReason)
    case violation(Finding)
}

/// A summary of a violation.
struct Finding {
    var kind: Counterexample.Kind
    /// The affected keys, or nil if the violation is in the order of all operations.
    var keys: [[UInt8]]?
    /// The id of the offending operation.
    var culprit: Int?
    /// The ids of the operations that prove the violation. Empty if those operations have not been identified
    /// yet.
    var proof: [Int] = []
    /// A one-sentence explanation of the violation. Empty if no explanation has been computed yet.
    var reason = ""
    /// Whether the violation appears only when keys are checked together.
    var scope = SearchScope.keys
    /// Whether all operations are needed to show the violation.
    var needsAllOperations = false
}

/// Revisions at or above this limit are invalid, because JSON numbers are exact only below it.
let revisionLimit: UInt64 = 1 << 53

/// Finds a response that is invalid regardless of the store's state.
func malformedResponse(in history: History) -> Finding? {
    for operation in history.operations {
        if let reason = operation.malformedReason {
            return malformed(operation, reason)
        }
        if operation.reportedRevisions.contains(where: { $0.rawValue >= revisionLimit }) {
            return malformed(operation, "the response reports a revision of 2^53 or above")
        }
        guard case .deleteRange(let selection) = operation.action,
            case .ok(.deleted(let count, _), _) = operation.outcome, count > 0
        else { continue }
        var keys: Set<[UInt8]> = []
        for other in history.operations { keys.formUnion(other.namedKeys.filter(selection.contains)) }
        if count > keys.count {
            return malformed(
                operation,
                """
                the response reports \(count) deleted keys, but the history names only \(keys.count) keys in \
                that range
                """
            )
        }
    }
    return nil
}

private func malformed(_ operation: HistoryOperation, _ reason: String) -> Finding {
    Finding(kind: .malformedAnswer, culprit: operation.id, proof: [operation.id], reason: reason)
}

extension HistoryOperation {
    /// Whether the request or the response mentions a revision.
    var mentionsRevisions: Bool {
        switch action {
        case .put(_, _, .revision), .delete(_, .revision, _): true
        case .transaction(let transaction, _):
            !reportedRevisions.isEmpty || transaction.allConditions.contains { $0.comparesRevisions }
        default: !reportedRevisions.isEmpty
        }
    }

    /// All revisions in the response. The store had reached each of these revisions by the time it responded.
    var reportedRevisions: [Revision] {
        guard case .ok(let response, let revision) = outcome else { return [] }
        return (revision.map { [$0] } ?? []) + response.reportedRevisions
    }
}

extension HistoryOperation.Response {
    /// The transaction's failed conditions.
    var failed: [HistoryOperation.FailedCondition] {
        switch self {
        case .rejected(.conditions(let failed)): failed
        case .transaction(let response, _): response.allFailed
        default: []
        }
    }

    /// All revisions in the response.
    var reportedRevisions: [Revision] {
        var reported: [Revision] = []
        func add(_ observed: HistoryOperation.ObservedValue) {
            if let revision = observed.revision { reported.append(revision) }
            if let revision = observed.createRevision { reported.append(revision) }
        }
        switch self {
        case .absent, .rejected(.notFound), .rejected(.notAnInteger), .rejected(.overflow), .rejected(.step),
            .rejected(.conditions):
            break
        case .found(let observed): add(observed)
        case .items(let items): for item in items { add(item.observed) }
        case .written(let revision, let created, _):
            reported += [revision, created].compactMap { $0 }
        case .deleted(_, let revision), .incremented(_, let revision, _):
            if let revision { reported.append(revision) }
        case .batch(let results): for case .written(let revision?) in results { reported.append(revision) }
        case .rejected(.condition(let current)):
            if case .revision(let revision) = current { reported.append(revision) }
        case .transaction(let response, let revision):
            if let revision { reported.append(revision) }
            for result in response.allResults { reported += result.reportedRevisions }
        }
        reported += failed.compactMap(\.reportedRevision)
        return reported
    }
}

extension HistoryOperation.FailedCondition {
    /// The key's revision, if reported.
    fileprivate var reportedRevision: Revision? { revision.flatMap { $0 > 0 ? Revision($0) : nil } }
}

extension HistoryOperation.Transaction.Condition {
    /// Whether the condition compares a revision.
    var comparesRevisions: Bool {
        switch self {
        case .number(_, let property, _, _): property != .version
        case .value, .count: false
        }
    }
}
