public import Primitives

/// Shrinks the plan (faults, clients and limits) of a failing run to a smaller plan that violates the same
/// invariant. The search is greedy and has a bounded number of attempts.
public struct Minimizer {
    /// The best reduction found so far: the parts that can be removed from the plan while the run still
    /// fails.
    public private(set) var best: Reduction
    /// The number of runs tried.
    public private(set) var attemptCount = 0

    private let plan: Plan
    private let limit: Int
    private let invariant: String
    /// Runs the plan with the given parts removed. Returns the violated invariant and the time of the
    /// violation, or nil if the run passes.
    private let attempt: (Reduction) -> (invariant: String, at: Instant)?

    /// Creates a minimizer for a plan that violates `invariant`.
    ///
    /// - Parameters:
    ///   - limit: the maximum number of runs.
    ///   - attempt: runs the plan with a reduction; returns the violated invariant and the time, or nil.
    public init(
        plan: Plan, invariant: String, limit: Int,
        attempt: @escaping (Reduction) -> (invariant: String, at: Instant)?
    ) {
        self.plan = plan
        self.limit = limit
        self.invariant = invariant
        self.attempt = attempt
        best = plan.reduction
    }

    /// Shrinks the plan until nothing more can be removed without losing the failure, or the limit on
    /// attempts is reached.
    public mutating func run(failedAt: Instant) {
        shorten(to: failedAt)
        var before: Reduction?
        while before != best, attemptCount < limit {
            before = best
            removeFaults()
            removeClients()
            resetKnobs()
        }
    }

    /// Returns whether the plan still violates the same invariant with this reduction, and if so keeps it as
    /// the best.
    private mutating func tryReduction(_ reduction: Reduction) -> Bool {
        guard reduction != best, attemptCount < limit else { return false }
        attemptCount += 1
        guard let found = attempt(reduction), found.invariant == invariant else { return false }
        best = reduction
        return true
    }

    /// Shortens the fault injection phase so that it ends just after the failure, if the failure occurred
    /// during that phase.
    private mutating func shorten(to failedAt: Instant) {
        guard failedAt.nanoseconds < plan.safety.nanoseconds else { return }
        var reduction = best
        // Run until just after the time of the failure.
        reduction.safety = .milliseconds(Int(failedAt.nanoseconds / 1_000_000) + 1)
        _ = tryReduction(reduction)
    }

    /// Removes faults: large groups first, then smaller ones, then single faults.
    private mutating func removeFaults() {
        var remaining = plan.faults.map(\.number).filter { !best.faults.contains($0) }
        var size = max(1, remaining.count)
        while size > 0, attemptCount < limit {
            var index = 0
            while index < remaining.count, attemptCount < limit {
                var reduction = best
                let group = remaining[index..<min(index + size, remaining.count)]
                reduction.faults = (best.faults + group).sorted()
                if tryReduction(reduction) { remaining.removeSubrange(group.indices) } else { index += size }
            }
            size /= 2
        }
    }

    private mutating func removeClients() {
        for client in plan.clients.map(\.number) where !best.clients.contains(client) {
            var reduction = best
            reduction.clients = (best.clients + [client]).sorted()
            _ = tryReduction(reduction)
        }
    }

    private mutating func resetKnobs() {
        for group in Knobs.Group.allCases where !best.knobs.contains(group) {
            guard plan.knobs.overrides.contains(where: { $0.group == group }) else { continue }
            var reduction = best
            reduction.knobs.append(group)
            _ = tryReduction(reduction)
        }
        guard !best.plainNetwork else { return }
        var reduction = best
        reduction.plainNetwork = true
        _ = tryReduction(reduction)
    }
}
