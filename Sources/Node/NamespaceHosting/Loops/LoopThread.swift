import Admission
import HTTPServer
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import RootRuntime
import Synchronization

/// Runs a ``ReplicaLoop`` on an I/O thread, and exchanges one batch in each turn with the main event loop.
///
/// The unchecked conformance is safe: the queues have locks, and only the thread that ``ownership`` names
/// uses the other members.
final class LoopThread: NestedLoop, @unchecked Sendable {
    struct Output: Sendable {
        let transport: ForwardedOutput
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

    let ownership: LoopOwnership
    let wakeup: Wakeup
    let loop: ReplicaLoop
    private let transport: ForwardingTransport
    private let reads: ThreadExecutor
    private let mainWakeup: Wakeup
    private let input: Mutex<Input> = Mutex(Input())
    private let output: Mutex<[Output]> = Mutex([])
    private var poller: Poller
    private var ready: [Poller.Ready] = []
    /// When the thread takes its next turn unless it is woken.
    private var sleepsUntil: Instant = .zero

    init(root: RootReplica, node: PublishedProcessView, mainWakeup: Wakeup) throws(SystemError) {
        let main: SharedServices = root.process.shared
        let wakeup: Wakeup = try Wakeup()
        let reads: ThreadExecutor = try ThreadExecutor(sharing: main.workers.reads)
        let ownership: LoopOwnership = try LoopOwnership(loop: wakeup)
        let poller: Poller = try Poller(batch: Self.eventsPerTurn)
        try poller.add(wakeup.event.descriptor, token: Self.wakeupToken, for: .read)
        try reads.register(with: poller, token: Self.jobsToken)
        self.wakeup = wakeup
        self.reads = reads
        self.ownership = ownership
        self.poller = poller
        self.mainWakeup = mainWakeup
        transport = ForwardingTransport(for: root.transport, node: node, ledger: main.ledger)
        loop = ReplicaLoop(
            shared: main.forOtherLoop(root.configuration, transport: transport, reads: reads),
            forwarding: transport)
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
        ownership.enter()
        defer { ownership.leave() }
        do throws(SystemError) { try outer.add(poller, token: token) } catch {
            loop.report(.fatal("can't run an event loop: \(error)"))
        }
    }

    func turn() -> Instant {
        ownership.enter()
        defer { ownership.leave() }
        poller.wait(until: .zero, into: &ready)
        if ready.contains(where: { $0.token == Self.wakeupToken }) { wakeup.reset() }
        beginTurn()
        for event in ready where !loop.handle(event) && event.token == Self.jobsToken {
            reads.deliverResults()
        }
        performCommands()
        scheduler.runQueued()
        loop.runReplicas()
        sendOutput()
        transport.clock.endTurn()
        sleepsUntil = deadline
        return sleepsUntil
    }

    // MARK: The owner

    /// Brings a borrowed loop up to date, so that it sees commands and direct calls in their order.
    func beginBorrowing() {
        beginTurn()
        performCommands()
    }

    func endBorrowing() {
        sendOutput()
        let needsTurn: Bool = deadline < sleepsUntil
        ownership.giveBack()
        if needsTurn { wakeup.signal() }
    }

    func withPoller(_ body: (borrowing Poller) throws(SystemError) -> Void) throws(SystemError) {
        try body(poller)
    }

    /// Drops the jobs of the closed replicas.
    func close() {
        reads.finish()
        scheduler.close()
    }

    private var deadline: Instant { min(loop.deadline, scheduler.deadline) }

    private func beginTurn() {
        transport.clock.beginTurn()
        scheduler.beginTurn(at: transport.clock.now)
    }

    private func performCommands() {
        for batch in input.withLock({ exchange(&$0, with: Input()) }).batches {
            for command in batch { loop.perform(command) }
        }
    }

    private func sendOutput() {
        guard transport.hasOutput || loop.hasReports else { return }
        let batch: Output = Output(transport: transport.takeOutput(), reports: loop.takeReports())
        output.withLock { $0.append(batch) }
        mainWakeup.signal()
    }
}
