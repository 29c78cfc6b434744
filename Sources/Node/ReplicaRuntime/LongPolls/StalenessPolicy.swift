package import API
import Consensus
import NodeServices
import NodeSettings
package import Primitives
import Replication
import Store

/// Decides when this node is too far behind to keep clients waiting for changes.
package final class StalenessPolicy: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let clock: LoopClock
    private var limits: StalenessLimits

    init(environment: NodeEnvironment, core: ReplicaCore, clock: LoopClock) {
        self.environment = environment
        self.core = core
        self.clock = clock
        limits = StalenessLimits(electionTimeout: environment.configuration.electionTimeout)
    }

    var minTimeout: Instant.TimeAmount { limits.minimum }
    var nextCheck: Instant { limits.deadline(currentAsOf: permanentOutage == nil ? currentAsOf : .zero) }

    func recordCheck() { limits.didCheck(at: now) }
    func set(maxLag: Instant.TimeAmount?, on handle: RequestHandle) { limits.set(maxLag: maxLag, on: handle) }
    func maxLag(on handle: RequestHandle) -> Instant.TimeAmount? { limits.maxLag(on: handle) }

    /// Why a waiting client is sent to another node.
    package typealias Outage = (code: ProblemCode, detail: String)

    /// Why the node cannot serve replicated state regardless of its lag (it is out of service or was
    /// removed); nil if it can.
    package var permanentOutage: Outage? {
        if let outOfService = core.outOfService {
            return (.outOfService, outOfService.message(node: configuration.name))
        }
        // What the own store has now is not the state that its clients waited on.
        if environment.hasShardLeft, core.shard == nil, core.groupStore.shards.ownPhase == .gone {
            return (Problem.shardMoved.code, Problem.shardMoved.detail)
        }
        return core.isRemoved
            ? (.noLeader, policy.removalDetail) : nil
    }

    /// When this node's state was last known to be up to date. For a ready leader that is now, because a
    /// leader steps down when it loses its quorum.
    package var currentAsOf: Instant {
        // `inout`, because reading the property would copy the node.
        func read(_ node: inout RaftNode) -> Instant? {
            node.replica.isReady ? now : node.replica.currentAsOf
        }
        return read(&core.node) ?? environment.startedAt
    }

    /// The timestamp for watch bookmarks: the last time at which this node was known to be up to date.
    package var bookmarkTime: WallTime {
        WallTime(milliseconds: wall.milliseconds - max(0, (now - currentAsOf).milliseconds))
    }

    /// Returns why a client with this `max_lag` cannot keep waiting here, or nil if it can.
    package func outage(maxLag: Instant.TimeAmount?) -> Outage? {
        if let permanentOutage = permanentOutage { return permanentOutage }
        let lag = now - currentAsOf
        // A paused node could not hear from a leader, and usually catches up right after it resumes.
        let waited: Instant.TimeAmount = lag - clock.pausedTime(since: currentAsOf)
        guard limits.isExceeded(by: waited, maxLag: maxLag) else { return nil }
        return (
            waited < limits.maximum ? .tooStale : .noQuorum,
            "no leader has confirmed this node's state for \(lag.milliseconds) ms: ask another node"
        )
    }
}

extension ReadConsistency {
    /// The `max_lag` of a stale read.
    var maxLag: Instant.TimeAmount? {
        if case .stale(let maxLag, _) = level { maxLag } else { nil }
    }
}
