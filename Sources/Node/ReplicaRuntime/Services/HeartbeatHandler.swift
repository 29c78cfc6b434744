package import API
import Consensus
package import Primitives
import Replication
package import Store

package enum HeartbeatResult {
    /// The status is unchanged, and the leader has restarted the TTL.
    case confirmed(Outcome)
    /// The caller must propose the action, which changes the status or will be rejected.
    case needsWrite
    case failed(ProblemCode)
}

/// Serves the heartbeats of TTL checks that change nothing, without a log entry.
///
/// A batch goes to the leader together with a read index request, whose response shows that the leader is
/// reachable and that this node's copy of the checks is current.
package final class HeartbeatHandler: EnvironmentAccess {
    /// The minimum time between batches. A round trip for each heartbeat would cost more than the request.
    private static let batchInterval = Instant.TimeAmount.milliseconds(20)

    private struct Heartbeat {
        let action: UpdateCheck
        let caller: ResolvedPrincipal?
        let version: UInt64
        let deadline: Instant
        let completion: (HeartbeatResult) -> Void
    }

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let permissions: PermissionChecker
    private var batch: [Heartbeat] = []
    /// The versions to send again with the next batch.
    private var repeats: [UInt64] = []
    private var nextBatch = Instant.zero
    private var pendingCount = 0

    init(core: ReplicaCore, permissions: PermissionChecker) {
        (environment, self.core, self.permissions) = (core.environment, core, permissions)
    }

    var deadline: Instant { isIdle ? .never : nextBatch }

    var isIdle: Bool { batch.isEmpty && repeats.isEmpty }

    package func confirm(
        _ action: UpdateCheck, by caller: ResolvedPrincipal?, deadline: Instant,
        then completion: @escaping (HeartbeatResult) -> Void
    ) {
        guard let version = repetition(of: action, by: caller)?.version else {
            return completion(.needsWrite)
        }
        guard pendingCount < Waiters.limit else { return completion(.failed(.overloaded)) }
        pendingCount += 1
        batch.append(
            Heartbeat(
                action: action, caller: caller, version: version, deadline: deadline, completion: completion))
    }

    private func repetition(
        of action: UpdateCheck, by caller: ResolvedPrincipal?
    ) -> (version: UInt64, result: InstanceChange)? {
        let keyspace = core.keyspace
        if keyspace.access.isEnabled {
            guard let authorizer = caller.map({ permissions.authorizer($0.principal) }),
                authorizer.rejection(of: action.requiredPermissions(in: keyspace, by: authorizer) ?? [])
                    == nil
            else { return nil }
        }
        return action.repetition(in: keyspace)
    }

    func sendBatch() {
        guard !isIdle, nextBatch <= now else { return }
        let heartbeats = batch
        let term: Term? = core.raft.leader == nil ? nil : core.raft.term
        core.node.sendCheckHeartbeats(repeats + heartbeats.map(\.version), at: now, wall: logTime)
        (batch, repeats, nextBatch) = ([], [], now + Self.batchInterval)
        // Each has its own deadline, but the reads of one turn share a round.
        for heartbeat in heartbeats {
            let token = core.pending.insert(
                .continuation { [weak self, now] in
                    self?.finish(heartbeat, sentAt: now, in: term, failure: $0)
                })
            core.requestReadIndex(token: token, deadline: heartbeat.deadline)
        }
    }

    private func finish(_ heartbeat: Heartbeat, sentAt: Instant, in term: Term?, failure: ProblemCode?) {
        pendingCount -= 1
        if let failure { return heartbeat.completion(.failed(failure)) }
        guard let current = repetition(of: heartbeat.action, by: heartbeat.caller) else {
            return heartbeat.completion(.needsWrite)
        }
        // A slow read may have been retried, because the request that carried the batch was lost. Another
        // leader may have served it.
        if current.version != heartbeat.version || now - sentAt >= core.node.replica.limits.backOff
            || term != core.raft.term
        {
            repeats.append(current.version)
        }
        heartbeat.completion(.confirmed(.done(current.result)))
    }
}
