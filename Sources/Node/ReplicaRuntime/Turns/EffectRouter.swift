import API
import Platform
import Replication
import Transport

/// Performs the I/O that the replica requests (its effects): disk writes and peer traffic.
final class EffectRouter: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let peerChannel: any PeerChannel
    private let diskQueue: WorkQueue<LogCommand>
    private let checkpointQueue: WorkQueue<CheckpointCommand>
    private let tracer: RequestTracer
    private let explainer: WriteExplainer
    private let peerSender: PeerSender
    private let resources: ResourceLimitEnforcer
    private let consistency: ConsistencyChecker
    private let snapshots: SnapshotTransfer
    private let handlers: RequestHandlers
    let resumer: RequestResumer

    /// The components that record effects.
    struct Observers {
        let metrics: NodeMetrics
        let tracer: RequestTracer
        let explainer: WriteExplainer
    }

    /// The components that talk to the other replicas.
    struct Peers {
        let peerChannel: any PeerChannel
        let peerSender: PeerSender
        let snapshots: SnapshotTransfer
        let consistency: ConsistencyChecker
    }

    init(
        core: ReplicaCore, queues: ReplicaQueues, resources: ResourceLimitEnforcer, handlers: RequestHandlers,
        resumer: RequestResumer, observers: Observers, peers: Peers
    ) {
        environment = core.environment
        self.core = core
        metrics = observers.metrics
        peerChannel = peers.peerChannel
        diskQueue = queues.disk
        checkpointQueue = queues.checkpoints
        tracer = observers.tracer
        explainer = observers.explainer
        peerSender = peers.peerSender
        self.resources = resources
        consistency = peers.consistency
        snapshots = peers.snapshots
        self.handlers = handlers
        self.resumer = resumer
    }

    func performEffects() {
        handlers.performEffects(delegate: self)
        if metrics.isTimingCommit { metrics.recordCommit(core.commitIndex, at: now) }
    }

    func perform(_ effect: NodeEffect) {
        switch effect {
        case .log(let command):
            if case .persist(let persist) = command {
                let isLeader = core.isLeader
                metrics.recordPersist(persist, isLeader: isLeader, at: now)
                explainer.recordPersist(persist, isLeader: isLeader)
            }
            diskQueue.deliver(command)
        case .checkpoint(let command):
            if case .write = command { return resources.beginCheckpoint(command) }
            if case .receive(_, let offset, let bytes, _) = command {
                snapshots.receivedBytes = Int(offset) + bytes.count
                snapshots.adjustQueuedParts(1)
            }
            checkpointQueue.deliver(command)
        case .post(let envelope): peerSender.post(envelope)
        case .respond(let request, let envelope):
            peerSender.respond(request, envelope)
        case .fetch(let id, let reference, let source): snapshots.fetch(id, reference, from: source)
        case .cancelFetch(let id): _ = peerChannel.post(.cancelFetch(id: id))
        case .consistency(let effect): consistency.perform(effect)
        case .client(.traced(let id, let trace, let peer, let reason)):
            tracer.logForwardedWrite(id, trace, from: peer, reason)
        case .client: break  // `RequestHandlers` handles effects for clients.
        }
    }

    var spaceRejection: (code: ProblemCode, detail: String?) { resources.rejectionReason }

    func resume(_ request: PendingRequest, failure: ProblemCode?) {
        resumer.resume(request, failure: failure)
    }
}

extension EffectRouter: EffectPerformer {}
