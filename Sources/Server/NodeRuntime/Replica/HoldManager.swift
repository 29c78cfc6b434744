import API
import Consensus
import HTTP
import NodeCore
import Primitives
import Replication
import Store

/// Renews leases for as long as their clients stay connected (`?hold`), and releases them afterwards.
final class HoldManager: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let responder: Responder
    private let permissions: PermissionChecker
    private let submitter: CommandSubmitter
    /// What is held for as long as a client stays connected.
    private var table = Holds()
    /// When something that is held must be seen to.
    private var deadline = Instant.never

    init(
        environment: NodeEnvironment, core: ReplicaCore, transport: any ClientTransport, responder: Responder,
        permissions: PermissionChecker, submitter: CommandSubmitter
    ) {
        self.environment = environment
        self.core = core
        self.transport = transport
        self.responder = responder
        self.permissions = permissions
        self.submitter = submitter
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in deadline }
        scheduler.on(.timers) { [self] in if deadline <= now { renewDue() } }
        scheduler.onRequestClosed { [self] in if !table.isEmpty { remove($0) } }
    }

    var isEmpty: Bool { table.isEmpty }
    var handles: [RequestHandle] { table.handles }

    func hold(of handle: RequestHandle) -> Hold? { table[handle] }

    /// Ends the stream of a lease that is gone.
    func rowChanged(_ row: RowKey) {
        guard !table.isEmpty else { return }
        for handle in table.handles(holding: row) {
            if let hold = table[handle] { check(handle, hold) }
        }
    }

    func stateReplaced() {
        for handle in table.handles {
            if let hold = table[handle] { check(handle, hold) }
            sendAssignment(to: handle)
        }
    }

    /// Begins to hold a lease for a client, with the answer as the stream's first line.
    func begin(
        _ lease: Lease, _ plan: WritePlan, _ request: RequestID, on handle: RequestHandle,
        _ response: HTTP.Response, _ member: HeldMember?
    ) {
        guard let options = plan.hold else { return }
        let isHeld = submitter.isHeld(by: request)
        let end: CoordinationCommand? =
            !options.endsAtOnce ? nil : isHeld ? .abandon(request) : .act(AnyAction(RevokeLease(id: lease.id)))
        if let end, let denial = permissions.denial(ofEnd: end, on: handle) {
            return responder.send(
                handle,
                responder.api.problem(
                    NativeAPI.problem(denial), traits: plan.traits, context: core.responseContext()))
        }
        responder.recordResponse(on: handle, response)
        var head = responder.nativeAPI.renderHold(response)
        responder.addHeaders(to: &head, for: handle)
        guard transport.beginStream(handle, head) else {
            if let end { submitter.submitInternal(end) }
            return
        }
        transport.watch(handle)
        let timeToLive = Instant.Span.milliseconds(Int(lease.terms.timeToLive))
        // It is renewed at once, which tells exactly until when it is held.
        table[handle] = Hold(
            lease: lease.id, seat: isHeld ? request : nil, timeToLive: timeToLive, atEnd: end, renewAt: now,
            isSafeUntil: now + timeToLive, member: member)
        deadline = now
        sendAssignment(to: handle)
    }

    /// Renews what is due, and ends what can't be known to be held any more.
    private func renewDue() {
        for handle in table.takeDue(at: now) {
            guard var hold = table[handle] else { continue }
            if hold.isSafeUntil <= now {
                end(
                    handle, .leaseNotFound,
                    "lease '\(hold.lease)' could not be renewed in time: it may have expired")
                continue
            }
            var isSilent = hold.renewAt <= now && transport.silence(of: handle) > LongPollManager.maxSilence
            if isPlanted(.renewsForVanished) { isSilent = false }
            if isSilent {
                // What is held must not outlast a client that has vanished by more than its time to live.
                hold.renewAt = now + min(Self.renewalInterval(hold.timeToLive), .seconds(1))
            } else if hold.renewAt <= now {
                let token = core.pending.insert(.renewal(handle, since: now))
                submitter.submit(
                    .act(RenewLease(id: hold.lease, timeToLive: nil)), token: token,
                    id: core.nextRequestID(), deadline: hold.isSafeUntil, on: nil)
                hold.renewAt = now + Self.renewalInterval(hold.timeToLive)
            }
            table[handle] = hold
        }
        deadline = table.nextDue()
    }

    /// A third of the time to live, so that two may fail; and often enough to be a sign of life.
    private static func renewalInterval(_ timeToLive: Instant.Span) -> Instant.Span {
        min(.milliseconds(Int(timeToLive.milliseconds / 3)), .seconds(10))
    }

    func finishRenewal(of handle: RequestHandle, since start: Instant, _ outcome: Outcome) {
        guard var hold = table[handle] else { return }
        guard case .coordinated(.lease(.renewed(let lease))) = outcome else {
            return endLost(handle, hold)
        }
        if let seat = hold.seat, !submitter.isHeld(by: seat) {
            return end(handle, .notHolder, "it was taken away")
        }
        hold.timeToLive = .milliseconds(Int(lease.terms.timeToLive))
        hold.isSafeUntil = start + hold.timeToLive
        table[handle] = hold
        deadline = table.nextDue()
        let line = responder.nativeAPI.holdLine(
            lease: lease.id, renewedAt: wall, remaining: (hold.isSafeUntil - now).milliseconds)
        if !transport.write(handle, line) {
            end(handle, .overloaded, "the client does not read")
        }
    }

    private func check(_ handle: RequestHandle, _ hold: Hold) {
        guard let lease = core.node.replica.keyspace.lease(hold.lease) else {
            return endLost(handle, hold)
        }
        let timeToLive = Instant.Span.milliseconds(Int(lease.terms.timeToLive))
        guard timeToLive != hold.timeToLive else { return }
        // It was given another time, perhaps one that is over before the next renewal.
        var hold = hold
        hold.timeToLive = timeToLive
        hold.isSafeUntil = min(hold.isSafeUntil, now + timeToLive)
        hold.renewAt = now
        table[handle] = hold
        deadline = now
    }

    /// Ends the stream of a lease that has ended.
    private func endLost(_ handle: RequestHandle, _ hold: Hold) {
        guard let member = hold.member,
            core.node.replica.keyspace.groupMember(member.worker, of: member.group) != nil
        else { return end(handle, .leaseNotFound, "lease '\(hold.lease)' has ended") }
        end(handle, .memberFenced, NativeAPI.fencedDetail(worker: member.worker, group: member.group))
    }

    /// Ends a stream with a problem: what it held is not held any more, or not for certain.
    func end(_ handle: RequestHandle, _ code: ProblemCode, _ detail: String) {
        table[handle] = nil
        let line = responder.nativeAPI.errorLine(code, detail: detail, context: core.responseContext())
        transport.watch(handle, false)
        transport.endStream(handle, line)
    }

    /// A client is gone for which something was held.
    private func remove(_ handle: RequestHandle) {
        guard let hold = table[handle] else { return }
        table[handle] = nil
        release(hold, of: handle)
    }

    /// Gives up what was held. If other users have attached something meanwhile, the lease is left to expire.
    func release(_ hold: Hold, of handle: RequestHandle) {
        guard let command = hold.atEnd, permissions.denial(ofEnd: command, on: handle) == nil else { return }
        submitter.submitInternal(command)
    }

    /// Ends everything that is held: the node stops.
    func endAll() {
        for handle in table.handles {
            remove(handle)
            transport.endStream(handle, responder.nativeAPI.byeLine())
        }
    }

    /// The lease under which an outcome gave something that may be held.
    func heldLease(_ outcome: Outcome) -> Lease? {
        switch outcome {
        case .coordinated(.lease(.granted(let lease))), .coordinated(.lease(.renewed(let lease))): lease
        case .coordinated(.seat(.granted(let grant))): grant.lease
        case .coordinated(.participant(.registered(_, let lease, _))): lease
        case .coordinated(.done(let result)):
            if case .joined(_, let lease, _)? = result.value as? GroupOutcome { lease } else { nil }
        case .coordinated(.task(.registered(let worker, _))): core.node.replica.keyspace.lease(worker.lease)
        default: nil
        }
    }

    /// A member's assignment has changed.
    func groupMemberChanged(_ row: RowKey) {
        guard !table.isEmpty, let lease = core.node.replica.keyspace.lease(ofMemberAt: row) else { return }
        for handle in table.handles(holding: RowKey(.lease, lease)) { sendAssignment(to: handle) }
    }

    /// Tells a stream what its member owns, if it does not know that yet. Of several changes in one turn the
    /// last one is told: none of them matters by itself, since nothing is another member's before this one
    /// has acknowledged a generation without it.
    private func sendAssignment(to handle: RequestHandle) {
        guard var hold = table[handle], var member = hold.member,
            // A fenced process must not learn its successor's tokens.
            core.node.replica.keyspace.groupMember(member.worker, of: member.group)?.lease == hold.lease,
            let assignment = core.node.replica.keyspace.assignment(of: member.worker, in: member.group),
            assignment.generation > member.generation
        else { return }
        member.generation = assignment.generation
        hold.member = member
        table[handle] = hold
        if !transport.write(handle, responder.nativeAPI.assignmentLine(assignment)) {
            end(handle, .overloaded, "the client does not read")
        }
    }
}

extension HeldMember {
    /// The member that a request has made or renewed, if it has.
    init?(_ outcome: Outcome) {
        guard case .joined(let assignment, _, _)? = outcome.given(GroupOutcome.self) else { return nil }
        self.init(
            group: assignment.group, worker: assignment.worker, generation: assignment.generation)
    }
}
