import API
import Admission
import Consensus
import NodeServices
import Primitives
import Replication
import Store

/// The operations that a replica delegates to the process that hosts it, such as disk and network I/O.
protocol HostedReplicaDelegate {
    /// Performs an effect that needs the disk or the peers.
    func perform(_ effect: NodeEffect)
    /// The error for a write that was rejected for lack of memory or disk space.
    var spaceRejection: (code: ProblemCode, detail: String?) { get }
    /// Resumes a request other than a key read once its ReadIndex round has succeeded, or has failed with
    /// `failure`.
    func resume(_ request: PendingRequest, failure: ProblemCode?)
}

/// One replica and the requests that depend on its state: reads, writes, long polls, lease keep-alives,
/// watches and streams. It owns no socket and no thread.
package final class HostedReplica: EnvironmentAccess {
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

    let voteCheck: VoteEligibilityCheck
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
    package let writes: WriteHandler
    package let transitions: TransitionRecorder
    let leadership: LeadershipHandler
    let heartbeats: HeartbeatHandler
    package let health: HealthMonitor

    init(services: RequestServices, network: NetworkComponents) {
        (environment, core) = (services.environment, services.core)
        (waiters, streams) = (services.waiters, services.streams)
        (metrics, explainer) = (services.metrics, services.explainer)
        delegates = services.delegates
        submitter = services.submitter
        calls = services.admission.scheduler
        clock = services.shared.clock
        voteCheck = VoteEligibilityCheck(
            services: services, validator: network.validator, peerSender: network.peerSender)
        staleness = StalenessPolicy(environment: services.environment, core: services.core, clock: clock)
        longPolls = LongPollManager(services: services)
        streamer = StreamManager(services: services)
        watches = WatchManager(services: services, staleness: staleness, streamer: streamer)
        holds = HoldManager(services: services)
        reaper = StaleClientReaper(
            services: services, staleness: staleness, longPolls: longPolls, watches: watches, holds: holds)
        reads = ReadHandler(
            services: services, staleness: staleness, longPolls: longPolls, streamer: streamer,
            watches: watches)
        deferred = DeferredResponses(services: services)
        waiterRenewer = WaiterRenewer(services: services, longPolls: longPolls)
        coordination = CoordinationHandler(
            services: services, staleness: staleness, longPolls: longPolls, holds: holds,
            renewer: waiterRenewer)
        imports = ImportHandler(services: services)
        inboxes = InboxHandler(services: services, longPolls: longPolls, streamer: streamer)
        heartbeats = HeartbeatHandler(core: services.core, permissions: services.permissions)
        health = HealthMonitor(
            core: services.core, submitter: services.submitter, metrics: services.metrics,
            doctor: services.doctor, mailbox: services.queues.mailbox, probes: services.shared.probes)
        writes = WriteHandler(
            services: services, deferred: deferred, coordination: coordination,
            heartbeats: heartbeats, messages: MessageTracker(services: services, longPolls: longPolls))
        transitions = TransitionRecorder(services: services, streamer: streamer)
        leadership = LeadershipHandler(
            services: services, peerSender: network.peerSender, longPolls: longPolls, transitions: transitions
        )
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
    }

    // MARK: Effects

    /// Performs the effects of this event loop iteration, in order. Reads are rendered last, so that they
    /// delay no request to a peer.
    func performEffects(delegate: some HostedReplicaDelegate) {
        for index in effects.indices { perform(effects[index], delegate) }
        if !effects.isEmpty { effects.removeAll(keepingCapacity: true) }
        submitter.finishTurn()
        guard !readableTokens.isEmpty else { return }
        for token in readableTokens { finishRead(token, delegate) }
        readableTokens.removeAll(keepingCapacity: true)
    }

    private func perform(_ effect: NodeEffect, _ delegate: some HostedReplicaDelegate) {
        guard case .client(let replicaEffect) = effect else { return delegate.perform(effect) }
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
            health.restart(isInDoubt: transition.reason == .quorumLost)
        case .messageEnded(let offset, let wasTaken): messages.messageEnded(at: offset, wasTaken: wasTaken)
        case .deliver, .announced: delegates.state?.perform(replicaEffect)
        case .traced: delegate.perform(effect)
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
            .background, nil:
            break
        }
    }

    private func failWrite(
        _ token: UInt64, _ id: RequestID, _ rejection: WriteRejection, _ delegate: some HostedReplicaDelegate
    ) {
        calls.writes.recordOutcome(token, isCommitted: false, at: now)
        let (code, detail): (ProblemCode, String?) =
            switch rejection {
            case .noLeader: (.noLeader, nil)
            case .notLeader: (.notLeader, nil)
            case .overloaded: (.overloaded, nil)
            case .storageFull: delegate.spaceRejection
            case .unknown: (.outcomeUnknown, nil)
            }
        switch core.pending.remove(token) {
        case .write(let handle, let plan): writes.fail(plan, id, code, detail: detail, on: handle)
        case .importing(let importing): imports.advance(importing, after: .failed(code))
        case .proposal(let completion), .inboxWrite(_, let completion):
            completion(.failure(Problem(code, detail)))
        case .renewal(let handle, _): holds.retryRenewal(of: handle)
        case .read, .local, .message, .messages, .log, .largeBody, .continuation, .inboxRead, .hashing,
            .background, nil:
            break
        }
    }

    private func finishRead(_ token: UInt64, _ delegate: some HostedReplicaDelegate) {
        switch core.pending.remove(token) {
        case .read(let handle, let plan, let start):
            reads.attempt(plan, on: handle, consistency: .linearizable, since: now, readIndex: now - start)
        case let request?: delegate.resume(request, failure: nil)
        case nil: break
        }
    }

    private func failRead(_ token: UInt64, _ rejection: ReadRejection, _ delegate: some HostedReplicaDelegate)
    {
        let code: ProblemCode =
            switch rejection {
            case .noLeader: .noLeader
            case .noQuorum: .noQuorum
            case .overloaded: .overloaded
            }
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
        if let instance = row.instanceKey { health.instanceChanged(instance) }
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
        health.restart()
        for row in waiters.rows { coordination.retryOldest(at: row) }
        delegates.state?.stateReplaced()
        waiters.wakeAll()
        coordination.stateReplaced()
    }

    package func wakeReaders(of inbox: String) { inboxes.wake(inbox) }

    /// Whether a response or stream may be waiting for its client to read.
    package var hasOutput: Bool { !watches.isEmpty || streams.count > 0 || writes.hasDeferredResponses }

    // MARK: Shutdown

    /// Whether no request waits for this replica.
    package var isIdle: Bool {
        core.pending.isEmpty && waiters.isEmpty && calls.pendingCount == 0 && deferred.isEmpty
            && heartbeats.isIdle
    }

    /// Ends all waiting requests and streams at shutdown.
    func endLongRequests() {
        invariant(environment.isDraining, "new long requests would take their place")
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
