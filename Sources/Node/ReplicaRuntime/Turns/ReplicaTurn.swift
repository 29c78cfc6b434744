import NodeServices
package import Primitives
import Replication

/// What one replica does in a turn of its event loop, in order.
///
/// Its owner calls ``begin()``, dispatches the requests, and then calls the other steps from top to bottom.
/// Each call returns quickly when nothing is due.
package final class ReplicaTurn {
    private let services: RequestServices
    private let network: NetworkComponents
    private let replica: HostedReplica
    private let operations: OperationsComponents
    private let cluster: ClusterComponents
    private let drain: DrainCoordinator
    private let effects: EffectRouter
    private let reauthorizer: Reauthorizer

    init(
        services: RequestServices, network: NetworkComponents, replica: HostedReplica,
        operations: OperationsComponents, cluster: ClusterComponents, drain: DrainCoordinator,
        effects: EffectRouter
    ) {
        self.services = services
        self.network = network
        self.replica = replica
        self.operations = operations
        self.cluster = cluster
        self.drain = drain
        self.effects = effects
        reauthorizer = Reauthorizer(services: services, replica: replica)
        services.responder.onClosed = { [unowned self] in requestClosed($0) }
    }

    /// Runs the checks that must precede the turn's requests.
    package func begin() {
        operations.resources.checkIfDue()
        operations.restoredLocks?.propose()
        operations.backups.recordClockSteps()
        cluster.peerConnections.forgetSilentPeers()
        operations.sampler.sampleIfDue()
    }

    /// Runs the timers, which may pass further input to the replica.
    package func runTimers() {
        replica.holds.renewDue()
        network.injector?.runTimers()
        replica.voteCheck.advance()
        operations.consistency.expireRequests()
        network.formatLevels.advance()
        network.linkProber.probeFailedLinks()
        operations.backups.advance()
        services.clocks.checkMarks()
        replica.heartbeats.sendBatch()
        replica.health.advance()
        replica.inboxes.renewer.renewWaiting()
    }

    /// Turns the input into disk writes, peer messages and responses.
    ///
    /// `onNewState` is called when the state may have changed, before any response is built from it.
    package func replicate(onNewState: () -> Void = {}) {
        applyAndPerform(onNewState)
        if services.core.node.replica.hasDeferredApply { applyAndPerform(onNewState) }
        operations.backups.sampleLag()
        operations.serviceState.followState()
        services.explainer.recordCommit()
        replica.deferred.checkIfDue()
        drain.advance()
        replica.messages.wakeSenders()
    }

    private func applyAndPerform(_ onNewState: () -> Void) {
        replica.replicate()
        cluster.membership.followChanges()
        reauthorizer.reauthorizeIfDue()
        onNewState()
        effects.performEffects()
    }

    /// Sends what is due to long polls, watches and streams.
    package func deliver() {
        // No data may reach a client that has lost its permission.
        reauthorizer.finishPassIfDue()
        replica.reads.resumeHistoricalReads()
        replica.longPolls.resumeDue()
        replica.writes.sendDeferredResponses()
        services.buffers.sendNextParts()
        operations.downloads.readNextPieces()
        replica.watches.sendDue()
        replica.streamer.sendDue()
        replica.reaper.endStaleClientsIfDue()
        // Only after the effects do the waiters agree with the state.
        replica.waiterRenewer.renewDue()
    }

    /// When the replica needs a turn even without input.
    package var deadline: Instant {
        var due: Instant = min(services.core.deadline, replica.holds.deadline)
        due = min(due, network.injector?.deadline ?? .never, replica.voteCheck.deadline)
        due = min(due, operations.consistency.deadline, network.formatLevels.deadline)
        due = min(due, operations.backups.deadline, services.clocks.deadline)
        due = min(due, replica.heartbeats.deadline, replica.health.deadline)
        due = min(due, replica.inboxes.renewer.deadline, reauthorizer.deadline)
        due = min(due, operations.serviceState.deadline, replica.deferred.deadline)
        due = min(due, drain.deadline, replica.longPolls.deadline)
        due = min(due, replica.writes.deadline, services.buffers.deadline)
        due = min(due, operations.downloads.deadline, replica.watches.deadline)
        due = min(due, replica.streamer.deadline, replica.reaper.deadline)
        return min(due, replica.waiterRenewer.deadline)
    }

    /// Drops the state of a request that was aborted or whose client is gone. A response does not call this.
    private func requestClosed(_ handle: RequestHandle) {
        services.auditor.recordDisconnect(of: handle)
        replica.holds.requestClosed(handle)
        services.clocks.requestClosed(handle)
        replica.longPolls.requestClosed(handle)
        services.buffers.requestClosed(handle)
        operations.downloads.remove(handle)
        replica.watches.remove(handle)
        replica.streamer.requestClosed(handle)
        // The release of a disconnected client's lease, above, still needs its trace and permissions.
        services.tracer.requestClosed(handle)
        services.permissions.requestClosed(handle)
        cluster.peerConnections.requestClosed(handle)
        services.delegates.requests?.requestClosed(handle)
    }
}
