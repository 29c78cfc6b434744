import API
import Admission
import BackupStorage
import Clocks
import Consensus
import Diagnostics
import DiskIO
import FaultInjection
import Gossip
import HTTP
import HTTPServer
import Links
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import TLS
import Telemetry
import WAL
import Watches
import Workers

/// Passes the event loop's input to the root replica and the node's own components.
final class RootDriver: EnvironmentAccess {
    let environment: NodeEnvironment
    private let root: RootComponents
    private let clocks: ClockService
    private let replicaInputs: InputRouter
    private let peers: InlinePeerTransport
    private var peerReports: [PeerReport] = []

    init(_ root: RootComponents) {
        environment = root.environment
        self.root = root
        clocks = root.replica.services.clocks
        replicaInputs = root.replica.inputRouter
        peers = root.process.inlineTransport
    }

    /// Initializes the components from the restored state, before the first turn.
    func prepare(on poller: borrowing Poller) throws(StartError) {
        do throws(SystemError) {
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
        }
        clocks.updateWallTime()
    }

    /// Returns false if the event belongs to an ``EventSource``.
    func handle(_ event: Poller.Ready) -> Bool {
        switch event.token {
        case PollerToken.peers: pollPeers()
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

    func handleTimeouts() { if deadline <= now { pollPeers() } }
    func requestStop() { root.shutdown.requestStop() }

    func reloadFiles() {
        root.process.secretFiles?.reload()
        root.process.shared.auditFile?.reopen()
    }

    private func pollPeers() {
        peers.poll(into: &peerReports)
        for report in peerReports { replicaInputs.route(.peer(report)) }
        peerReports.removeAll(keepingCapacity: true)
    }
}
