// The state of an import in progress. Parsing, committing and reporting alternate in bounded steps, so that a
// large body cannot block the node's event loop for long.

package import Admission
public import Primitives
public import Store

/// An import of many keys, as a sequence of commands that are committed in order.
public struct ImportPlan: Sendable {
    /// A group of lines that is applied as one command.
    public struct Batch: Sendable {
        /// The operation to commit.
        public let operation: Store.Operation
        /// The 1-based line number in the body of each of the operation's puts.
        public let lines: [Int]
    }

    /// What the node has to do next.
    public enum Step: Sendable {
        /// Commit this command, and pass its outcome to ``ImportPlan/record(_:)``.
        case commit(Batch, idempotencyKey: IdempotencyKey?)
        /// Serve other requests, then call ``ImportPlan/next()`` again.
        case pause
        /// Render the response.
        case finish
    }

    /// The timeout for the whole import.
    public let timeout: Instant.TimeAmount
    /// How to handle the request if another node is the leader.
    public let routing: Routing
    /// The client's response preferences.
    public let traits: RequestTraits
    /// The request's path and query, for the location of a redirect.
    public let target: [UInt8]
    /// The request's idempotency key. Each of the import's commands gets its own key derived from this one.
    let idempotencyKey: IdempotencyKey?
    var reader: ImportReader
    /// Keeps the body's memory reserved, because an import goes on after its client has left.
    var reservation: (any AnyObject & Sendable)?
    var report = ImportReport()
    /// The keys that were stored, or may have been.
    package private(set) var changedKeys: ChangedKeys = ChangedKeys()
    /// The number of the import's commands that have completed so far.
    var committed = 0
    /// The outcome of the first command, if that command failed in a way that fails the whole import.
    var rejection: BatchOutcome?
    /// The error to report for all remaining lines, once the import has stopped sending commands.
    var skipReason: ProblemCode?

    /// The commands that are parsed and have no outcome yet.
    var batches: [Batch] { reader.batches }
    package var hasFailedLines: Bool { report.failed > 0 }

    /// The error if the import's first command was not committed or its outcome is unknown; otherwise nil.
    public var failure: ProblemCode? {
        if case .failed(let code) = rejection { code } else { nil }
    }

    /// Advances the import by a bounded amount of work, and returns what the node must do next.
    public mutating func next() -> Step {
        guard rejection == nil else { return .finish }
        if reader.batches.isEmpty { reader.readChunk() }
        if let skipReason {
            while !reader.batches.isEmpty { reportBatch(.failed(skipReason)) }
        }
        if let batch = reader.batches.first {
            return .commit(batch, idempotencyKey: idempotencyKey?.part(committed))
        }
        // Move invalid lines to the report only after the first command is committed. Until then they are
        // needed for the error that says no line can be imported.
        if committed > 0 { report.add(reader.takeReportableBadLines()) }
        guard reader.isAtEnd, committed == 0 || reader.badLines.isEmpty else { return .pause }
        if committed > 0 { report.finish(unlisted: reader.droppedBadLines) }
        return .finish
    }

    /// Records the outcome of the command that ``next()`` has returned.
    public mutating func record(_ outcome: BatchOutcome) {
        switch outcome {
        case .failed where committed == 0: rejection = outcome
        // This command may not have been applied. Skip all remaining lines, so that lines are never applied
        // out of order.
        case .failed: skipReason = .noLeader
        case .outcome(.rejected(let reason)) where committed == 0 && !reason.affectsOnlyOneKey:
            rejection = outcome
        // With an idempotency key, a rejection can mean that the key was reused or cancelled, so skip the
        // remaining lines.
        case .outcome(.rejected) where idempotencyKey != nil: skipReason = .overloaded
        case .outcome: break
        }
        committed += 1
        reportBatch(outcome)
    }

    private mutating func reportBatch(_ outcome: BatchOutcome) {
        let batch = reader.takeBatch()
        for (index, line) in batch.lines.enumerated() {
            report.add(reader.takeBadLines(before: line))
            let before: Int = report.possiblyApplied
            report.add(line: line, index: index, of: outcome, createOnly: reader.createOnly)
            if report.possiblyApplied > before, let key = batch.operation.importedKey(at: index) {
                changedKeys.add(key)
            }
        }
    }
}

/// The result of one command of an import.
public enum BatchOutcome: Sendable {
    /// The store applied or rejected the command.
    case outcome(Store.Outcome)
    /// The command was not committed, or its outcome is unknown.
    case failed(ProblemCode)
}

extension Store.Operation {
    fileprivate func importedKey(at index: Int) -> [UInt8]? {
        switch self {
        case .batch(let puts, _): puts[index].key
        case .put(let key, _, _, _), .leasedPut(let key, _, _, _, _): key
        case .typed(_, let operation), .fenced(_, let operation): operation.importedKey(at: index)
        default: (action as? ApplyKeyOperations)?.operations[index].key
        }
    }
}

extension Rejection {
    /// Whether the rejection concerns only one imported key, so that the import's other lines can still
    /// succeed.
    fileprivate var affectsOnlyOneKey: Bool {
        switch self {
        case .preconditionFailed, .coordination: true
        default: false
        }
    }
}
