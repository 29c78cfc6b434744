import API
import Consensus
import NodeCore
import Platform
import Primitives
import Replication
import Watches

/// How far a node is that was told to stop.
struct Drain {
    let began: Instant
    /// When those are left whose connections have not ended by themselves.
    var leavesAt = Instant.never
    /// When nobody can be on the way any more.
    var endsAt = Instant.never

    /// How long a leader tries to hand over; from then on a second signal ends the process at once.
    static let handover = Instant.Span.seconds(2)
    /// When what is under way is answered without an outcome. Supervisors often kill after ten seconds.
    static let patience = Instant.Span.seconds(8)
    /// How long connections may take to end.
    static let farewell = Instant.Span.seconds(1)
    /// How long the handshake of a connection may take.
    static let handshake = Instant.Span.milliseconds(100)
}

/// Stops the node gracefully: another node takes over, requests in flight finish, and new clients are sent
/// elsewhere. No connection is reset.
final class ShutdownCoordinator: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let http: HTTPTransport
    private let buffers: ResponseBuffers
    private let responder: Responder
    private let participants: ParticipantHandler
    private let downloads: BackupDownloads
    private let gossip: GossipDriver
    private let hostedReplica: HostedReplica
    private var drain: Drain?

    init(
        environment: NodeEnvironment, core: ReplicaCore, http: HTTPTransport, buffers: ResponseBuffers,
        responder: Responder, participants: ParticipantHandler, downloads: BackupDownloads,
        gossip: GossipDriver, hostedReplica: HostedReplica
    ) {
        self.environment = environment
        self.core = core
        self.http = http
        self.buffers = buffers
        self.responder = responder
        self.participants = participants
        self.downloads = downloads
        self.gossip = gossip
        self.hostedReplica = hostedReplica
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in drain == nil ? .never : now + .milliseconds(20) }
        scheduler.on(.afterEffects) { [self] in advance() }
    }

    /// Handles SIGTERM and SIGINT.
    func requestStop() {
        if let drain {
            // Impatience ends the process, but not the same wish told twice, by a terminal and by a
            // parent.
            if now >= drain.began + Drain.handover {
                environment.failure = "stopped at once by another signal"
            }
            return
        }
        report(.stopping)
        drain = Drain(began: now)
        environment.runState = .handingOver
        gossip.leave()
        if core.node.replica.raft.role == .leader, roster.members.count > 1 {
            core.step(.transferLeadership(to: nil))
        }
    }

    private func advance() {
        guard let drain else { return }
        guard environment.isDraining else {
            let mayLeave = core.node.replica.raft.role != .leader || roster.members.count == 1
            if mayLeave || now >= drain.began + Drain.handover {
                // From now on clients are refused.
                environment.runState = .draining
                hostedReplica.endLongRequests()
            }
            return
        }
        // What was under way may have begun to wait, or to hold something.
        hostedReplica.settleWhileDraining()
        let isLate = now >= drain.began + Drain.patience
        if isLate { failPendingRequests() }
        if drain.leavesAt == .never {
            // Until then peers must get through: they bring what requests wait for.
            let isDone =
                hostedReplica.isIdle && buffers.isEmpty && downloads.isEmpty
            guard isLate || isDone else { return }
            self.drain?.leavesAt = now + Drain.farewell
            http.finishConnections()
        } else if drain.endsAt == .never, http.isQuiet || now >= drain.leavesAt {
            self.drain?.endsAt = now + Drain.handshake
            if isPlanted(.stopResetsClients) { return }
            http.dropNewConnections()
        }
    }

    /// Answers what is still under way: a client that is told nothing can't know whom to ask what.
    private func failPendingRequests() {
        for request in core.pending.removeAll() {
            switch request {
            case .write(let handle, let plan): responder.reject(handle, .outcomeUnknown, plan.traits)
            case .importing(let importing):
                responder.reject(importing.handle, .outcomeUnknown, importing.plan.traits)
            case .taking(let removal): participants.finishRemoval(removal, count: 0, .outcomeUnknown)
            case .read(let handle, let plan, _): responder.reject(handle, .shuttingDown, plan.traits)
            case .local(let handle, let plan), .log(let handle, let plan):
                responder.reject(handle, .shuttingDown, plan.traits)
            case .message(let handle, let plan): responder.reject(handle, .shuttingDown, plan.traits)
            case .messages(let handle, _, let traits): responder.reject(handle, .shuttingDown, traits)
            case .asking(let handle, _): responder.reject(handle, .shuttingDown, RequestTraits())
            case .secret(let handle, let plan): responder.reject(handle, .shuttingDown, plan.traits)
            case .renewal, .arriving, .unattended: break
            }
        }
    }

    var hasStopped: Bool { drain.map { now >= $0.endsAt } ?? false }
}
