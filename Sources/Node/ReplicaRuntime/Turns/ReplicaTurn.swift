import NodeServices
package import Primitives
import Replication

/// What one replica does in a turn of its event loop, in order.
///
/// Its owner calls ``begin()``, dispatches the requests, and then calls the other steps from top to bottom.
/// Each call returns quickly when nothing is due.
package final class ReplicaTurn {
    private let base: BaseComponents
    private let network: NetworkComponents
    private let handlers: RequestHandlers
    private let operations: OperationsComponents
    private let cluster: ClusterComponents
    private let drain: DrainCoordinator
    private let effects: EffectRouter
    private let reauthorizer: Reauthorizer

    init(
        base: BaseComponents, network: NetworkComponents, handlers: RequestHandlers,
        operations: OperationsComponents, cluster: ClusterComponents, drain: DrainCoordinator,
        effects: EffectRouter
    ) {
        self.base = base
        self.network = network
        self.handlers = handlers
        self.operations = operations
        self.cluster = cluster
        self.drain = drain
        self.effects = effects
        reauthorizer = Reauthorizer(
            core: base.core, responder: base.responder, submitter: base.submitter,
            rules: Reauthorizer.Rules(
                permissions: base.permissions, admission: base.admission, rateLimits: base.rateLimits,
                auditor: base.auditor),
            openRequests: Reauthorizer.OpenRequests(
                streams: base.streams, longPolls: handlers.longPolls, watches: handlers.watches,
                holds: handlers.holds))
        base.responder.onClosed = { [unowned self] in requestClosed($0) }
    }

    /// Runs the checks that must precede the turn's requests.
    package func begin() {
        operations.resources.checkIfDue()
        operations.backups.beginTurn()
        cluster.peerConnections.forgetSilentPeers()
        operations.sampler.sampleIfDue()
    }

    /// Runs the timers, which may pass further input to the replica.
    package func runTimers() {
        handlers.holds.renewDue()
        network.injector?.runTimers()
        handlers.voteCheck.advance()
        operations.consistency.expireRequests()
        network.formatLevels.advance()
        network.linkProber.probeFailedLinks()
        operations.backups.advance()
        base.clocks.checkMarks()
        handlers.heartbeats.sendBatch()
        handlers.serviceChecks.advance()
        handlers.inboxes.renewer.renewWaiting()
    }

    /// Turns the input into disk writes, peer messages and responses.
    ///
    /// `onNewState` is called when the state may have changed, before any response is built from it.
    package func replicate(onNewState: () -> Void = {}) {
        applyAndPerform(onNewState)
        if base.core.node.replica.hasDeferredApply { applyAndPerform(onNewState) }
        operations.backups.sampleLag()
        operations.serviceState.followState()
        base.explainer.recordCommit()
        handlers.deferred.checkIfDue()
        drain.advance()
        handlers.messages.wakeSenders()
    }

    private func applyAndPerform(_ onNewState: () -> Void) {
        handlers.replicate()
        cluster.membership.followChanges()
        reauthorizer.reauthorizeIfDue()
        onNewState()
        effects.performEffects()
    }

    /// Sends what is due to long polls, watches and streams.
    package func deliver() {
        // No data may reach a client that has lost its permission.
        reauthorizer.finishPassIfDue()
        handlers.reads.resumeHistoricalReads()
        handlers.longPolls.resumeDue()
        handlers.writes.sendDeferredResponses()
        base.buffers.sendNextParts()
        operations.downloads.readNextPieces()
        handlers.watches.sendDue()
        handlers.streamer.sendDue()
        handlers.reaper.endStaleClientsIfDue()
        // Only after the effects do the waiters agree with the state.
        handlers.waiterRenewer.renewDue()
    }

    /// When the replica needs a turn even without input.
    package var deadline: Instant {
        var due: Instant = min(base.core.deadline, handlers.holds.deadline)
        due = min(due, network.injector?.deadline ?? .never, handlers.voteCheck.deadline)
        due = min(due, operations.consistency.deadline, network.formatLevels.deadline)
        due = min(due, operations.backups.deadline, base.clocks.deadline)
        due = min(due, handlers.heartbeats.deadline, handlers.serviceChecks.deadline)
        due = min(due, handlers.inboxes.renewer.deadline, reauthorizer.deadline)
        due = min(due, operations.serviceState.deadline, handlers.deferred.deadline)
        due = min(due, drain.deadline, handlers.longPolls.deadline)
        due = min(due, handlers.writes.deadline, base.buffers.deadline)
        due = min(due, operations.downloads.deadline, handlers.watches.deadline)
        due = min(due, handlers.streamer.deadline, handlers.reaper.deadline)
        return min(due, handlers.waiterRenewer.deadline)
    }

    /// Drops the state of a request that was aborted or whose client is gone. A response does not call this.
    private func requestClosed(_ handle: RequestHandle) {
        base.auditor.recordDisconnect(of: handle)
        handlers.holds.requestClosed(handle)
        base.clocks.requestClosed(handle)
        handlers.longPolls.requestClosed(handle)
        base.buffers.requestClosed(handle)
        operations.downloads.remove(handle)
        handlers.watches.remove(handle)
        handlers.streamer.requestClosed(handle)
        // The release of a disconnected client's lease, above, still needs its trace and permissions.
        base.tracer.requestClosed(handle)
        base.permissions.requestClosed(handle)
        cluster.peerConnections.requestClosed(handle)
        base.delegates.requests?.requestClosed(handle)
    }
}
