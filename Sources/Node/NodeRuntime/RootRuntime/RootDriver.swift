import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Store
import Transport

/// Passes the event loop's input to the root replica and the node's own components.
final class RootDriver: EnvironmentAccess {
    let environment: NodeEnvironment
    private let root: RootComponents
    private let clocks: ClockService
    private let replicaInputs: InputRouter
    private let http: HTTPTransport
    private let peers: PeerClient
    private var splitsRequests: Bool = false

    init(_ root: RootComponents) {
        environment = root.environment
        self.root = root
        clocks = root.replica.services.clocks
        replicaInputs = root.replica.inputRouter
        http = root.process.http
        peers = root.process.peers
    }

    /// Initializes the components from the restored state, before the first turn.
    func prepare(on poller: borrowing Poller) throws(StartError) {
        do throws(SystemError) {
            try peers.register(with: poller, token: PollerToken.peers)
            for executor in executors { try executor.register(with: poller, token: PollerToken.jobs) }
            try poller.add(root.process.mailbox.wakeup.descriptor, token: PollerToken.nodeMailbox, for: .read)
            try poller.add(
                root.replica.services.queues.mailbox.wakeup.descriptor, token: PollerToken.mailbox, for: .read
            )
        } catch { throw .failure("\(error)") }
        try root.replica.prepare()
        root.peerAuth.updatePeers()
        root.peerAuth.update()
    }

    var deadline: Instant { peers.deadline }
    var hasEnded: Bool { root.shutdown.hasStopped || root.discovery.hasFoundCluster }

    /// `delay` is how much later than planned the turn begins.
    func beginTurn(at time: Instant, delay: Instant.TimeAmount) {
        environment.now = time
        if delay > NodeMetrics.delayThreshold {
            root.replica.services.metrics.recordDelay(by: delay)
            root.replica.services.doctor.recordDelay(by: delay, at: time)
            root.replica.services.doctor.progress.recordDelay(delay, at: time)
        }
        clocks.updateWallTime()
    }

    /// Returns false if the event belongs to an ``EventSource``.
    func handle(_ event: Poller.Ready) -> Bool {
        switch event.token {
        case PollerToken.peers: peers.poll()
        case PollerToken.jobs: for executor in executors { executor.deliverResults() }
        case PollerToken.mailbox: replicaInputs.drainMailbox()
        case PollerToken.datagrams: root.gossip.receive()
        case PollerToken.nodeMailbox:
            var inputs: [NodeInput] = []
            root.process.mailbox.drain(into: &inputs)
            for input in inputs { root.inputRouter.route(input) }
        default: return false
        }
        return true
    }

    /// Reads the input that must not wait, when more descriptors are ready than one turn handles.
    func readUrgentInput() {
        peers.poll()
        replicaInputs.drainMailbox()
        root.gossip.receive()
    }

    /// Sends the turn's requests to the peers, and to this node.
    func flushPeers() {
        if !splitsRequests, root.replica.services.core.keyspace.agreedLevel >= .liveChannels {
            splitsRequests = true
            peers.splitLargeRequests()
        }
        peers.flush()
        if peers.hasLocalOutput || http.hasLocalOutput { peers.exchangeLocally(with: http.exchangeLocally) }
    }

    func finishJobs() {
        peers.stop()
        clocks.storeFinalValues()
        root.messaging.lossReporter.storeFinalRisks()
        for executor in executors { executor.finish() }
    }

    func handleTimeouts() { if deadline <= now { peers.poll() } }
    func requestStop() { root.shutdown.requestStop() }

    func reloadFiles() {
        root.process.secretFiles?.reload()
        root.process.shared.auditFile?.reopen()
    }

    private var executors: [ThreadExecutor] {
        [root.process.shared.workers.reads, root.process.shared.workers.passwords]
    }
}
