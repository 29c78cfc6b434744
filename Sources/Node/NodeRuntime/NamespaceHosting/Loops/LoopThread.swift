import Admission
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Synchronization
import Transport

/// Runs a ``ReplicaLoop`` on an I/O thread, and exchanges one batch in each turn with the main event loop.
///
/// The unchecked conformance is safe: the queues have locks, and only the I/O thread uses the other
/// members while it runs.
final class LoopThread: NestedLoop, @unchecked Sendable {
    struct Output: Sendable {
        let calls: [MainLoopCall]
        let reports: [LoopReport]
    }

    private struct Input {
        var batches: [[LoopCommand]] = []
        var bodyBytes: Int = 0
    }

    private static let wakeupToken: UInt64 = 0
    private static let jobsToken: UInt64 = 1
    /// Each replica has one descriptor, and none may be left for a later turn.
    private static let eventsPerTurn: Int = 1_024
    /// The ports are not read while the main loop has this many batches of their audit records to take.
    private static let maxBatches: Int = 4_096
    /// How often the load is published. Copying it takes time for each flow.
    private static let publishInterval: Instant.TimeAmount = .milliseconds(100)
    private static let intervalPerFlow: Instant.TimeAmount = .microseconds(50)

    let load: Published<LoopLoad?> = Published(nil)
    private let wakeup: Wakeup
    let loop: ReplicaLoop
    private let transport: LoopTransport
    private let reads: ThreadExecutor
    private let mainWakeup: Wakeup
    private let input: Mutex<Input> = Mutex(Input())
    private let output: Mutex<[Output]> = Mutex([])
    private var poller: Poller
    private var ready: [Poller.Ready] = []
    private var nextPublication: Instant = .zero
    private var nextTurn: Instant = .never

    init(
        root: RootReplica, main: SharedServices, http: HTTPTransport, node: PublishedProcessView,
        mainWakeup: Wakeup
    ) throws(SystemError) {
        let wakeup: Wakeup = try Wakeup()
        let reads: ThreadExecutor = try ThreadExecutor(sharing: main.workers.reads)
        let poller: Poller = try Poller(batch: Self.eventsPerTurn)
        try poller.add(wakeup.event.descriptor, token: Self.wakeupToken, for: .read)
        try reads.register(with: poller, token: Self.jobsToken)
        self.wakeup = wakeup
        self.reads = reads
        self.poller = poller
        self.mainWakeup = mainWakeup
        transport = LoopTransport(for: http, node: node, wakeup: wakeup)
        loop = ReplicaLoop(
            beside: root,
            shared: main.forOtherLoop(root.configuration, transport: transport, reads: reads),
            transport: transport)
        scheduler.monitor.log = main.scheduler.monitor.log
        scheduler.monitor.onRejections = { [unowned loop] in loop.report(.rejections($0)) }
        scheduler.responses.onShortage { [unowned loop] in loop.report(.responseShortage) }
    }

    private var scheduler: NodeScheduler { loop.shared.scheduler }

    // MARK: Queues

    /// The bodies of the requests that the loop has not taken yet.
    var queuedBodyBytes: Int { input.withLock { $0.bodyBytes } }

    func send(_ commands: [LoopCommand], bodyBytes: Int) {
        input.withLock {
            $0.batches.append(commands)
            $0.bodyBytes += bodyBytes
        }
        wakeup.signal()
    }

    func takeOutput() -> [Output] { output.withLock { exchange(&$0, with: []) } }

    // MARK: The I/O thread

    func register(with outer: borrowing Poller, token: UInt64) {
        do throws(SystemError) { try outer.add(poller, token: token) } catch {
            loop.report(.fatal("can't run an event loop: \(error)"))
        }
    }

    func turn() -> Instant {
        poller.wait(until: .zero, into: &ready)
        if ready.contains(where: { $0.token == Self.wakeupToken }) { wakeup.reset() }
        beginTurn()
        let readsPorts: Bool = output.withLock { $0.count < Self.maxBatches }
        for event in ready where !loop.handle(event) {
            if event.token == Self.jobsToken { reads.deliverResults() }
            if readsPorts { _ = loop.ports.handle(event, on: poller) }
        }
        // In this order, no call that arrives after a revocation is served with the old permissions.
        performCommands()
        loop.ports.dispatch(on: poller)
        scheduler.runQueued()
        loop.runReplicas(on: poller)
        loop.ports.finishTurn(on: poller)
        // A client that has its response must find the audit record, so the ports write afterwards.
        sendOutput()
        loop.ports.flush(on: poller)
        sendOutput()
        let duration: Instant.TimeAmount = transport.clock.endTurn()
        if duration > NodeMetrics.delayThreshold { loop.shared.ledger.longTurns.record(duration) }
        nextTurn = min(loop.deadline, loop.ports.deadline, scheduler.deadline, publishLoad())
        return nextTurn
    }

    /// Closes the replicas and drops their jobs, after the thread has ended.
    func close() {
        performCommands()
        loop.closeAll()
        reads.finish()
        scheduler.close()
        sendOutput()
    }

    /// Returns when the published load must be renewed.
    private func publishLoad() -> Instant {
        guard nextPublication <= scheduler.now else {
            return scheduler.monitor.flows.all.isEmpty ? .never : nextPublication
        }
        let current: LoopLoad = LoopLoad(of: scheduler)
        load.value = current
        nextPublication = scheduler.now + Self.publishInterval + Self.intervalPerFlow * current.flows.count
        return current.isIdle ? .never : nextPublication
    }

    private func beginTurn() {
        transport.clock.beginTurn(due: nextTurn)
        scheduler.beginTurn(at: transport.clock.now)
    }

    private func performCommands() {
        for batch in input.withLock({ exchange(&$0, with: Input()) }).batches {
            for command in batch { loop.perform(command) }
        }
    }

    private func sendOutput() {
        defer { transport.flush() }
        guard !transport.mainLoopCalls.isEmpty || loop.hasReports else { return }
        let batch: Output = Output(calls: transport.mainLoopCalls.takeBatch(), reports: loop.takeReports())
        output.withLock { $0.append(batch) }
        mainWakeup.signal()
    }
}
