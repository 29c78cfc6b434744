import API
import Consensus
import NodeCore
import Platform
import Primitives
import Replication
import Watches

/// The progress of a graceful shutdown.
struct Drain {
    let began: Instant
    /// When the node stops waiting for connections to close by themselves.
    var closeDeadline = Instant.never
    /// When the process exits, after any connection handshakes in flight have completed.
    var endsAt = Instant.never

    /// How long a stopping leader tries to transfer leadership. Once this time has passed, a second stop
    /// signal ends the process immediately.
    static let transferTimeout = Instant.TimeAmount.seconds(2)
    /// When requests still in flight are failed. Supervisors often kill a process after ten seconds.
    static let requestTimeout = Instant.TimeAmount.seconds(8)
    /// How long connections may take to close.
    static let closeTimeout = Instant.TimeAmount.seconds(1)
    /// How long the handshake of a connection may take.
    static let handshakeTimeout = Instant.TimeAmount.milliseconds(100)
}

/// Stops the node gracefully: another node takes over, requests in flight finish, and new clients are sent
/// elsewhere. No connection is reset. In a namespace it stops only the replica, until ``isDrained``.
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
    var areNamespacesDrained: () -> Bool = { true }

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
            // A second signal ends the process. One that comes soon after the first is ignored, because a
            // terminal and a parent process may both send the same signal.
            if now >= drain.began + Drain.transferTimeout {
                environment.failure = "stopped immediately by a second signal"
            }
            return
        }
        report(.stopping)
        drain = Drain(began: now)
        environment.runState = .handingOver
        if environment.isRoot { gossip.leave() }
        if core.node.replica.raft.role == .leader, memberList.members.count > 1 {
            core.step(.transferLeadership(to: nil))
        }
    }

    private func advance() {
        guard let drain else { return }
        guard environment.isDraining else {
            let mayLeave = core.node.replica.raft.role != .leader || memberList.members.count == 1
            if mayLeave || now >= drain.began + Drain.transferTimeout {
                // From now on clients are rejected.
                environment.runState = .draining
                hostedReplica.endLongRequests()
            }
            return
        }
        // Repeat this while draining, because requests in flight may since have started to wait for, or to
        // hold, a resource such as a lock.
        hostedReplica.settleWhileDraining()
        let isLate = now >= drain.began + Drain.requestTimeout
        if isLate { failPendingRequests() }
        if drain.closeDeadline == .never {
            // Peers must stay connected until the requests in flight have finished, because those requests
            // depend on peer messages.
            let isDone =
                hostedReplica.isIdle && buffers.isEmpty && downloads.isEmpty && areNamespacesDrained()
            guard isLate || isDone else { return }
            self.drain?.closeDeadline = now + Drain.closeTimeout
            if environment.isRoot { http.finishConnections() }
        } else if environment.isRoot, drain.endsAt == .never, http.isQuiet || now >= drain.closeDeadline {
            self.drain?.endsAt = now + Drain.handshakeTimeout
            if isPlanted(.stopResetsClients) { return }
            http.dropNewConnections()
        }
    }

    /// Fails the requests that are still in flight, so that their clients know whether they can retry
    /// elsewhere.
    private func failPendingRequests() {
        for request in core.pending.removeAll() {
            switch request {
            case .write(let handle, let plan): responder.reject(handle, .outcomeUnknown, plan.traits)
            case .importing(let importing):
                responder.reject(importing.handle, .outcomeUnknown, importing.plan.traits)
            case .removingMessages(let removal):
                participants.finishRemoval(removal, count: 0, .outcomeUnknown)
            case .read(let handle, let plan, _): responder.reject(handle, .shuttingDown, plan.traits)
            case .local(let handle, let plan), .log(let handle, let plan):
                responder.reject(handle, .shuttingDown, plan.traits)
            case .message(let handle, let plan): responder.reject(handle, .shuttingDown, plan.traits)
            case .messages(let handle, _, let traits): responder.reject(handle, .shuttingDown, traits)
            case .secret(let handle, let plan): responder.reject(handle, .shuttingDown, plan.traits)
            case .continuation(let resume): resume(.shuttingDown)
            case .proposal(let completion): completion(.failure(Problem(.outcomeUnknown)))
            case .hashing(let completion): completion(.failure(Problem(.shuttingDown)))
            case .renewal, .largeBody, .background: break
            }
        }
    }

    /// Whether all requests have ended.
    var isDrained: Bool { drain.map { $0.closeDeadline != .never } ?? false }
    var hasStopped: Bool { drain.map { now >= $0.endsAt } ?? false }
}
