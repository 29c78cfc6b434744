import API
import Consensus
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import Workers

/// Performs the I/O that the replica requests (its effects): disk writes, peer traffic and inbox messaging.
final class EffectRouter: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let inboxes: Inboxes
    private let outbox: Outbox
    private let peerChannel: any PeerChannel
    private let diskQueue: WorkQueue<LogCommand>
    private let checkpointQueue: WorkQueue<CheckpointCommand>
    private let tracer: RequestTracer
    private let explainer: WriteExplainer
    private let peerSender: PeerSender
    private let directory: ParticipantDirectory
    private let snapshotRecorder: GlobalSnapshotRecorder
    private let receiver: MessageReceiver
    private let participants: ParticipantHandler
    private let resources: ResourceLimitEnforcer
    private let consistency: ConsistencyChecker
    private let snapshots: SnapshotTransfer
    private let hostedReplica: HostedReplica
    private let resumer: RequestResumer
    /// Called when the catalogue of namespaces may have changed.
    var onCatalogueChanged: () -> Void = {}

    init(
        environment: NodeEnvironment, core: ReplicaCore, metrics: NodeMetrics, inboxes: Inboxes,
        outbox: Outbox, peerChannel: any PeerChannel, diskQueue: WorkQueue<LogCommand>,
        checkpointQueue: WorkQueue<CheckpointCommand>, tracer: RequestTracer, explainer: WriteExplainer,
        peerSender: PeerSender, directory: ParticipantDirectory, snapshotRecorder: GlobalSnapshotRecorder,
        receiver: MessageReceiver, participants: ParticipantHandler, resources: ResourceLimitEnforcer,
        consistency: ConsistencyChecker, snapshots: SnapshotTransfer, hostedReplica: HostedReplica,
        resumer: RequestResumer
    ) {
        self.environment = environment
        self.core = core
        self.metrics = metrics
        self.inboxes = inboxes
        self.outbox = outbox
        self.peerChannel = peerChannel
        self.diskQueue = diskQueue
        self.checkpointQueue = checkpointQueue
        self.tracer = tracer
        self.explainer = explainer
        self.peerSender = peerSender
        self.directory = directory
        self.snapshotRecorder = snapshotRecorder
        self.receiver = receiver
        self.participants = participants
        self.resources = resources
        self.consistency = consistency
        self.snapshots = snapshots
        self.hostedReplica = hostedReplica
        self.resumer = resumer
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.on(.effects) { [self] in
            hostedReplica.performEffects(delegate: self)
            if metrics.isTimingCommit { metrics.recordCommit(core.commitIndex, at: now) }
        }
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
            if case .receive = command { snapshots.adjustQueuedParts(1) }
            checkpointQueue.deliver(command)
        case .post(let envelope): peerSender.post(envelope)
        case .respond(let request, let envelope, let wantsJSON):
            peerSender.respond(request, envelope, wantsJSON: wantsJSON)
        case .fetch(let id, let reference, let source): snapshots.fetch(id, reference, from: source)
        case .cancelFetch(let id): _ = peerChannel.post(.cancelFetch(id: id))
        case .consistency(let effect): consistency.perform(effect)
        case .client(.deliver(let message)): receiver.deliver(message)
        case .client(.messageEnded(let number, let wasTaken)):
            outbox.end(logged: number, wasTaken: wasTaken, at: wall)
        case .client(.announced(let id, let message)):
            receiver.deliver(
                InboxMessage(
                    sender: message.sender, recipient: "", channel: message.channel, id: id,
                    body: message.body))
        case .client(.traced(let id, let trace, let peer, let reason)):
            tracer.logForwardedWrite(id, trace, from: peer, reason)
        case .client: break  // `HostedReplica` handles effects for clients.
        }
    }

    var spaceRejection: (code: ProblemCode, detail: String?) { resources.rejectionReason }

    func rowChanged(_ row: RowKey) {
        if row.isNamespace { onCatalogueChanged() }
        if let name = row.participant { receiver.participantChanged(name) }
        if let name = row.loggedInbox, directory.home(of: name) == memberList.localID {
            inboxes.markChanged(name)
            snapshotRecorder.recordLogged(in: name)
        }
    }

    func stateReplaced() {
        for name in inboxes.names { receiver.participantChanged(name) }
        if environment.isRoot { receiver.stateReplaced() }
        onCatalogueChanged()
    }

    func finishRemoval(_ removal: PendingRequest.MessageRemoval, count: Int, failure: ProblemCode?) {
        participants.finishRemoval(removal, count: count, failure)
    }

    func resume(_ request: PendingRequest, failure: ProblemCode?) {
        resumer.resume(request, failure: failure)
    }
}

extension EffectRouter: HostedReplicaDelegate {}
