import Primitives

/// The shed calls whose rejection waits, so that no further request is read from their connections.
///
/// Reading and rejecting a request costs half as much as serving it. Pausing a connection after the rejection
/// would save that too, but would delay its next request, which may be a renewal.
struct DelayedRejections {
    /// As long as the rejection asks the client to wait.
    private static let delay: Instant.TimeAmount = .seconds(1)
    /// The rejection must arrive in time, although only a review releases it.
    private static let deadlineMargin: Instant.TimeAmount = Backlog.reviewInterval * 2
    /// About 4,000 small calls.
    private static let maxBytes: Int = 8 << 20
    private static let queueMemoryDivisor: Int = 4

    private var jobs: [Job] = []
    private var freeBytes: Int

    init(queueBytes: Int) { freeBytes = min(Self.maxBytes, queueBytes / Self.queueMemoryDivisor) }

    var hasRoom: Bool { freeBytes > 0 }

    /// Returns false if the job must be rejected now.
    mutating func add(_ job: Job, at now: Instant) -> Bool {
        guard job.delaysRejection, hasRoom, now + Self.deadlineMargin < job.deadline else { return false }
        job.delaysRejection = false
        job.deadline = min(now + Self.delay, job.deadline.earlier(by: Self.deadlineMargin))
        freeBytes -= job.bytes
        jobs.append(job)
        return true
    }

    /// Hands the jobs that are due or cancelled back to their queue, for rejection.
    mutating func release(to queue: FairQueue, at now: Instant) {
        for job in exchange(&jobs, with: []) {
            if now < job.deadline, job.call.isOpen {
                jobs.append(job)
            } else {
                freeBytes += job.bytes
                queue.removed.append((job, .sustained))
            }
        }
    }
}
