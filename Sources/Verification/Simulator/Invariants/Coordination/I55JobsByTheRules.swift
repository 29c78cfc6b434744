import Consensus
import NodeCore
import Primitives
import Store

/// After every committed entry jobs and their results are those that the rules make of the entries, written
/// once more over lists that are searched. Which claims ended by themselves is taken from the store; that
/// none does before its time is the affair of I52.
final class JobsByTheRules: CoordinationInvariant {
    static let name = "I55"
    static let promise =
        "A part of a job has two workers at most, its first result stays, and it is never handed out again; "
        + "a job is completed when as many parts are done as have to be."

    private struct Part {
        /// The workers that have it, by the tokens of their claims.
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
    /// The greatest number that was given to a job or a claim.
    private var lastNumber: UInt64 = 0

    func judge(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation) {
        for case .stepped(.part(let id, let part, _, let token, _, _, let cause)) in ghost.news
        where cause == .timedOut || cause == .withdrawn {
            endSeat(of: id, part, token, hasFailed: cause == .timedOut)
        }
        if let action = ghost.command.operation.action as? any JobAction, let outcome = applied.ownOutcome {
            switch (action, outcome) {
            case (let begin as BeginJob, .coordinated(.job(.begun(let id, let parts)))):
                let new = begin.job
                try note(id.number, index)
                try demand(Int(parts) == new.parts.count, "entry \(index) begins \(id) with \(parts) parts")
                jobs[id] = Job(new: new, parts: Array(repeating: Part(), count: new.parts.count))
            case (let action as ClaimPart, .coordinated(.job(.claimed(let part)))):
                try claim(part, of: action.id, by: action.worker, index)
            default:
                let expected = follow(action)
                try demand(
                    outcome.isAsExpected(expected),
                    "entry \(index), \(action), ends with \(outcome); by the rules "
                        + (expected.map { "\($0)" } ?? "it is carried out"))
            }
        }
        if let work = ghost.jobs { try compare(work, index) }
    }

    // MARK: The entry, by the rules

    private func claim(
        _ claimed: ClaimedPart?, of id: JobID, by worker: String, _ index: LogIndex
    ) throws(Violation) {
        guard let job = jobs[id], job.state == "running" else {
            throw violation("entry \(index) asks for a part of \(id), which does not run")
        }
        let isOpen = job.parts.contains { $0.result == nil && $0.claims.isEmpty }
        guard let claimed else {
            return try demand(!isOpen, "entry \(index) gives \(worker) no part of \(id), though one is open")
        }
        try note(claimed.token, index)
        let part = job.parts[Int(claimed.part)]
        try demand(part.result == nil, "entry \(index) hands out part \(claimed.part) of \(id), done")
        let isHelped = part.claims.count == 1 && !part.claims.values.contains(worker)
        try demand(
            claimed.isBackup ? !isOpen && isHelped : part.claims.isEmpty,
            "entry \(index) gives \(worker) part \(claimed.part) of \(id), which \(part.claims) have"
                + (isOpen ? ", and another is open" : ""))
        jobs[id]?.parts[Int(claimed.part)].claims[claimed.token] = worker
    }

    /// Carries out what is said of a job or a claim. Answers how it is refused; nil if it is not.
    private func follow(_ action: any JobAction) -> JobRefusal? {
        if let action = action as? any ClaimedPartAction { return follow(claimed: action) }
        guard let id = (action as? ClaimPart)?.id ?? (action as? CancelJob)?.id else { return nil }
        guard let job = jobs[id] else { return .notFound(id) }
        if action is CancelJob, job.state == "running" || job.state == "cancelled" {
            jobs[id]?.state = "cancelled"
            return nil
        }
        return job.state == "running" ? nil : .finished(id, job.state)
    }

    private func follow(claimed action: any ClaimedPartAction) -> JobRefusal? {
        let (id, number, token) = (action.id, action.number, action.token)
        guard let job = jobs[id] else { return .notFound(id) }
        let part = job.parts[Int(number)]
        if let result = part.result {
            // Who has not heard the answer says it again.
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
            endSeat(of: id, number, token, hasFailed: true)
            if fail.isFinal { jobs[id]?.state = "failed" }
        case is ReleasePart: endSeat(of: id, number, token, hasFailed: false)
        default: break
        }
        return nil
    }

    /// A claim has ended without a result. The job fails if that was the last attempt, and nobody else tries.
    private func endSeat(of id: JobID, _ number: UInt32, _ token: UInt64, hasFailed: Bool) {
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

    /// A number was given to a new job, or to a claim.
    private func note(_ number: UInt64, _ index: LogIndex) throws(Violation) {
        try demand(number > lastNumber, "entry \(index) gives \(number) after \(lastNumber)")
        lastNumber = number
    }

    // MARK: What the store has made of it

    private func compare(_ ghost: JobGhost, _ index: LogIndex) throws(Violation) {
        try demand(
            ghost.jobs.map(\.id) == jobs.keys.sorted(),
            "after entry \(index) there are \(ghost.jobs.map(\.id)); by the rules \(jobs.keys.sorted())")
        for record in ghost.jobs {
            guard let job = jobs[record.id] else { continue }
            let claimed = job.parts.count { !$0.claims.isEmpty }
            let isSame =
                record.standing.name == job.state && Int(record.done) == job.done
                && (job.state != "running" || Int(record.claimed) == claimed)
            try demand(isSame, "after entry \(index) there is \(record); by the rules \(job)")
            for (number, part) in job.parts.enumerated() {
                let result = ghost.results[record.id]?[UInt32(number)]
                try demand(
                    result == part.result?.bytes,
                    "after entry \(index) the result of part \(number) of \(record.id) is "
                        + "\(result.map { "\($0)" } ?? "nothing"); by the rules \(part)")
            }
        }
    }
}

extension Outcome {
    /// Whether a command about a job was refused so, or carried out if it was not to be refused.
    fileprivate func isAsExpected(_ refusal: JobRefusal?) -> Bool {
        switch self {
        case .refused(.coordination(.job(let own))): own == refusal
        case .coordinated(.job): refusal == nil
        default: false
        }
    }
}
