import API
import Admission
import NodeServices
import Primitives
import Replication
import Store

/// Runs the turns of one carried shard, within those of its group.
///
/// A plain put or get only touches the shard. It gets a whole turn if it has requests that wait or stream, if
/// a command has changed a resource, or if a timer is due.
final class CarriedShardTurn: EffectPerformer {
    let shard: HostedShard
    let record: (id: ShardID, epoch: UInt64)
    /// Marks the tokens of the shard's requests.
    let number: UInt64
    private let components: ShardComponents
    private let group: NodeEnvironment
    private let resources: ResourceLimitEnforcer
    private let limiter: StoreLimiter
    private let evictor: ClientEvictor
    private var quotas: QuotaDivider

    /// The number of the group's turn in which the shard was last touched.
    private var touchedIn: UInt64 = 0
    /// Whether the shard is in its host's list of those that get a whole turn, have effects, or have clients.
    var isAwake: Bool = false
    var hasEffects: Bool = false
    var isBusy: Bool = false
    /// Whether the shard is in its host's list of those for which the scheduler has run a step.
    var isResumed: Bool = false
    /// Whether a call that may be queued concerns more than a key, so that its steps need whole turns.
    var hasResourceCalls: Bool = false
    private(set) var nextTurn: Instant = .zero
    private(set) var hasOutput: Bool = false
    private var seenIndex: LogIndex = .zero
    private var nextLimitCheck: Instant = .zero
    private var hasEvicted: Bool = false

    init(_ shard: HostedShard, number: UInt64, group: NodeEnvironment, resources: ResourceLimitEnforcer) {
        let base: BaseComponents = shard.components.base
        self.shard = shard
        record = (shard.entry.shardID, shard.entry.residence.epoch)
        self.number = number
        components = shard.components
        self.group = group
        self.resources = resources
        limiter = StoreLimiter(core: base.core, submitter: base.submitter)
        quotas = QuotaDivider(core: base.core, submitter: base.submitter)
        evictor = ClientEvictor(
            core: base.core, streams: base.streams, responder: base.responder,
            reaper: components.handlers.reaper)
        base.admissionHost.authority = shard.mirror
        base.permissions.assessAuthState()
        base.responder.onClosed = { [unowned turn = components.turn] in turn.requestClosed($0) }
        components.handlers.longPolls.onDue = { [unowned self] in
            components.clients.resumer.resume($0, isOver: $1)
        }
    }

    /// Gives the components the time of the group's turn. Every input to them must follow this call.
    func touch(in turn: UInt64) {
        guard exchange(&touchedIn, with: turn) != turn else { return }
        if shard.environment.follow(group) { components.base.responder.updateMemberNames() }
        components.turn.begin()
    }

    var isQuiet: Bool { !hasResourceCalls && components.turn.isQuiet }
    var hasClients: Bool { !components.turn.isQuiet }
    var hasLeft: Bool { shard.environment.hasShardLeft }
    var isDrained: Bool { components.clients.drain.isDrained }

    /// Whether a shard with clients needs a turn, although it has had no input.
    func isDue(at now: Instant) -> Bool { shard.core.appliedIndex != seenIndex || deadline <= now }

    var deadline: Instant { hasOutput ? min(nextTurn, nextWork) : nextTurn }

    private var nextWork: Instant {
        min(components.turn.deadline, shard.mirror.deadline, components.clients.drain.deadline)
    }

    // MARK: The steps of a whole turn

    func runTimers() {
        components.turn.runTimers()
        shard.mirror.advance()
        guard nextLimitCheck <= shard.now else { return }
        nextLimitCheck = shard.now + ResourceMonitor.checkInterval
        resources.enforceLimits(of: limiter)
        quotas.advance(for: shard.entry.sharding)
    }

    /// `drain` is that of the group. The shard sleeps until `latest` at most.
    func finish(following drain: DrainCoordinator, sleepingUntil latest: Instant) {
        let outOfService: OutOfService? = shard.core.outOfService
        if exchange(&hasEvicted, with: outOfService != nil) == false, let outOfService {
            evictor.endClientRequests(outOfService)
        }
        components.turn.settle()
        components.turn.deliver()
        if hasLeft, shard.hasHolds { shard.detachHolds() }
        if hasLeft || group.isDraining {
            components.clients.drain.awaitsDownloads = hasLeft || drain.awaitsDownloads
            components.clients.drain.beginForShard(at: drain.began ?? shard.now)
            components.clients.drain.advance()
        }
        if components.base.admission.scheduler.pendingCount == 0 { hasResourceCalls = false }
        seenIndex = shard.core.appliedIndex
        hasOutput = components.turn.hasOutput
        nextTurn = min(nextWork, latest)
    }

    // MARK: Effects

    func perform(client effect: ReplicaEffect) {
        if !hasEffects { components.turn.reauthorizer.reauthorizeIfDue() }
        components.handlers.perform(effect, self)
    }

    func finishEffects() { components.handlers.finishReads(self) }

    func perform(_: NodeEffect) {}
    var spaceRejection: (code: ProblemCode, detail: String?) { resources.rejectionReason }

    func resume(_ request: PendingRequest, failure: ProblemCode?) {
        components.clients.resumer.resume(request, failure: failure)
    }
}
