import Admission
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime

/// The node's thread: one epoll loop that drives the root replica's components and the event sources.
///
/// Each iteration (a "turn") reads all pending input, processes it, and then writes, syncs and sends once per
/// destination.
final class NodeLoop: EnvironmentAccess {
    static let eventsPerTurn: Int = 256

    let environment: NodeEnvironment
    let components: NodeComponents
    private let driver: NodeDriver
    private let features: NodeFeatures
    private var sources: [any EventSource] = []
    private let http: HTTPTransport
    private let work: NodeTurn
    private let calls: NodeScheduler
    private var poller: Poller
    private let signals: SignalSource
    private var runsSince = Instant.zero
    private var ready: [Poller.Ready] = []

    init(
        root: HostedReplica, process: ProcessResources, poller: consuming Poller,
        signals: consuming SignalSource
    ) {
        environment = root.environment
        http = process.http
        calls = process.shared.scheduler
        self.poller = poller
        self.signals = signals
        components = NodeComponents(root: root, process: process)
        driver = NodeDriver(components)
        work = NodeTurn(components, driver: driver)
        features = NodeFeatures(components: components)
    }

    /// Runs until the node has stopped, or failed.
    func run() throws(StartError) {
        defer {
            while let source = sources.popLast() { source.close() }
            driver.finishJobs()
            calls.close()
        }
        try prepare()
        while true {
            turn()
            if let failure = environment.failure { throw .failure(failure) }
            if driver.hasEnded { return }
        }
    }

    /// Does the work that remains after the replicas' workers have ended, unless a signal interrupts it.
    func finishShutdown() {
        // As during the drain, a repeated signal counts only after a while.
        let interruptibleAt: Instant = now + DrainCoordinator.transferTimeout
        features.finishShutdown {
            signals.next().map { $0 != .hangUp && now >= interruptibleAt } ?? false
        }
    }

    /// Initializes the components from the restored state, before the first event loop iteration.
    func prepare() throws(StartError) {
        try driver.prepare(on: poller)
        try features.start(into: &sources, on: poller)
        // Timers that expired while the data was loading do not count as event loop delay.
        runsSince = Clock.now()
    }

    func turn() {
        waitForEvents()
        readEvents()
        work.run(with: sources, on: poller)
    }

    private func waitForEvents() {
        var due = min(http.deadline, driver.deadline)
        if due > .zero {
            due = min(min(due, calls.deadline), work.deadline)
            for source in sources { due = min(due, source.deadline) }
        }
        poller.wait(until: due, into: &ready)
        // Measure the event loop delay from the latest of these times, because a deadline may already have
        // been in the past when it was set.
        let since = max(due, runsSince, now)
        http.clock.beginTurn(due: since)
        driver.beginTurn(at: http.clock.now, delay: due > .zero ? http.clock.now - since : .zero)
        calls.beginTurn(at: http.clock.now)
    }

    private func readEvents() {
        for event in ready {
            if http.handle(event, on: poller) || driver.handle(event) { continue }
            if event.token == PollerToken.signals {
                handleSignals()
            } else {
                for source in sources where source.handle(event, on: poller) { break }
            }
        }
        // The peers may be behind thousands of clients in the poller's queue.
        let isSaturated: Bool = ready.count == Self.eventsPerTurn
        if isSaturated {
            driver.readUrgentInput()
            for source in sources { source.readUrgentInput() }
        }
        driver.handleTimeouts()
        http.finishReading(readsAllPeers: isSaturated, on: poller)
    }

    private func handleSignals() {
        while let signal = signals.next() {
            if signal == .hangUp { driver.reloadFiles() } else { driver.requestStop() }
        }
    }
}
