// The actions on jobs and their parts.

package import Primitives

enum JobActions {
    static let all: [any Action.Type] = [
        BeginJob.self, ClaimPart.self, HeartbeatPart.self, CompletePart.self, FailPart.self, ReleasePart.self,
        CancelJob.self,
    ]
}

/// An action on a job or one of its parts.
package protocol JobAction: AuthorizedAction where Output == JobOutcome {}

extension JobOutcome: ActionResult {
    package static let code = ActionCode(13)
    package var outcome: CoordinationOutcome { .job(self) }
    package var isNew: Bool { if case .started = self { true } else { false } }
    package var isEmpty: Bool { self == .claimed(nil) }
}

/// Starts a job.
package struct BeginJob: JobAction {
    package static let code = ActionCode(13, 1), consumesSpace = true
    package var job = NewJob(.list([]))
    package init() {}
    package init(_ job: NewJob) { self.job = job }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&job) }

    package var permission: RequiredPermission { RequiredPermission(.write, .jobs) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> JobOutcome {
        guard state.hasCapacity else { throw .coordination(.full) }
        guard state.coordination.jobCounts.running < Limits.runningJobs else {
            throw .job(.tooMany(Limits.runningJobs))
        }
        let time = state.lastTime
        let record = state.coordination.begin(job, at: time)
        return .started(record.id, parts: record.count)
    }
}

/// Claims a part of a job for a worker.
package struct ClaimPart: JobAction {
    package static let code = ActionCode(13, 2)
    package var id = JobID(0), worker = ""
    package init() {}
    package init(_ id: JobID, worker: String) { (self.id, self.worker) = (id, worker) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f("worker", &worker, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .jobs) }
    package func usesReserve(in _: Keyspace) -> Bool { true }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> JobOutcome {
        guard var job = state.job(id) else { throw .job(.notFound(id)) }
        guard job.isRunning else { throw .job(.finished(id, job.status.name)) }
        guard state.hasCapacity else { throw .coordination(.full) }
        let time = state.lastTime
        return .claimed(state.coordination.claimPart(of: &job, for: worker, id: request, at: time))
    }
}

/// Cancels a job that has not completed or failed.
package struct CancelJob: JobAction {
    package static let code = ActionCode(13, 7)
    package var id = JobID(0)
    package init() {}
    package init(_ id: JobID) { self.id = id }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&id) }

    package var permission: RequiredPermission { RequiredPermission(.write, .jobs) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> JobOutcome {
        guard var job = state.job(id) else { throw .job(.notFound(id)) }
        let time = state.lastTime
        switch job.status {
        case .running: state.coordination.finish(&job, .cancelled, at: time)
        case .cancelled: break
        case .completed, .failed: throw .job(.finished(id, job.status.name))
        }
        return .cancelled(id)
    }
}

// MARK: - Actions of a claim's holder

/// An action on a job part that only a worker with a current claim on the part may perform.
package protocol ClaimedPartAction: JobAction {
    var id: JobID { get set }
    /// The number of the part.
    var number: UInt32 { get set }
    /// The claim's fencing token.
    var token: UInt64 { get set }
}

extension ClaimedPartAction {
    package var permission: RequiredPermission { RequiredPermission(.acquire, .jobs) }

    fileprivate mutating func claimFields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f("part", &number)
        try f("token", &token)
    }

    /// Returns the job, the part, and the index of this claim among the part's claims.
    fileprivate func claim(in state: Keyspace) throws(Rejection) -> (JobRecord, JobPart, Int) {
        guard let job = state.job(id) else { throw .job(.notFound(id)) }
        guard number < job.count else { throw .job(.partNotFound(id, part: number, of: job.count)) }
        let part = state.coordination.part(number, of: id) ?? JobPart()
        guard part.result == nil else { throw .job(.partDone(id, part: number)) }
        guard job.isRunning else { throw .job(.finished(id, job.status.name)) }
        guard let index = part.claims.firstIndex(where: { $0.token == token }) else {
            throw .job(.notHolder(id, part: number, token: token))
        }
        return (job, part, index)
    }
}

