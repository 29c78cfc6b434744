import Consensus
import Primitives
import Replication
import Store

/// After every committed entry, jobs and their results match a simple list-based model. The model copies
/// claim timeouts from the store; I52 checks that none is early.
final class JobsMatchModel: CoordinationInvariant {
    static let name = "I55"
    static let summary =
        "A job part has at most two workers, keeps its first result, and is never assigned again once "
        + "done; a job completes when enough parts are done."

    private struct Part {
        /// The workers that hold the part, by claim token.
        var claims: [UInt64: String] = [:]
        var failures: UInt32 = 0
        var result: (token: UInt64, bytes: [UInt8])?
    }

    private struct Job {
        var new: NewJob
        var parts: [Part]
        var state = "running"
        var done: Int { parts.count { $0.result != nil } }
    }

    private var jobs: [JobID: Job] = [:]
    /// The highest number assigned to a job.
    private var lastNumber: UInt64 = 0
    private var lastToken: UInt64 = 0

    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation) {
        for case .transitioned(.part(let id, let part, _, let token, _, _, let cause)) in ghost.notifications
        where cause == .timedOut || cause == .withdrawn {
            endClaim(of: id, part, token, hasFailed: cause == .timedOut)
        }
        if let action = ghost.command.operation.action as? any JobAction, let outcome = applied.ownOutcome {
            switch (action, outcome) {
            case (let begin as BeginJob, .coordinated(.job(.started(let id, let parts)))):
                let new = begin.job
                try recordNumber(id.number, index)
                try require(
                    Int(parts) == new.parts.count,
                    """
                    entry \(index) creates job \(id) with \(parts) parts, which differs from the number \
                    requested
                    """
                )
                jobs[id] = Job(new: new, parts: Array(repeating: Part(), count: new.parts.count))
            case (let action as ClaimPart, .coordinated(.job(.claimed(let part)))):
                try claim(part, of: action.id, by: action.worker, index)
            default:
                let expected = apply(action)
                try require(
                    outcome.isAsExpected(expected),
                    "the command \(action) in entry \(index) resulted in \(outcome); expected "
                        + (expected.map { "\($0)" } ?? "success"))
            }
        }
        if let work = ghost.jobs { try compare(work, index) }
    }

    // MARK: Applying the entry to the model

    private func claim(
        _ claimed: ClaimedPart?, of id: JobID, by worker: String, _ index: LogIndex
    ) throws(Violation) {
        guard let job = jobs[id], job.state == "running" else {
            throw violation("entry \(index) claims a part of \(id), which is not running")
        }
        let isOpen = job.parts.contains { $0.result == nil && $0.claims.isEmpty }
        guard let claimed else {
            return try require(
                !isOpen,
                """
                entry \(index) assigns no part of job \(id) to worker \(worker), although a part is waiting \
                for a worker
                """
            )
        }
        try recordToken(claimed.token, index)
        let part = job.parts[Int(claimed.part)]
        try require(
            part.result == nil, "entry \(index) assigns part \(claimed.part) of \(id), which is already done")
        let isHelped = part.claims.count == 1 && !part.claims.values.contains(worker)
        try require(
            claimed.isBackup ? !isOpen && isHelped : part.claims.isEmpty,
            "entry \(index) assigns part \(claimed.part) of job \(id) to worker \(worker), but the part's "
                + "existing claims are \(part.claims)"
                + (isOpen ? ", and some part still has no worker" : ""))
        jobs[id]?.parts[Int(claimed.part)].claims[claimed.token] = worker
    }

    /// Applies a command to the model, and returns the expected rejection, if any.
    private func apply(_ action: any JobAction) -> JobRejection? {
        if let action = action as? any ClaimedPartAction { return apply(claimed: action) }
        guard let id = (action as? ClaimPart)?.id ?? (action as? CancelJob)?.id else { return nil }
        guard let job = jobs[id] else { return .notFound(id) }
        if action is CancelJob, job.state == "running" || job.state == "cancelled" {
            jobs[id]?.state = "cancelled"
            return nil
        }
        return job.state == "running" ? nil : .finished(id, job.state)
    }

    private func apply(claimed action: any ClaimedPartAction) -> JobRejection? {
        let (id, number, token) = (action.id, action.number, action.token)
        guard let job = jobs[id] else { return .notFound(id) }
        let part = job.parts[Int(number)]
        if let result = part.result {
            // Completing the part again with the same token succeeds, because the worker may have missed the
            // first response.
            if action is CompletePart, result.token == token { return nil }
            return .partDone(id, part: number)
        }
        guard job.state == "running" else { return .finished(id, job.state) }
        guard part.claims[token] != nil else { return .notHolder(id, part: number, token: token) }
        switch action {
        case let complete as CompletePart:
            jobs[id]?.parts[Int(number)].claims = [:]
            jobs[id]?.parts[Int(number)].result = (token, complete.result)
            if job.done + 1 >= Int(job.new.quorum) { jobs[id]?.state = "completed" }
        case let fail as FailPart:
            endClaim(of: id, number, token, hasFailed: true)
            if fail.isFinal { jobs[id]?.state = "failed" }
        case is ReleasePart: endClaim(of: id, number, token, hasFailed: false)
        default: break
        }
        return nil
    }

    /// Ends a claim without a result. The job fails if this was the last attempt and the part has no other
    /// claim.
    private func endClaim(of id: JobID, _ number: UInt32, _ token: UInt64, hasFailed: Bool) {
        guard var job = jobs[id], job.state == "running" else { return }
        var part = job.parts[Int(number)]
        part.claims[token] = nil
        if hasFailed {
            part.failures += 1
            if part.failures >= job.new.maximumAttempts, part.claims.isEmpty { job.state = "failed" }
        }
        job.parts[Int(number)] = part
        jobs[id] = job
    }

    private func recordToken(_ token: UInt64, _ index: LogIndex) throws(Violation) {
        try require(token > lastToken, "entry \(index) issues the token \(token) after \(lastToken)")
        lastToken = token
    }

    /// Checks that the number of a new job is higher than all earlier ones.
    private func recordNumber(_ number: UInt64, _ index: LogIndex) throws(Violation) {
        try require(
            number > lastNumber,
            """
            entry \(index) gives a job the number \(number), which is not above the previous number \
            \(lastNumber)
            """
        )
        lastNumber = number
    }

    // MARK: Comparing with the store

    private func compare(_ ghost: JobGhost, _ index: LogIndex) throws(Violation) {
        try require(
            ghost.jobs.map(\.id) == jobs.keys.sorted(),
            "after entry \(index) the store has jobs \(ghost.jobs.map(\.id)); expected \(jobs.keys.sorted())")
        for record in ghost.jobs {
            guard let job = jobs[record.id] else { continue }
            let claimed = job.parts.count { !$0.claims.isEmpty }
            let isSame =
                record.status.name == job.state && Int(record.done) == job.done
                && (job.state != "running" || Int(record.claimed) == claimed)
            try require(isSame, "after entry \(index) the store has \(record); expected \(job)")
            for (number, part) in job.parts.enumerated() {
                let result = ghost.results[record.id]?[UInt32(number)]
                try require(
                    result == part.result?.bytes,
                    "after entry \(index) the result of part \(number) of \(record.id) is "
                        + "\(result.map { "\($0)" } ?? "nothing"); expected \(part)")
            }
        }
    }
}

extension Outcome {
    /// Returns whether a job command had the expected rejection, or succeeded if none was expected.
    fileprivate func isAsExpected(_ rejection: JobRejection?) -> Bool {
        switch self {
        case .rejected(.coordination(.job(let own))): own == rejection
        case .coordinated(.job): rejection == nil
        default: false
        }
    }
}
