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
    let store: StoreTurn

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
        store = StoreTurn(
            base: base, handlers: handlers, backups: operations.backups, downloads: operations.downloads)
        base.responder.onClosed = { [unowned self] in requestClosed($0) }
    }

    /// Runs the checks that must precede the turn's requests.
    package func begin() {
        operations.resources.checkIfDue()
        store.begin()
        cluster.peerConnections.forgetSilentPeers()
        operations.sampler.sampleIfDue()
    }

    /// Runs the timers, which may pass further input to the replica.
    package func runTimers() {
        network.injector?.runTimers()
        cluster.voteCheck.advance()
        operations.consistency.expireRequests()
        network.formatLevels.advance()
        network.linkProber.probeFailedLinks()
        store.runTimers()
        base.clocks.checkMarks()
        handlers.heartbeats.sendBatch()
        handlers.serviceChecks.advance()
    }

    /// Turns the input into disk writes, peer messages and responses.
    ///
    /// `onNewState` is called when the state may have changed, before any response is built from it.
    package func replicate(onNewState: () -> Void = {}) {
        applyAndPerform(onNewState)
        if base.core.node.replica.hasDeferredApply { applyAndPerform(onNewState) }
        operations.serviceState.followState()
        base.explainer.recordCommit()
        store.settle()
        drain.advance()
    }

    private func applyAndPerform(_ onNewState: () -> Void) {
        handlers.replicate()
        cluster.membership.followChanges()
        store.reauthorizer.reauthorizeIfDue()
        onNewState()
        effects.performEffects()
    }

    /// Sends what is due to long polls, watches and streams.
    package func deliver() { store.deliver() }

    /// When the replica needs a turn even without input.
    package var deadline: Instant {
        var due: Instant = min(base.core.deadline, store.deadline)
        due = min(due, network.injector?.deadline ?? .never, cluster.voteCheck.deadline)
        due = min(due, operations.consistency.deadline, network.formatLevels.deadline)
        due = min(due, handlers.heartbeats.deadline, handlers.serviceChecks.deadline)
        due = min(due, operations.serviceState.deadline, base.clocks.deadline)
        return min(due, drain.deadline)
    }

    private func requestClosed(_ handle: RequestHandle) {
        store.requestClosed(handle)
        cluster.peerConnections.requestClosed(handle)
        base.delegates.requests?.requestClosed(handle)
    }
}
