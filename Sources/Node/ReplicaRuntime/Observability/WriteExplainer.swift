import API
import Consensus
import NodeSettings
import Platform
import Primitives
import Replication

/// Builds the response context of writes, and times the stages of those that ask for `?explain`.
final class WriteExplainer: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    /// The timings of the writes in flight that asked for an explanation.
    private var writeTimes = WriteTimings()
    /// When the final phase of the last event loop iteration started. Updated only while writes are being
    /// timed.
    private var turnEnd = Instant.zero

    init(environment: NodeEnvironment, core: ReplicaCore) {
        self.environment = environment
        self.core = core
    }

    func recordCommit() { if !writeTimes.isEmpty { writeTimes.recordCommit(core.commitIndex, at: turnEnd) } }

    func begin(_ id: RequestID) { writeTimes.begin(id, at: now) }

    func recordTurnEnd() { if !writeTimes.isEmpty { turnEnd = Clock.now() } }

    func recordPersist(_ persist: Persist, isLeader: Bool) {
        if !writeTimes.isEmpty { writeTimes.recordPersist(persist, isLeader: isLeader, at: Clock.now()) }
    }

    func recordForward(_ forward: Forward) {
        if !writeTimes.isEmpty { writeTimes.recordForward(forward, at: Clock.now()) }
    }

    func recordDurable(_ sequence: UInt64) {
        if !writeTimes.isEmpty { writeTimes.recordDurable(sequence, at: now) }
    }

    /// The stages that a write passed before it failed.
    func explanation(ofFailed id: RequestID) -> ResponseContext.Explanation? {
        writeTimes.finish(id).map { .init(stages: $0.stages(committed: nil, answered: Clock.now())) }
    }

    /// Returns the node state for the response to a write.
    func writeContext(_ plan: WritePlan, _ id: RequestID) -> ResponseContext {
        var context = core.responseContext()
        context.requestID = id
        if plan.showsTimers { context.timeLeft = core.timeLeft() }
        if plan.traits.flags.contains(.explain) { context.explanation = explanation(of: id) }
        if !core.isLeader { context.servedBy = core.leaderHint?.name }
        return context
    }

    /// For `?explain`: the write's latency breakdown and, on the leader, the nodes that have persisted it.
    func explanation(of id: RequestID) -> ResponseContext.Explanation {
        guard let times = writeTimes.finish(id) else { return .init() }
        var holders: [String] = []
        if core.isLeader, let index = times.index {
            if core.raft.durableIndex >= index { holders.append(configuration.name) }
            for peer in core.raft.peers where peer.match >= index {
                if let name = memberList.member(peer.id)?.name { holders.append(name) }
            }
        }
        let stages = times.stages(committed: turnEnd, answered: Clock.now())
        return .init(stages: stages, acknowledgedBy: holders)
    }
}
