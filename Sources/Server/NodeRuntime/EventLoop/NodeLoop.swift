import HTTPServer
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store

/// The node's thread: one epoll loop that drives the components.
///
/// Each iteration (a "turn") reads all pending input, processes it, and then writes, syncs and sends once per
/// destination.
final class NodeLoop: EnvironmentAccess {
    /// The poller tokens that do not belong to the HTTP server.
    enum Token {
        static let mailbox: UInt64 = 1
        static let signals: UInt64 = 2
        static let datagrams: UInt64 = 3
        static let relay: UInt64 = 4
        static let etcdReads: UInt64 = 5
        static let peers: UInt64 = 9
        static let consulReads: UInt64 = 15
    }

    let environment: NodeEnvironment
    let components: NodeComponents
    private let namespaces: NamespaceComponents
    private var consul: ConsulComponents?
    private let etcd = EtcdComponents()
    private let process: ProcessResources
    private let scheduler = TurnScheduler()
    private var dns: DNSListener?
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
        namespaces = NamespaceComponents(components: components, process: process)
        process.gate.setAuthentication(enabled: core.node.replica.keyspace.access.isEnabled)
    }

    /// Runs until the node has stopped, or failed.
    func run() throws(StartError) {
        defer {
            consul?.close()
            etcd.close()
            namespaces.close()
            dns = nil
        }
        try prepare()
        while true {
            turn()
            if let failure = environment.failure { throw .failure(failure) }
            if components.shutdown.hasStopped || components.cluster.discovery.hasFoundCluster { return }
        }
    }

    /// Copies the last writes to the scheduled backups, after the replicas' threads have ended.
    func finishBackups() {
        // As during the drain, a repeated signal counts only after a while.
        let interruptibleAt: Instant = now + Drain.transferTimeout
        namespaces.host.finalBackups.finish(root: components.operations.backups.source) {
            signals.next().map { $0 != .hangUp && now >= interruptibleAt } ?? false
        }
    }

    /// Initializes the components from the restored state, before the first event loop iteration.
    func prepare() throws(StartError) {
        components.services.permissions.assessAuthState()
        try components.operations.serviceState.restore()
        components.cluster.peerAuth.updatePeers()
        components.cluster.peerAuth.update()
        if let port = configuration.dnsPort {
            do {
                dns = try DNSListener(port, components: components, namespaces: namespaces, on: poller)
            } catch { throw .failure("can't serve DNS: \(error)") }
        }
        namespaces.host.prepare(on: poller)
        do throws(SystemError) {
            consul = try ConsulComponents(
                process.consulSockets, components: components, namespaces: namespaces, on: poller)
        } catch { throw .failure("can't serve the Consul API: \(error)") }
        do throws(SystemError) {
            try etcd.start(process.etcdSockets, components: components, namespaces: namespaces, on: poller)
        } catch { throw .failure("can't serve the etcd API: \(error)") }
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
        dns?.dispatch(on: poller)
        dispatchRequests()
        consul?.dispatch(on: poller)
        etcd.dispatch(on: poller)
        scheduler.run(.timers)
        scheduler.run(.replicate)
        scheduler.run(.beforeEffects)
        scheduler.run(.effects)
        scheduler.run(.afterEffects)
        scheduler.run(.deliver)
        namespaces.finishTurn(on: poller)
        consul?.finishTurn(on: poller)
        etcd.finishTurn(on: poller)
        scheduler.run(.flush)
        process.http.flush(on: poller)
        scheduler.run(.idle)
    }

    private func waitForEvents() {
        var due = min(process.http.deadline, process.inlineTransport.deadline)
        if due > .zero {
            due = min(due, scheduler.nextDeadline, namespaces.deadline, etcd.deadline)
            if let consul { due = min(due, consul.deadline) }
        }
        if let dns { due = min(due, dns.deadline) }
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
            if process.http.handle(event, on: poller) || etcd.handle(event, on: poller) { continue }
            if consul?.handle(event, on: poller) == true { continue }
            switch event.token {
            case Token.peers: pollPeers()
            case Token.mailbox: drainMailbox()
            case Token.signals: handleSignals()
            case Token.datagrams: components.cluster.gossip.receive()
            case Token.relay: namespaces.relay.client.drainReports()
            case DNSListener.tokens: dns?.handle(event, on: poller)
            default: namespaces.host.handle(event)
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

    private func dispatchRequests() {
        process.http.forEachEvent { event in
            switch event {
            case .request(let handle, let request): namespaces.router.route(request, on: handle)
            case .closed(let handle):
                scheduler.requestClosed(handle)
                namespaces.router.replica(serving: handle)?.requestClosed(handle)
                namespaces.relay.requestClosed(handle)
            case .drained(let handle):
                components.hostedReplica.watches.reportUnsent(on: handle)
                namespaces.router.replica(serving: handle)?.requestDrained(handle)
                namespaces.relay.requestDrained(handle)
            }
        }
    }
}
