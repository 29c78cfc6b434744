import Primitives

// Stores and updates jobs. A part gets a row only when it is first claimed, and the job's row stores the
// number of the next never-claimed part. Claiming or completing a part therefore touches only a few rows,
// whatever the job's size.

/// A worker's time-limited claim on a part.
struct PartClaim: Equatable, Sendable {
    /// The fencing token. It is greater than all earlier tokens of any resource.
    var token: UInt64
    var worker: String
    /// The timer that expires the claim.
    var timer: UInt64
    /// The request that made the claim.
    var request: RequestID
}

/// A part that has been claimed at least once.
struct JobPart: Equatable, Sendable {
    /// The first result submitted for the part, and the fencing token of the claim that submitted it.
    struct Result: Equatable, Sendable {
        var token: UInt64
        var bytes: [UInt8]
    }

    /// The number of failed attempts.
    var failures: UInt32 = 0
    /// The active claims, oldest first.
    var claims: [PartClaim] = []
    var result: Result?

    var state: PartState {
        result != nil ? .done : claims.isEmpty ? .open : claims.count == 1 ? .claimed : .doubled
    }
}

extension RowKey {
    static func job(_ id: JobID) -> RowKey { RowKey(.job, id.number) }

    /// The row prefix of a job's requeued parts. Requests that wait to claim a part watch this key for
    /// changes.
    static func returnedParts(_ id: JobID) -> RowKey { RowKey(.returnedPart, id.number) }

    static func part(_ part: UInt32, of id: JobID) -> RowKey {
        RowKey(.jobPart, id.number).followed(by: UInt64(part))
    }

    static func payload(_ part: UInt32, of id: JobID) -> RowKey {
        RowKey(.partPayload, id.number).followed(by: UInt64(part))
    }

    /// The row prefix of the index of a job's parts that exactly one worker has claimed. The index is ordered
    /// oldest claim first.
    static func soleClaims(_ id: JobID) -> RowKey { RowKey(.soleClaim, id.number) }

    fileprivate static func soleClaim(_ claim: PartClaim, on part: UInt32, of id: JobID) -> RowKey {
        soleClaims(id).followed(by: claim.token).followed(by: UInt64(part))
    }

    /// The fencing token in a key of the `soleClaims` index.
    fileprivate var soleToken: UInt64 { number(endingAt: count - 8) }

}

extension Coordination {
    func job(_ id: JobID) -> JobRecord? { value(.job(id)) }

    func part(_ part: UInt32, of id: JobID) -> JobPart? { value(.part(part, of: id)) }

    var jobCounts: JobCounts { value(RowKey(.jobCounts)) ?? JobCounts() }

    /// Stores the job counts, or removes their row if they are all zero.
    private mutating func set(_ counts: JobCounts) {
        if counts == JobCounts() { remove(RowKey(.jobCounts)) } else { set(RowKey(.jobCounts), counts) }
    }

    private mutating func set(_ job: JobRecord) { set(.job(job.id), job) }

    /// Wakes the requests that are waiting to claim a part of this job.
    private mutating func wakeWaiters(_ id: JobID) { notifications.append(.changed(.returnedParts(id))) }

    private mutating func recordTransition(
        _ claim: PartClaim, on part: UInt32, of id: JobID, from: PartState, to: PartState, _ cause: PartCause
    ) {
        notifications.append(
            .transitioned(
                .part(id, part: part, worker: claim.worker, token: claim.token, from: from, to: to, cause)))
    }

    // MARK: - Starting

    /// Starts a job. The caller has already validated it.
    mutating func begin(_ new: NewJob, at time: WallTime) -> JobRecord {
        let id = JobID(nextNumber())
        var range: SplitRange?
        var byteCount = new.parts.count * Limits.jobPartOverhead
        switch new.parts {
        case .range(let split): range = split
        case .list(let parts):
            for (index, payload) in parts.enumerated() {
                set(.payload(UInt32(index), of: id), bytes: payload)
                byteCount += payload.count
            }
        }
        var job = JobRecord(
            id: id, range: range, count: UInt32(new.parts.count), combination: new.combination,
            quorum: new.quorum, timeout: new.timeout, backupAfter: new.backupAfter,
            maximumAttempts: new.maximumAttempts, createdAt: time)
        job.byteCount = UInt64(byteCount)
        set(job)
        var counts = jobCounts
        counts.running += 1
        set(counts)
        return job
    }

    // MARK: - Claims

