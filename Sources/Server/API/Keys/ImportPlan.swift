// An import in progress. Parsing, committing and reporting alternate in bounded steps, so that the size of
// the body never decides how long the node's thread is busy.

public import Primitives
public import Store

/// An import of many keys: commands to be committed one after the other.
public struct ImportPlan: Sendable {
    /// Some lines that are applied together, as one command.
    public struct Batch: Sendable {
        /// The operation to commit.
        public let operation: Store.Operation
        /// The number of each line in the body, from 1, in the order of the operation's puts.
        public let lines: [Int]
    }

    /// What the node has to do next.
    public enum Step: Sendable {
        /// Commit this command, and pass its outcome to ``ImportPlan/record(_:)``.
        case commit(Batch, once: OnceKey?)
        /// Serve other requests, then ask again.
        case pause
        /// Render the response.
        case finish
    }

    /// How long the client waits for all outcomes together.
    public let timeout: Instant.Span
    /// What to do if another node leads.
    public let routing: Routing
    /// The wording of the answer.
    public let traits: RequestTraits
    /// The request's path and query, for the location of a redirect.
    public let target: [UInt8]
    /// By what the request is recognised if it comes again: the commands have parts of it.
    let once: OnceKey?
    var reader: ImportReader
    var report = ImportReport()
    /// The number of commands that have an outcome.
    var committed = 0
    /// The outcome of the first command, if it decides the whole response.
    var rejection: BatchOutcome?
    /// The error of all remaining lines, once no further command may be sent.
    var skipReason: ProblemCode?

    /// The commands that are parsed and have no outcome yet.
    var batches: [Batch] { reader.batches }

    /// Why the first command did not reach the store, if it did not.
    public var failure: ProblemCode? {
        if case .failed(let code) = rejection { code } else { nil }
    }

    /// Does a bounded amount of work.
    public mutating func next() -> Step {
        guard rejection == nil else { return .finish }
        if reader.batches.isEmpty { reader.readSome() }
        if let skipReason {
            while !reader.batches.isEmpty { reportBatch(.failed(skipReason)) }
        }
        if let batch = reader.batches.first { return .commit(batch, once: once?.part(committed)) }
        // Until there is a command, the bad lines are kept for the problem that says there is none.
        if committed > 0 { report.add(reader.takeReportableBadLines()) }
        guard reader.isAtEnd, committed == 0 || reader.badLines.isEmpty else { return .pause }
        if committed > 0 { report.finish(unlisted: reader.droppedBadLines) }
        return .finish
    }

    /// Records the outcome of the command that ``next()`` has returned.
    public mutating func record(_ outcome: BatchOutcome) {
        switch outcome {
        case .failed where committed == 0: rejection = outcome
        // An import is applied in order or not at all.
        case .failed: skipReason = .noLeader
        case .outcome(.refused(let refusal)) where committed == 0 && !refusal.isOfOneKey: rejection = outcome
        // The idempotency key was used for something else, or was cancelled.
        case .outcome(.refused) where once != nil: skipReason = .overloaded
        case .outcome: break
        }
        committed += 1
        reportBatch(outcome)
    }

    private mutating func reportBatch(_ outcome: BatchOutcome) {
        let batch = reader.takeBatch()
        for (place, line) in batch.lines.enumerated() {
            report.add(reader.takeBadLines(before: line))
            report.add(line: line, place: place, of: outcome)
        }
    }
}

/// How one command of an import ended.
public enum BatchOutcome: Sendable {
    /// It was applied (or refused) by the store.
    case outcome(Store.Outcome)
    /// The command was not committed, or its outcome is unknown.
    case failed(ProblemCode)
}

extension Refusal {
    /// Whether it says nothing of other lines than the one of the command.
    fileprivate var isOfOneKey: Bool {
        switch self {
        case .preconditionFailed, .coordination: true
        default: false
        }
    }
}
