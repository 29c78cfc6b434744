import Primitives

/// One flow's jobs of one kind. A burst waits. Under sustained overload, only as many jobs may wait as are
/// served in one interval, and the others are rejected on arrival.
struct Backlog {
    static let reviewInterval: Instant.TimeAmount = .milliseconds(250)
    /// The overload is sustained if the backlog keeps growing although it is this old.
    private static let maxDelay: Instant.TimeAmount = .milliseconds(500)
    /// Writes may also wait for this many commits, during which their window grows.
    private static let maxCommits: Int = 4
    /// The reviews with growth that this takes. Clients list and log in in long bursts after an outage.
    private static let growingReviewsUntilShedding: (ordinary: Int, other: Int) = (2, 12)
    /// So many consecutive reviews without growth or rejections end the overload.
    private static let reviewsUntilRecovery: Int = 2
    private static let minCapacity: Int = 16

    /// Oldest first. Those before `head` have been removed.
    private var jobs: [Job?] = []
    private var head: Int = 0
    /// Nil unless the overload is sustained.
    private var capacity: Int?
    private var servedCount: Int = 0
    private var hasRejected: Bool = false
    private var countAtReview: Int = 0
    private var peakCount: Int = 0
    private var growingReviews: Int = 0
    private var calmReviews: Int = 0

    var count: Int { jobs.count - head }
    var oldest: Job? { count == 0 ? nil : jobs[head] }
    var isOverloaded: Bool { capacity != nil }

    /// Decides on an arriving job.
    mutating func admits() -> Bool {
        guard let capacity, count >= capacity else { return true }
        hasRejected = true
        return false
    }

    mutating func append(_ job: Job) { jobs.append(job) }

    mutating func removeOldest() -> Job? {
        guard count > 0 else { return nil }
        servedCount += 1
        head += 1
        return jobs[head - 1].take()
    }

    mutating func evictNewest() -> Job? {
        hasRejected = true
        return count > 0 ? jobs.removeLast() : nil
    }

    /// Removes the jobs that are cancelled, expired or shed. Call it once in each interval.
    mutating func review(at now: Instant, sheds: Bool) -> [(job: Job, reason: Overload)] {
        let before: Int = count
        var removed: [(job: Job, reason: Overload)] = []
        jobs.removeAll { job in
            guard let job else { return true }
            guard job.deadline <= now || !job.call.isOpen else { return false }
            removed.append((job, .expired))
            return true
        }
        head = 0
        // Clients that wait for each response keep the length constant.
        recordTrend(
            isGrowing: hasRejected || before > countAtReview && (before > peakCount || before > count))
        // A pause, such as an election, says nothing about the capacity.
        if sheds, servedCount > 0, capacity != nil || isSustained(at: now) {
            let isNew: Bool = capacity == nil
            let limit: Int = max(Self.minCapacity, servedCount)
            capacity = limit
            while isNew, count > limit, let job = removeOldest() { removed.append((job, .sustained)) }
        }
        peakCount = count == 0 ? 0 : max(peakCount, before)
        countAtReview = count
        servedCount = 0
        hasRejected = false
        return removed
    }

    private mutating func recordTrend(isGrowing: Bool) {
        calmReviews = isGrowing ? 0 : calmReviews + 1
        if isGrowing { growingReviews += 1 }
        guard calmReviews >= Self.reviewsUntilRecovery else { return }
        growingReviews = 0
        capacity = nil
    }

    private func isSustained(at now: Instant) -> Bool {
        guard calmReviews == 0, let oldest, oldest.isSheddable else { return false }
        let writes: WriteWindow = oldest.owner.writes
        let commit: Instant.TimeAmount =
            oldest.requirement?.resource == ObjectIdentifier(writes) ? writes.lastLatency : .zero
        let age: Instant.TimeAmount = now - oldest.queuedAt
        // With short deadlines, the jobs would expire before they are that old.
        guard age >= Self.maxDelay, age >= min(commit * Self.maxCommits, oldest.deadline - now) else {
            return false
        }
        let needed: (ordinary: Int, other: Int) = Self.growingReviewsUntilShedding
        return growingReviews >= (oldest.priority == .ordinary ? needed.ordinary : needed.other)
    }
}
