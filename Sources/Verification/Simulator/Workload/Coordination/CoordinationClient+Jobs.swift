// The workload for jobs, which are split into parts that workers claim. A client starts jobs, and works on
// the parts of the newest running one.

import Store

/// A part of a job that a client has claimed.
struct PartClaimRecord: Sendable {
    var job: JobID
    var part: UInt32
    var token: UInt64
}

extension CoordinationClient {
    /// Returns a random job command.
    mutating func jobAction() -> any JobAction {
        if !work.parts.isEmpty, random.happens(550_000) { return workOnPart() }
        guard let job = work.job, !random.happens(80_000) else { return BeginJob(newJob()) }
        return random.happens(30_000) ? CancelJob(job) : ClaimPart(job, worker: "w\(client)")
    }

    /// Returns the next action on a claimed job part: on the last one claimed, or on an older one whose claim
    /// may have expired.
    mutating func workOnPart() -> any JobAction {
        guard let last = work.parts.last else { return BeginJob(newJob()) }
        let held = random.happens(200_000) ? random.pick(work.parts) : last
        let (job, part, token) = (held.job, held.part, held.token)
        let choice = random.below(20)
        if choice < 4 { return HeartbeatPart(job, part: part, token: token) }
        if !random.happens(200_000) { work.parts.removeAll { $0.token == token } }
        switch choice {
        case 4...15:
            return CompletePart(job, part: part, token: token, .other, Array(uniqueName().utf8))
        case 16...17:
            return FailPart(job, part: part, token: token, reason: [], isFinal: random.happens(100_000))
        default: return ReleasePart(job, part: part, token: token)
        }
    }

    private mutating func newJob() -> NewJob {
        let count = random.number(in: 1...5)
        var job = NewJob(.list((0..<count).map { [UInt8($0)] }))
        if random.coinFlip(), let range = SplitRange(from: -3, to: Int64(count) * 2 - 3, size: 2) {
            job.parts = .range(range)
        }
        if random.happens(250_000) { job.quorum = UInt32(random.number(in: 1...count)) }
        job.timeout = longSpan()
        job.backupAfter = span()
        job.maximumAttempts = UInt32(random.number(in: 1...3))
        return job
    }

    /// Records the outcome of a job command.
    mutating func record(_ outcome: JobOutcome) {
        switch outcome {
        case .started(let job, _):
            work.job = job
            if random.coinFlip() { followUp = .send(.act(ClaimPart(job, worker: "w\(client)"))) }
        case .claimed(let part?):
            Self.remember(PartClaimRecord(job: part.job, part: part.part, token: part.token), in: &work.parts)
            if random.happens(600_000) { followUp = .workOnPart }
        default: break
        }
    }

    /// Finds a running job in a node's state, which may be stale.
    mutating func readJobs(_ keyspace: Keyspace) {
        work.job = keyspace.jobs(limit: .max).last(where: \.isRunning)?.id
    }
}
