import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Store
import Transport

/// Passes the event loop's input to the root replica and the node's own components.
final class NodeDriver: EnvironmentAccess {
    let environment: NodeEnvironment
    private let node: NodeComponents
    private let clocks: ClockService
    private let replica: HostedReplica
    private let http: HTTPTransport
    private let peers: PeerClient
    private var splitsRequests: Bool = false

    init(_ node: NodeComponents) {
        environment = node.environment
        self.node = node
        clocks = node.replica.base.clocks
        replica = node.root.replica
        http = node.process.http
        peers = node.process.peers
    }

    /// Initializes the components from the restored state, before the first turn.
    func prepare(on poller: borrowing Poller) throws(StartError) {
        do throws(SystemError) {
            try peers.register(with: poller, token: PollerToken.peers)
            for executor in executors { try executor.register(with: poller, token: PollerToken.jobs) }
            try poller.add(node.process.mailbox.wakeup.descriptor, token: PollerToken.nodeMailbox, for: .read)
            try poller.add(
                replica.mailbox.wakeup.descriptor, token: PollerToken.mailbox, for: .read
            )
        } catch { throw .failure("\(error)") }
        try node.root.start()
        node.peerAuth.updatePeers()
        node.peerAuth.update()
    }

    var deadline: Instant { peers.deadline }
    var hasEnded: Bool { node.shutdown.hasStopped || node.discovery.hasFoundCluster }

    /// `delay` is how much later than planned the turn begins.
    func beginTurn(at time: Instant, delay: Instant.TimeAmount) {
        environment.now = time
        if delay > NodeMetrics.delayThreshold {
            node.replica.base.metrics.recordDelay(by: delay)
            replica.doctor.recordDelay(by: delay, at: time)
            replica.doctor.progress.recordDelay(delay, at: time)
        }
        clocks.updateWallTime()
    }

    /// Returns false if the event belongs to an ``EventSource``.
    func handle(_ event: Poller.Ready) -> Bool {
        switch event.token {
        case PollerToken.peers: peers.poll()
        case PollerToken.jobs: for executor in executors { executor.deliverResults() }
        case PollerToken.mailbox: replica.drainMailbox()
        case PollerToken.datagrams: node.gossip.receive()
        case PollerToken.nodeMailbox:
            var inputs: [NodeInput] = []
            node.process.mailbox.drain(into: &inputs)
            for input in inputs { node.inputRouter.route(input) }
        default: return false
        }
        return true
    }

    /// Reads the input that must not wait, when more descriptors are ready than one turn handles.
    func readUrgentInput() {
        peers.poll()
        replica.drainMailbox()
        node.gossip.receive()
    }

    /// Sends the turn's requests to the peers, and to this node.
    func flushPeers() {
        if !splitsRequests, replica.core.keyspace.agreedLevel >= .liveChannels {
            splitsRequests = true
            peers.splitLargeRequests()
        }
        peers.flush()
        if peers.hasLocalOutput || http.hasLocalOutput { peers.exchangeLocally(with: http.exchangeLocally) }
    }

    func finishJobs() {
        peers.stop()
        clocks.storeFinalValues()
        node.messaging.lossReporter.storeFinalRisks()
        for executor in executors { executor.finish() }
    }

    func handleTimeouts() { if deadline <= now { peers.poll() } }
    func requestStop() { node.shutdown.requestStop() }

    func reloadFiles() {
        node.process.secretFiles?.reload()
        node.process.shared.auditFile?.reopen()
    }

    private var executors: [ThreadExecutor] {
        [node.process.shared.workers.reads, node.process.shared.workers.passwords]
    }
}