    /// Claims a part for a worker. Prefers a part that was never claimed, then a requeued part, then a part
    /// that another worker has held for too long.
    mutating func claimPart(
        of job: inout JobRecord, for worker: String, id request: RequestID, at time: WallTime
    ) -> ClaimedPart? {
        let index: UInt32
        if job.next < job.count {
            index = job.next
            job.next += 1
        } else if let returned = first(.returnedParts(job.id))?.key {
            index = UInt32(returned.lastNumber)
            remove(returned)
            job.returned -= 1
            if isPlanted(.partStaysOpen) {
                set(returned)
                job.returned += 1
            }
        } else if let straggler = straggler(of: job, for: worker) {
            index = UInt32(straggler.lastNumber)
            remove(straggler)
        } else {
            return nil
        }
        var part = part(index, of: job.id) ?? JobPart()
        let before = part.state
        let token = nextToken()
        let timer = arm(
            .job(.claim(job.id.number, part: index, token: token)), milliseconds: job.timeout)
        let claim = PartClaim(token: token, worker: worker, timer: timer, request: request)
        part.claims.append(claim)
        if part.claims.count == 1 { set(.soleClaim(claim, on: index, of: job.id)) }
        set(.part(index, of: job.id), part)
        trackRequest(request, in: .part(index, of: job.id))
        recordTransition(
            claim, on: index, of: job.id, from: before, to: part.state,
            before == .open ? .claimed : .backedUp)
        startBackupTimer(&job)
        set(job)
        let piece = job.range?.chunk(index)
        return ClaimedPart(
            job: job.id, part: index,
            work: piece.map { .range(from: $0.lower, to: $0.upper) }
                ?? .payload(bytes(.payload(index, of: job.id)) ?? []),
            token: token, failures: part.failures, maximumAttempts: job.maximumAttempts,
            isBackup: part.claims.count > 1,
            deadline: WallTime(milliseconds: time.milliseconds + job.timeout), timeout: job.timeout)
    }

    /// Returns whether this worker could claim a part of the job now.
    func hasPart(of job: JobRecord, for worker: String) -> Bool {
        job.open > 0 || straggler(of: job, for: worker) != nil
    }

    /// Finds a straggler that this worker could duplicate: the oldest overdue part whose only claim belongs
    /// to another worker. Returns its index row.
    private func straggler(of job: JobRecord, for worker: String) -> RowKey? {
        var (found, seen): (RowKey?, Int) = (nil, 0)
        forEach(.soleClaims(job.id)) { key, _ in
            guard key.soleToken <= job.overdueToken, seen < Limits.sweepCount else { return false }
            seen += 1
            if part(UInt32(key.lastNumber), of: job.id)?.claims.first?.worker != worker { found = key }
            return found == nil
        }
        return found
    }

    /// Starts the timer after which claimed parts may also be given to a second worker. Each job has one such
    /// timer. When it expires, all claims made before it started become overdue.
    private mutating func startBackupTimer(_ job: inout JobRecord) {
        guard job.isRunning, job.backupTimer == 0 else { return }
        let old = RowKey.soleClaims(job.id).followed(by: job.overdueToken).followed(by: .max)
        var hasRecent = false
        forEach(.soleClaims(job.id), after: old) { _, _ in
            hasRecent = true
            return false
        }
        guard hasRecent else { return }
        job.backupMark = lastToken
        job.backupTimer = arm(.job(.backup(job.id.number)), milliseconds: job.backupAfter)
    }

    /// Restarts a claim's timeout and returns the new deadline.
    mutating func extendClaim(
        _ index: Int, on number: UInt32, _ part: inout JobPart, of job: JobRecord, at time: WallTime
    ) -> WallTime {
        disarm(part.claims[index].timer)
        part.claims[index].timer = arm(
            .job(.claim(job.id.number, part: number, token: part.claims[index].token)),
            milliseconds: job.timeout)
        set(.part(number, of: job.id), part)
        return WallTime(milliseconds: time.milliseconds + job.timeout)
    }

    /// Ends a claim without a result. The part is requeued unless it has another claim.
    mutating func endClaim(
        _ index: Int, on number: UInt32, _ part: inout JobPart, of job: inout JobRecord, _ cause: PartCause
    ) {
        let before = part.state
        let claim = part.claims.remove(at: index)
        disarm(claim.timer)
        untrackRequest(claim.request)
        remove(.soleClaim(claim, on: number, of: job.id))
        if cause == .failed || cause == .timedOut { part.failures += 1 }
        set(.part(number, of: job.id), part)
        recordTransition(claim, on: number, of: job.id, from: before, to: part.state, cause)
        // Parts of a finished job are not requeued.
        guard job.isRunning else { return }
        if let other = part.claims.first {
            set(.soleClaim(other, on: number, of: job.id))
            if other.token <= job.overdueToken { wakeWaiters(job.id) }
            startBackupTimer(&job)
        } else {
            set(.returnedParts(job.id).followed(by: UInt64(number)))
            job.returned += 1
            wakeWaiters(job.id)
        }
        set(job)
    }

    // MARK: - Completion

    /// Records a part's result. Any other worker that claimed the part learns of the result with its next
    /// request.
    mutating func complete(
        _ index: Int, on number: UInt32, _ part: inout JobPart, of job: inout JobRecord, _ kind: ResultKind,
        _ result: [UInt8], at time: WallTime
    ) {
        let (claim, before) = (part.claims[index], part.state)
        for claim in part.claims {
            disarm(claim.timer)
            untrackRequest(claim.request)
            remove(.soleClaim(claim, on: number, of: job.id))
        }
        part.claims = []
        part.result = JobPart.Result(token: claim.token, bytes: result)
        set(.part(number, of: job.id), part)
        if job.range == nil {
            job.byteCount -= UInt64(bytes(.payload(number, of: job.id))?.count ?? 0)
            remove(.payload(number, of: job.id))
        }
        job.byteCount += UInt64(result.count)
        job.firstKind = job.firstKind ?? kind
        job.done += 1
        recordTransition(claim, on: number, of: job.id, from: before, to: .done, .completed)
        if job.done >= job.quorum { finish(&job, .completed, at: time) } else { set(job) }
    }

