import Primitives

/// The jobs that wait for one resource, which is shared by cost: between namespaces, then between their
/// flows, and then between a flow's priorities.
final class FairQueue {
    static let defaultMaxWait: Instant.TimeAmount = .seconds(30)
    /// Eviction frees this part of the limit, so that the next arrival need not search again.
    private static let evictionDivisor: Int = 32

    /// The jobs that must be rejected.
    var removed: [(job: Job, reason: Overload)] = []
    let memory: QueueMemory
    private(set) var count: Int = 0
    private let root: Share = Share()
    private let maxWait: Instant.TimeAmount
    private let sheds: Bool
    private var blocked: [Share] = []
    /// The leaves with vital jobs. They get every second run while their flows have an allowance.
    private var expedited: [Share] = []
    private var isExpeditedNext: Bool = true
    /// Consecutive jobs usually belong to the same flow.
    private var latest: (flow: Flow, share: Share)?

    /// Unless the queue `sheds`, only age and memory limit it.
    init(memory: QueueMemory, maxWait: Instant.TimeAmount = defaultMaxWait, sheds: Bool = true) {
        self.maxWait = maxWait
        self.memory = memory
        self.sheds = sheds
        memory.addQueue()
    }

    private var maxBytes: Int { memory.limit(ownBytes: root.bytes) }

    /// The oldest job of the flow that has the most waiting.
    var heaviestJob: Job? { root.largestLeaf.backlog.oldest }

    /// Whether a job could run, as of the last ``unblock()``.
    var hasRunnableJob: Bool { count > 0 && root.firstLeaf(where: canRun) != nil }

    func leaf(of flow: Flow, _ priority: Priority, resource: ObjectIdentifier? = nil) -> Share {
        let share: Share
        if let latest, latest.flow === flow {
            share = latest.share
        } else {
            share = root.child(.namespace(flow.namespace)).child(.flow(ObjectIdentifier(flow)))
            latest = (flow, share)
        }
        return share.child(.kind(priority, resource: resource))
    }

    func append(_ job: Job) {
        let leaf: Share = leaf(of: job.flow, job.priority, resource: job.requirement?.resource)
        guard leaf.backlog.admits() else { return removed.append((job, .sustained)) }
        job.deadline = min(job.deadline, job.queuedAt + maxWait)
        leaf.backlog.append(job)
        account(for: job, in: leaf, sign: 1)
        if !leaf.isBlocked { leaf.activate() }
        if job.priority.isVital, !leaf.isExpedited {
            leaf.isExpedited = true
            expedited.append(leaf)
        }
        if root.bytes > maxBytes { evict() }
    }

    /// Removes the job whose turn it is. The caller charges its cost to the leaf.
    func next(at now: Instant) -> (job: Job, leaf: Share)? {
        guard count > 0 else { return nil }
        let vital: Share? = isExpeditedNext ? nextExpedited(at: now) : nil
        isExpeditedNext = vital == nil
        guard let leaf = vital ?? root.firstLeaf(where: canRun), let job = leaf.backlog.removeOldest() else {
            return nil
        }
        account(for: job, in: leaf, sign: -1)
        return (job, leaf)
    }

    /// Resumes the leaves whose requirements are now met.
    func unblock() {
        guard !blocked.isEmpty else { return }
        blocked.removeAll { leaf in
            leaf.isBlocked = leaf.backlog.oldest?.isReady == false
            if !leaf.isBlocked, leaf.backlog.count > 0 { leaf.activate() }
            return !leaf.isBlocked
        }
    }

    func review(at now: Instant) {
        for leaf in root.leaves {
            for entry in leaf.backlog.review(at: now, sheds: sheds) {
                account(for: entry.job, in: leaf, sign: -1)
                removed.append(entry)
            }
        }
        latest = nil
        root.prune()
    }

    private func canRun(_ leaf: Share) -> Bool {
        guard let job = leaf.backlog.oldest else { return false }
        if job.isReady { return true }
        leaf.isBlocked = true
        blocked.append(leaf)
        return false
    }

    private func nextExpedited(at now: Instant) -> Share? {
        while !expedited.isEmpty {
            let leaf: Share = expedited.removeFirst()
            if let job = leaf.backlog.oldest, job.flow.hasVitalAllowance(at: now), job.isReady {
                expedited.append(leaf)
                return leaf
            }
            leaf.isExpedited = false
        }
        return nil
    }

    private func evict() {
        // A single request of any permitted size must be able to wait.
        var isFull: Bool { count > 1 && root.bytes > maxBytes - maxBytes / Self.evictionDivisor }
        while isFull {
            let leaf: Share = root.largestLeaf
            let kept: Int = leaf.bytes / 2
            while isFull, leaf.bytes > kept, let job = leaf.backlog.evictNewest() {
                account(for: job, in: leaf, sign: -1)
                removed.append((job, .memory))
            }
        }
    }

    private func account(for job: Job, in leaf: Share, sign: Int) {
        count += sign
        job.flow.waiting += sign
        leaf.addBytes(sign * job.bytes)
        memory.add(sign * job.bytes)
    }
}
