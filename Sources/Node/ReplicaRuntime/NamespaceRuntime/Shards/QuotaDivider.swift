import Primitives
import Store

/// On a shard's leader, tells the shard how many others share its quotas, so that it can't take one whole.
struct QuotaDivider {
    private static let retryInterval: Instant.TimeAmount = .seconds(1)

    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private var nextAttempt: Instant = .zero

    init(core: ReplicaCore, submitter: CommandSubmitter) {
        self.core = core
        self.submitter = submitter
    }

    func deadline(for sharding: Sharding) -> Instant { isNeeded(for: sharding) ? nextAttempt : .never }

    mutating func advance(for sharding: Sharding) {
        guard nextAttempt <= core.now, isNeeded(for: sharding) else { return }
        nextAttempt = core.now + Self.retryInterval
        var action: SetQuotaShares = SetQuotaShares { $0.shares = QuotaShares(sharding) }
        action.shares.version = core.keyspace.quotaShares?.version ?? 0
        submitter.submitInternal(.act(AnyAction(action)))
    }

    /// An own store learns the count with its first quota. A carried shard may get no turn then, so it learns
    /// the count beforehand.
    private func isNeeded(for sharding: Sharding) -> Bool {
        guard sharding.count > 1, core.isLeader else { return false }
        let lacksCount: Bool =
            core.shard == nil
            ? core.keyspace.hasUndividedQuotas
            : core.keyspace.quotaShares?.sharding.count ?? 1 < sharding.count
        return lacksCount && core.acceptsWrites
    }
}
