import API
import Admission
import Consensus
import NodeServices
import Primitives
import Replication
import Store

/// Performs the effects that no request handler does, such as disk and network I/O.
protocol EffectPerformer {
    /// Performs an effect that needs the disk or the peers.
    func perform(_ effect: NodeEffect)
    /// The error for a write that was rejected for lack of memory or disk space.
    var spaceRejection: (code: ProblemCode, detail: String?) { get }
    /// Resumes a request other than a key read once its ReadIndex round has succeeded, or has failed with
    /// `failure`.
    func resume(_ request: PendingRequest, failure: ProblemCode?)
}

/// Owns the handlers of the requests that depend on a replica's state, and passes them its outcomes: reads,
/// writes, long polls, lease keep-alives, watches and streams.
package final class RequestHandlers: EnvironmentAccess {
    package let environment: NodeEnvironment
    let core: ReplicaCore
    private let waiters: Waiters
    private let streams: Streams
    private let metrics: NodeMetrics
    private let explainer: WriteExplainer
    private let delegates: ReplicaDelegates
    private let submitter: CommandSubmitter
    private let calls: CallScheduler
    private let clock: LoopClock
    private var effects: [NodeEffect] = []
    private var readableTokens: [UInt64] = []

    let staleness: StalenessPolicy
    package let longPolls: LongPollManager
    package let streamer: StreamManager
    package let watches: WatchManager
    package let holds: HoldManager
    let reaper: StaleClientReaper
    let reads: ReadHandler
    let deferred: DeferredResponses
    let waiterRenewer: WaiterRenewer
    let coordination: CoordinationHandler
    let imports: ImportHandler
    let inboxes: InboxHandler
    var messages: MessageTracker { writes.messages }
    var replies: ReplyWaits { writes.replies }
    package let writes: WriteHandler
    package let transitions: TransitionRecorder
    let leadership: LeadershipHandler
    let heartbeats: HeartbeatHandler
    package let serviceChecks: ServiceCheckMonitor
    /// Called with a release that was not applied, because another group has the shard.
    var onReleaseMoved: (CoordinationCommand) -> Void = { _ in }

    init(base: BaseComponents, network: NetworkComponents) {
        (environment, core) = (base.environment, base.core)
        (waiters, streams) = (base.waiters, base.streams)
        (metrics, explainer) = (base.metrics, base.explainer)
        delegates = base.delegates
        submitter = base.submitter
        calls = base.admission.scheduler
        clock = base.shared.clock
        staleness = StalenessPolicy(environment: base.environment, core: base.core, clock: clock)
        longPolls = LongPollManager(
            core: base.core, waiters: base.waiters, outbox: base.outbox, tracer: base.tracer,
            responder: base.responder, submitter: base.submitter, rateLimits: base.rateLimits)
        streamer = StreamManager(
            environment: base.environment, streams: base.streams, buffers: base.buffers,
            responder: base.responder, rateLimits: base.rateLimits)
        watches = WatchManager(
            core: base.core, buffers: base.buffers, responder: base.responder, permissions: base.permissions,
            staleness: staleness, streamer: streamer)
        holds = HoldManager(
            core: base.core, responder: base.responder, permissions: base.permissions,
            submitter: base.submitter)
        reaper = StaleClientReaper(
            core: base.core, streams: base.streams, responder: base.responder, staleness: staleness,
            longPolls: longPolls, watches: watches, holds: holds)
        reads = ReadHandler(
            core: base.core, admission: base.admission, permissions: base.permissions, staleness: staleness,
            output: ReadHandler.Output(
                responder: base.responder, refusals: base.refusals, buffers: base.buffers),
            longReads: ReadHandler.LongReads(longPolls: longPolls, streamer: streamer, watches: watches))
        deferred = DeferredResponses(
            core: core, responder: base.responder, explainer: explainer, quorum: base.quorum)
        waiterRenewer = WaiterRenewer(
            core: base.core, responder: base.responder, submitter: base.submitter, longPolls: longPolls)
        coordination = CoordinationHandler(
            core: base.core, responder: base.responder, submitter: base.submitter,
            rateLimits: base.rateLimits, staleness: staleness,
            observers: CoordinationHandler.Observers(tracer: base.tracer, explainer: base.explainer),
            waits: CoordinationHandler.Waits(longPolls: longPolls, holds: holds, renewer: waiterRenewer))
        imports = ImportHandler(
            core: base.core, responder: base.responder, submitter: base.submitter, admission: base.admission)
        inboxes = InboxHandler(
            core: base.core, delegates: base.delegates, quorum: base.quorum, responder: base.responder,
            longPolls: longPolls, streamer: streamer,
            reader: InboxReader(
                core: core, delegates: delegates, submitter: submitter, clocks: base.clocks,
                tracer: base.tracer, health: base.health, responder: base.responder))
        heartbeats = HeartbeatHandler(core: base.core, permissions: base.permissions)
        serviceChecks = ServiceCheckMonitor(
            core: base.core, submitter: base.submitter, metrics: base.metrics,
            doctor: base.doctor, mailbox: base.queues.mailbox, probes: base.shared.probes)
        let replies: ReplyWaits = ReplyWaits(
            core: core, waiters: waiters, tracer: base.tracer, responder: base.responder,
            explainer: explainer, rateLimits: base.rateLimits)
        writes = WriteHandler(
            core: base.core, submitter: base.submitter, admission: base.admission,
            output: WriteHandler.Output(
                responder: base.responder, buffers: base.buffers, quorum: base.quorum,
                explainer: base.explainer),
            specialists: WriteHandler.Specialists(
                deferred: deferred, coordination: coordination, heartbeats: heartbeats,
                messages: MessageTracker(
                    core: base.core, outbox: base.outbox, clocks: base.clocks, tracer: base.tracer,
                    responder: base.responder, permissions: base.permissions, longPolls: longPolls),
                replies: replies))
        transitions = TransitionRecorder(
            core: base.core, trail: base.trail, clocks: base.clocks, responder: base.responder,
            permissions: base.permissions, streamer: streamer)
        leadership = LeadershipHandler(
            core: base.core, quorum: base.quorum, responder: base.responder, peerSender: network.peerSender,
            longPolls: longPolls,
            observers: LeadershipHandler.Observers(
                metrics: base.metrics, doctor: base.doctor, transitions: transitions))
        longPolls.onLeft = { [unowned waiterRenewer] in waiterRenewer.suspend($0) }
        longPolls.onRetry = { [unowned coordination] in coordination.retryOldest(at: $0) }
    }

    /// Lets the replica handle its timers, and collects the effects of this turn's input.
    func replicate() {
        if core.isLeader, !core.isQuiescent { clock.sampleCPUWait() }
        if now < clock.busyUntil { core.node.postponeLinkCheck(until: clock.busyUntil) }
        if core.deadline <= now { core.step(.timeout) }
        explainer.recordTurnEnd()
        core.node.endTurn(at: now, wall: logTime, into: &effects)
        delegates.shards?.followState()
    }

    // MARK: Effects

    /// Performs the effects of this event loop iteration, in order. Reads are rendered last, so that they
    /// delay no request to a peer.
    func performEffects(delegate: some EffectPerformer) {
        let shards: CarriedShardHost? = delegates.shards.flatMap { $0.isEmpty ? nil : $0 }
        for index in effects.indices {
            guard case .client(let effect) = effects[index] else {
                delegate.perform(effects[index])
                continue
            }
            if shards?.perform(effect) != true { perform(effect, delegate) }
        }
        if !effects.isEmpty { effects.removeAll(keepingCapacity: true) }
        submitter.finishTurn()
        finishReads(delegate)
        shards?.finishEffects()
    }

    func finishReads(_ delegate: some EffectPerformer) {
        guard !readableTokens.isEmpty else { return }
        for token in readableTokens { finishRead(token, delegate) }
        readableTokens.removeAll(keepingCapacity: true)
    }

    func perform(_ replicaEffect: ReplicaEffect, _ delegate: some EffectPerformer) {
        switch replicaEffect {
        case .applied(let token, let id, let outcome): finishWrite(token, id, outcome)
        case .rejected(let token, let id, let rejection): failWrite(token, id, rejection, delegate)
        case .settled(let id, let outcome): coordination.settle(id, outcome)
        case .changed(let row): rowChanged(row)
        case .stepped(let step):
            metrics.recordCoordination(step, isLeader: core.isLeader)
            transitions.record(step)
        case .replaced: stateReplaced()
        case .readable(let token): readableTokens.append(token)
        case .readRejected(let token, let rejection): failRead(token, rejection, delegate)
        case .transferEnded(let target, let outcome): leadership.endTransfer(to: target, outcome)
        case .transition(let transition):
            leadership.recordTransition(transition)
            serviceChecks.restart(isInDoubt: transition.reason == .quorumLost)
        case .messageEnded(let offset, let wasTaken): messages.messageEnded(at: offset, wasTaken: wasTaken)
        case .deliver, .announced: delegates.state?.perform(replicaEffect)
        case .traced: delegate.perform(.client(replicaEffect))
        case .inShard: break  // The shard has no components yet, or no longer.
        case .persist, .send, .readLog, .checkpoint, .fetchSnapshot, .frozen: break  // `RaftNode` has these.
        }
    }

    private func finishWrite(_ token: UInt64, _ id: RequestID, _ outcome: Outcome) {
        calls.writes.recordOutcome(token, isCommitted: true, at: now)
        switch core.pending.remove(token) {
        case .write(let handle, let plan): writes.finish(plan, id, outcome, on: handle)
        case .importing(let importing): imports.advance(importing, after: .outcome(outcome))
        case .renewal(let handle, let start): holds.finishRenewal(of: handle, since: start, outcome)
        case .proposal(let completion), .inboxWrite(_, let completion): completion(.success(outcome))
        case .read, .local, .message, .messages, .log, .largeBody, .continuation, .inboxRead,
            .hashing,
            .background, .release, nil:
            break
        }
    }

    private func failWrite(
        _ token: UInt64, _ id: RequestID, _ rejection: WriteRejection, _ delegate: some EffectPerformer
    ) {
        calls.writes.recordOutcome(token, isCommitted: false, at: now)
        let (code, detail): (ProblemCode, String?) =
            switch rejection {
            case .noLeader: (.noLeader, nil)
            case .notLeader: (.notLeader, nil)
            case .overloaded: (.overloaded, nil)
            case .storageFull: delegate.spaceRejection
            case .moved: (Problem.shardMoved.code, Problem.shardMoved.detail)
            case .unknown: (.outcomeUnknown, nil)
            }
        switch core.pending.remove(token) {
        case .write(let handle, let plan): writes.fail(plan, id, code, detail: detail, on: handle)
        case .importing(let importing): imports.advance(importing, after: .failed(code))
        case .proposal(let completion), .inboxWrite(_, let completion):
            completion(.failure(Problem(code, detail)))
        case .renewal(let handle, _): holds.retryRenewal(of: handle)
        case .release(let command): if rejection == .moved { onReleaseMoved(command) }
        case .read, .local, .message, .messages, .log, .largeBody, .continuation, .inboxRead, .hashing,
            .background, nil:
            break
        }
    }

    private func finishRead(_ token: UInt64, _ delegate: some EffectPerformer) {
        // The read index may follow a seal, after which another group has newer data.
        if environment.hasShardLeft { return failRead(token, Problem.shardMoved.code, delegate) }
        switch core.pending.remove(token) {
        case .read(let handle, let plan, let start):
            reads.attempt(plan, on: handle, consistency: .linearizable, since: now, readIndex: now - start)
        case let request?: delegate.resume(request, failure: nil)
        case nil: break
        }
    }

    private func failRead(_ token: UInt64, _ rejection: ReadRejection, _ delegate: some EffectPerformer) {
        let code: ProblemCode =
            switch rejection {
            case .noLeader: .noLeader
            case .noQuorum: .noQuorum
            case .overloaded: .overloaded
            }
        failRead(token, code, delegate)
    }

    private func failRead(_ token: UInt64, _ code: ProblemCode, _ delegate: some EffectPerformer) {
        switch core.pending.remove(token) {
        case .read(let handle, let plan, let start): reads.fail(plan, on: handle, since: start, code)
        case let request?: delegate.resume(request, failure: code)
        case nil: break
        }
    }

    /// Handles a change to a resource, such as a lock or lease, in the replicated state. If a lease has
    /// ended, so does the stream that kept it alive.
    private func rowChanged(_ row: RowKey) {
        streams.wake(.lock(row))
        streams.wake(.service(row))
        streams.wake(.topic(row))
        if let instance = row.instanceKey { serviceChecks.instanceChanged(instance) }
        coordination.rowChanged(row)
        waiters.wake(.polled(row))
        inboxes.rowChanged(row)
        if row.isGroupMember { holds.groupMemberChanged(row) }
        delegates.state?.rowChanged(row)
        holds.rowChanged(row)
    }

    /// Rechecks all waiting requests and kept-alive leases after a snapshot replaced the state, because a
    /// snapshot produces no change notifications.
    private func stateReplaced() {
        streams.wakeAll()
        holds.stateReplaced()
        messages.stateReplaced()
        serviceChecks.restart()
        for row in waiters.rows { coordination.retryOldest(at: row) }
        delegates.state?.stateReplaced()
        waiters.wakeAll()
        coordination.stateReplaced()
    }

    package func wakeReaders(of inbox: String) { inboxes.wake(inbox) }

    /// Whether a response or stream may be waiting for its client to read.
    package var hasOutput: Bool { !watches.isEmpty || streams.count > 0 || writes.hasDeferredResponses }

    /// Whether the requests in flight need only their outcomes or the scheduler, and no turn.
    var isQuiet: Bool {
        waiters.isEmpty && !hasOutput && holds.isEmpty && deferred.isEmpty && !reads.hasHistoricalReads
    }

    // MARK: Shutdown

    /// Whether no request waits for this replica.
    package var isIdle: Bool {
        core.pending.isEmpty && waiters.isEmpty && calls.pendingCount == 0 && deferred.isEmpty
            && heartbeats.isIdle
    }

    /// Ends all waiting requests and streams at shutdown.
    func endLongRequests() {
        invariant(environment.endsLongRequests, "new long requests would take their place")
        waiters.endAll()
        longPolls.resumeDue()
        holds.endAll()
        watches.endAll()
        streams.wakeAll()
    }

    /// Ends the lease keep-alive streams and long polls that have begun since ``endLongRequests()``.
    func settleWhileDraining() {
        holds.endAll()
        longPolls.resumeDue()
    }
}