/// Restarts the timeout of a claim.
package struct HeartbeatPart: ClaimedPartAction {
    package static let code = ActionCode(13, 3)
    package var id = JobID(0), number: UInt32 = 0, token: UInt64 = 0
    package init() {}
    package init(_ id: JobID, part: UInt32, token: UInt64) {
        (self.id, number, self.token) = (id, part, token)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try claimFields(&f) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> JobOutcome {
        var (job, part, index) = try claim(in: state)
        let time = state.lastTime
        let deadline = state.coordination.extendClaim(index, on: number, &part, of: job, at: time)
        return .extended(id, part: number, deadline: deadline)
    }
}

/// Completes a part with a result.
package struct CompletePart: ClaimedPartAction {
    package static let code = ActionCode(13, 4)
    package var id = JobID(0), number: UInt32 = 0, token: UInt64 = 0
    package var kind = ResultKind.other, result: [UInt8] = []
    package init() {}
    package init(_ id: JobID, part: UInt32, token: UInt64, _ kind: ResultKind, _ result: [UInt8]) {
        (self.id, number, self.token, self.kind, self.result) = (id, part, token, kind, result)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try claimFields(&f)
        try f.hidden(&kind)
        try f("result", &result, .bytes(0...Limits.partResultBytes))
    }

    package func usesReserve(in _: Keyspace) -> Bool { true }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> JobOutcome {
        // If this claim already completed the part, the request is a retry after a lost response. Keep the
        // stored result.
        if state.coordination.part(number, of: id)?.result?.token == token, state.job(id) != nil {
            return .done(id, part: number)
        }
        if isPlanted(.lateResultReplaces) {
            if var part = state.coordination.part(number, of: id), part.result != nil {
                part.result = JobPart.Result(token: token, bytes: result)
                state.coordination.set(.part(number, of: id), part)
                return .done(id, part: number)
            }
        }
        var (job, part, index) = try claim(in: state)
        guard job.combination.accepts(kind, after: job.firstKind) else {
            throw .job(.incompatibleResult(id, part: number, job.combination, kind))
        }
        guard job.byteCount + UInt64(result.count) <= UInt64(Limits.jobBytes) else {
            throw .job(.tooLarge(id, Limits.jobBytes))
        }
        let time = state.lastTime
        state.coordination.complete(index, on: number, &part, of: &job, kind, result, at: time)
        return .done(id, part: number)
    }
}

/// Reports that an attempt at a job part failed. If the part fails permanently, the whole job fails.
package struct FailPart: ClaimedPartAction {
    package static let code = ActionCode(13, 5)
    package var id = JobID(0), number: UInt32 = 0, token: UInt64 = 0, reason: [UInt8] = [], isFinal = false
    package init() {}
    package init(_ id: JobID, part: UInt32, token: UInt64, reason: [UInt8], isFinal: Bool) {
        (self.id, number, self.token, self.reason, self.isFinal) = (id, part, token, reason, isFinal)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try claimFields(&f)
        try f("reason", &reason, .bytes(0...Limits.taskReportBytes))
        try f("final", &isFinal)
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> JobOutcome {
        var (job, part, index) = try claim(in: state)
        let time = state.lastTime
        state.coordination.endClaim(index, on: number, &part, of: &job, .failed)
        if isFinal {
            let failure = JobFailure(part: number, isTimeout: false, reason: reason)
            state.coordination.finish(&job, .failed(failure), at: time)
        } else {
            state.coordination.failIfExhausted(&job, number, part, isTimeout: false, reason: reason, at: time)
        }
        let left = job.maximumAttempts - min(part.failures, job.maximumAttempts)
        // Zero attempts left tells the worker that the job failed. The job can still be running because a
        // second worker has the part, so report at least one attempt in that case.
        return .failed(id, part: number, attemptsLeft: job.isRunning ? max(left, 1) : 0)
    }
}

/// Gives up a claim without counting a failure.
package struct ReleasePart: ClaimedPartAction {
    package static let code = ActionCode(13, 6)
    package var id = JobID(0), number: UInt32 = 0, token: UInt64 = 0
    package init() {}
    package init(_ id: JobID, part: UInt32, token: UInt64) {
        (self.id, number, self.token) = (id, part, token)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try claimFields(&f) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> JobOutcome {
        var (job, part, index) = try claim(in: state)
        state.coordination.endClaim(index, on: number, &part, of: &job, .released)
        return .released(id, part: number)
    }
}
