import Primitives

// Timers and abandoned claims of jobs, and reads of jobs.

extension Keyspace {
    mutating func fire(_ timer: JobTimer) { coordination.fire(timer, at: lastTime) }
}

extension Coordination {
    /// Undoes a claim on a job part because the response never reached the client.
    mutating func abandonPart(_ row: RowKey, of request: RequestID) -> Bool {
        let id = JobID(row.number(endingAt: row.count - 8))
        let number = UInt32(row.lastNumber)
        guard var job = job(id), var part = part(number, of: id),
            let claimIndex = part.claims.firstIndex(where: { $0.request == request })
        else { return false }
        endClaim(claimIndex, on: number, &part, of: &job, .withdrawn)
        return true
    }
}

extension Outcome {
    /// Whether the command was rejected because the job has finished.
    public var isFinishedJob: Bool {
        if case .rejected(.coordination(.job(.finished))) = self { true } else { false }
    }
}

extension Rejection {
    static func job(_ rejection: JobRejection) -> Rejection { .coordination(.job(rejection)) }
}

// MARK: - Reads

extension Keyspace {
    /// Returns the job with this id, or nil if there is none.
    public func job(_ id: JobID) -> JobRecord? { coordination.job(id) }

    /// Calls `body` with each completed part's number and result, in part order.
    public func forEachResult(of id: JobID, _ body: (_ part: UInt32, _ result: [UInt8]) -> Void) {
        coordination.forEach(RowKey(.jobPart, id.number)) { key, value in
            let part: JobPart = Coordination.decode(value)
            if let result = part.result { body(UInt32(key.lastNumber), result.bytes) }
            return true
        }
    }

    /// Returns jobs in id order, starting after `cursor`.
    public func jobs(after cursor: JobID? = nil, limit: Int) -> [JobRecord] {
        var jobs: [JobRecord] = []
        coordination.forEach(RowKey(.job), after: cursor.map { RowKey.job($0) }) { _, value in
            guard jobs.count < limit else { return false }
            jobs.append(Coordination.decode(value))
            return true
        }
        return jobs
    }

    /// Returns whether a request to claim a part would return without waiting: a part is available, or the
    /// job is finished or does not exist.
    public func hasPart(of id: JobID, for worker: String) -> Bool {
        guard let job = coordination.job(id), job.isRunning else { return true }
        return coordination.hasPart(of: job, for: worker)
    }
}
