import NodeServices
package import NodeSettings
import PeerAuthentication
import PeerTransport
package import Platform
package import Primitives
import ReplicaRuntime

/// Passes the event loop's input to the root replica and the node's own components.
package final class RootDriver: EnvironmentAccess {
    let environment: NodeEnvironment
    private let root: RootComponents
    private let clocks: ClockService
    private let replicaInputs: InputRouter
    private let peers: InlinePeerTransport
    private var peerReports: [PeerReport] = []

    package init(_ root: RootComponents) {
        environment = root.environment
        self.root = root
        clocks = root.replica.services.clocks
        replicaInputs = root.replica.inputRouter
        peers = root.process.inlineTransport
    }

    /// Initializes the components from the restored state, before the first turn.
    package func prepare(on poller: borrowing Poller) throws(StartError) {
        do throws(SystemError) {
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

    package var deadline: Instant { peers.deadline }
    package var hasEnded: Bool { root.shutdown.hasStopped || root.discovery.hasFoundCluster }

    /// `delay` is how much later than planned the turn begins.
    package func beginTurn(at time: Instant, delay: Instant.TimeAmount) {
        environment.now = time
        if delay > NodeMetrics.delayThreshold {
            root.replica.services.metrics.recordDelay(by: delay)
            root.replica.services.doctor.recordDelay(by: delay, at: time)
        }
        clocks.updateWallTime()
    }

    /// Returns false if the event belongs to an ``EventSource``.
    package func handle(_ event: Poller.Ready) -> Bool {
        switch event.token {
        case PollerToken.peers: pollPeers()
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
    package func readUrgentInput() {
        pollPeers()
        replicaInputs.drainMailbox()
        root.gossip.receive()
    }

    package func finishJobs() { for executor in executors { executor.finish() } }

    package func handleTimeouts() { if deadline <= now { pollPeers() } }
    package func requestStop() { root.shutdown.requestStop() }

    package func reloadFiles() {
        root.process.secretFiles?.reload()
        root.process.shared.auditFile?.reopen()
    }

    private var executors: [ThreadExecutor] {
        [root.process.shared.workers.reads, root.process.shared.workers.passwords]
    }

    private func pollPeers() {
        peers.poll(into: &peerReports)
        for report in peerReports { replicaInputs.route(.peer(report)) }
        peerReports.removeAll(keepingCapacity: true)
    }
}