    /// Finishes a job. Remaining claims time out without effect.
    mutating func finish(_ job: inout JobRecord, _ status: JobRecord.Status, at time: WallTime) {
        disarm(job.backupTimer)
        job.backupTimer = 0
        job.status = status
        job.finishedAt = time
        if budget.isSet, case .failed(let failure) = status {
            job.byteCount += UInt64(failure.reason.count)
        }
        set(job)
        var counts = jobCounts
        counts.running -= 1
        counts.finished += 1
        counts.finishedBytes += job.byteCount
        if counts.tickTimer == 0 { counts.tickTimer = armJobTick() }
        set(counts)
        set(RowKey(.finishedJob, nextNumber()), FinishedJob(job: job.id.number, tick: counts.tick))
        notifications.append(.changed(.job(job.id)))
        wakeWaiters(job.id)
        pruneFinishedJobs()
    }

    // MARK: - Retention

    private mutating func armJobTick() -> UInt64 {
        arm(.job(.tick), milliseconds: Limits.finishedJobMilliseconds / Int64(Limits.finishedJobTicks))
    }

    /// Removes finished jobs that exceed the count, size or age limit. Each call removes a bounded number of
    /// rows: first a job's own row, then the rows of its parts.
    mutating func pruneFinishedJobs() {
        var remaining = Limits.sweepCount
        while remaining > 0 {
            guard let oldest = first(RowKey(.finishedJob)) else { return stopJobTicks() }
            let finished: FinishedJob = Self.decode(oldest.value)
            let id = JobID(finished.job)
            if let job = job(id) {
                var counts = jobCounts
                guard
                    counts.finished > Limits.finishedJobs
                        || counts.finishedBytes > UInt64(Limits.finishedJobBytes)
                        || counts.finished > 1 && counts.finishedMemory > budget.finishedJobs
                        || finished.tick + Limits.finishedJobTicks < counts.tick
                else { return }
                remove(.job(id))
                counts.finished -= 1
                counts.finishedBytes -= job.byteCount
                set(counts)
                notifications.append(.changed(.job(id)))
                remaining -= 1
            }
            removeParts(of: id, &remaining)
            if remaining > 0 {
                remove(oldest.key)
                remaining -= 1
            }
        }
        var counts = jobCounts
        guard counts.dropTimer == 0 else { return }
        counts.dropTimer = arm(.job(.drop), milliseconds: 1)
        set(counts)
    }

    private mutating func removeParts(of id: JobID, _ remaining: inout Int) {
        for key in keys(RowKey(.jobPart, id.number), limit: remaining) {
            for claim in value(key, as: JobPart.self)?.claims ?? [] {
                disarm(claim.timer)
                untrackRequest(claim.request)
            }
            remove(key)
            remaining -= 1
        }
        for kind: RowKind in [.partPayload, .returnedPart, .soleClaim] {
            for key in keys(RowKey(kind, id.number), limit: remaining) {
                remove(key)
                remaining -= 1
            }
        }
    }

    private mutating func stopJobTicks() {
        var counts = jobCounts
        disarm(counts.tickTimer)
        (counts.tick, counts.tickTimer) = (0, 0)
        set(counts)
    }

    // MARK: - Timers

    /// Handles an expired timer, which has already been removed.
    mutating func fire(_ timer: JobTimer, at time: WallTime) {
        switch timer {
        case .claim(let number, let index, let token):
            let id = JobID(number)
            guard var job = job(id), var part = part(index, of: id),
                let claim = part.claims.firstIndex(where: { $0.token == token })
            else { return }
            endClaim(claim, on: index, &part, of: &job, .timedOut)
            failIfExhausted(&job, index, part, isTimeout: true, reason: [], at: time)
        case .backup(let number):
            guard var job = job(JobID(number)) else { return }
            job.backupTimer = 0
            job.overdueToken = job.backupMark
            startBackupTimer(&job)
            set(job)
            wakeWaiters(job.id)
        case .tick:
            var counts = jobCounts
            counts.tick += 1
            counts.tickTimer = armJobTick()
            set(counts)
            pruneFinishedJobs()
        case .drop:
            var counts = jobCounts
            counts.dropTimer = 0
            set(counts)
            pruneFinishedJobs()
        }
    }

    /// Fails the job if the part has used all its attempts and no other worker is still trying.
    mutating func failIfExhausted(
        _ job: inout JobRecord, _ number: UInt32, _ part: JobPart, isTimeout: Bool, reason: [UInt8],
        at time: WallTime
    ) {
        guard job.isRunning, part.failures >= job.maximumAttempts, part.claims.isEmpty else { return }
        let failure = JobFailure(part: number, isTimeout: isTimeout, reason: reason)
        finish(&job, .failed(failure), at: time)
    }
}
