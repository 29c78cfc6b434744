import HTTPServer
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store

/// The node's thread: one epoll loop that drives the root replica's components and the event sources.
///
/// Each iteration (a "turn") reads all pending input, processes it, and then writes, syncs and sends once per
/// destination.
final class NodeLoop: EnvironmentAccess {
    let environment: NodeEnvironment
    let components: NodeComponents
    private let features: NodeFeatures
    private var sources: [any EventSource] = []
    private let process: ProcessResources
    private let scheduler = TurnScheduler()
    private var poller: Poller
    private let signals: SignalSource
    private var runsSince = Instant.zero
    private var ready: [Poller.Ready] = []
    private var peerReports: [PeerReport] = []
    private var inputs: [NodeInput] = []

    init(
        core: ReplicaCore, process: ProcessResources, poller: consuming Poller,
        signals: consuming SignalSource
    ) {
        environment = core.environment
        self.process = process
        self.poller = poller
        self.signals = signals
        components = NodeComponents(core: core, process: process, scheduler: scheduler)
        features = NodeFeatures(components: components, process: process, scheduler: scheduler)
        process.gate.setAuthentication(enabled: core.node.replica.keyspace.access.isEnabled)
    }

    /// Runs until the node has stopped, or failed.
    func run() throws(StartError) {
        defer { while let source = sources.popLast() { source.close() } }
        try prepare()
        while true {
            turn()
            if let failure = environment.failure { throw .failure(failure) }
            if components.shutdown.hasStopped || components.cluster.discovery.hasFoundCluster { return }
        }
    }

    /// Does the work that remains after the replicas' workers have ended, unless a signal interrupts it.
    func finishShutdown() {
        // As during the drain, a repeated signal counts only after a while.
        let interruptibleAt: Instant = now + Drain.transferTimeout
        features.finishShutdown {
            signals.next().map { $0 != .hangUp && now >= interruptibleAt } ?? false
        }
    }

    /// Initializes the components from the restored state, before the first event loop iteration.
    func prepare() throws(StartError) {
        components.services.permissions.assessAuthState()
        try components.operations.serviceState.restore()
        components.cluster.peerAuth.updatePeers()
        components.cluster.peerAuth.update()
        try features.start(into: &sources, on: poller)
        // Timers that expired while the data was loading do not count as event loop delay.
        runsSince = Clock.now()
    }

    func turn() {
        waitForEvents()
        readEvents()
        scheduler.run(.wake)
        scheduler.run(.observe)
        process.http.expire(on: poller)
        scheduler.run(.admission)
        for source in sources { source.dispatch(on: poller) }
        scheduler.run(.timers)
        scheduler.run(.replicate)
        scheduler.run(.beforeEffects)
        scheduler.run(.effects)
        scheduler.run(.afterEffects)
        scheduler.run(.deliver)
        for source in sources { source.finishTurn(on: poller) }
        scheduler.run(.flush)
        process.http.flush(on: poller)
        scheduler.run(.idle)
    }

    private func waitForEvents() {
        var due = min(process.http.deadline, process.inlineTransport.deadline)
        if due > .zero {
            due = min(due, scheduler.nextDeadline)
            for source in sources { due = min(due, source.deadline) }
        }
        poller.wait(until: due, into: &ready)
        // Measure the event loop delay from the latest of these times, because a deadline may already have
        // been in the past when it was set.
        let since = max(due, runsSince, now)
        environment.now = Clock.now()
        let delay = now - since
        if due > .zero, delay > NodeMetrics.delayThreshold {
            components.services.metrics.recordDelay(by: delay)
            components.services.doctor.recordDelay(by: delay, at: now)
        }
        components.services.clocks.updateWallTime()
    }

    private func readEvents() {
        for event in ready {
            if process.http.handle(event, on: poller) { continue }
            switch event.token {
            case PollerToken.peers: pollPeers()
            case PollerToken.mailbox: drainMailbox()
            case PollerToken.signals: handleSignals()
            case PollerToken.datagrams: components.cluster.gossip.receive()
            default: for source in sources where source.handle(event, on: poller) { break }
            }
        }
        if process.inlineTransport.deadline <= now { pollPeers() }
        process.http.decrypt()
    }

    private func pollPeers() {
        process.inlineTransport.poll(into: &peerReports)
        for report in peerReports { components.inputRouter.route(.peer(report)) }
        peerReports.removeAll(keepingCapacity: true)
    }

    private func drainMailbox() {
        process.queues.mailbox.drain(into: &inputs)
        for index in inputs.indices { components.inputRouter.route(inputs[index]) }
        inputs.removeAll(keepingCapacity: true)
    }

    private func handleSignals() {
        while let signal = signals.next() {
            if signal == .hangUp {
                process.secretFiles?.reload()
                process.auditFile?.reopen()
            } else {
                components.shutdown.requestStop()
            }
        }
    }
}
