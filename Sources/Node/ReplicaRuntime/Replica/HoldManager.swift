import API
import HTTP
package import NodeServices
package import Primitives
import Store

/// Renews leases for as long as their clients stay connected (`?hold`), and releases them afterwards.
package final class HoldManager: EnvironmentAccess {
    private static let retryDelay: Instant.TimeAmount = .milliseconds(250)

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let responder: Responder
    private let permissions: PermissionChecker
    private let submitter: CommandSubmitter
    /// The holds: leases that this node renews for as long as their clients stay connected.
    private var table = LeaseHolds()
    /// When the next lease must be renewed for a connected client.
    private(set) var deadline = Instant.never

    init(core: ReplicaCore, responder: Responder, permissions: PermissionChecker, submitter: CommandSubmitter)
    {
        environment = core.environment
        self.core = core
        transport = responder.transport
        inFlight = responder.inFlight
        self.responder = responder
        self.permissions = permissions
        self.submitter = submitter
    }

    func requestClosed(_ handle: RequestHandle) { if !table.isEmpty { remove(handle) } }

    package var isEmpty: Bool { table.isEmpty }
    var handles: [RequestHandle] { table.handles }

    func hold(of handle: RequestHandle) -> LeaseHold? { table[handle] }

    /// Called when the resource `row` changes. If it is a lease that no longer exists, ends the streams that
    /// kept it alive.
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

    /// Starts renewing a lease for as long as its client stays connected. The write's response becomes the
    /// first line of the client's stream.
    func begin(
        _ lease: Lease, _ plan: WritePlan, _ request: RequestID, on handle: RequestHandle,
        _ response: HTTP.Response, _ member: HeldMember?
    ) {
        guard let options = plan.hold else { return }
        let origin = transport.origin(of: handle)
        let resumed = origin?.hold
        let lockRequest = resumed?.lockRequest ?? (submitter.isHeld(by: request) ? request : nil)
        let end: CoordinationCommand? =
            !(resumed?.releasesOnDisconnect ?? options.revokesOnDisconnect)
            ? nil : lockRequest.map { .abandon($0) } ?? .act(AnyAction(RevokeLease(id: lease.id)))
        if let end, let denial = permissions.denial(ofEnd: end, on: handle) {
            return responder.send(
                handle,
                responder.api.problem(
                    HTTPAPI.problem(denial), traits: plan.traits, context: core.responseContext()))
        }
        let grantedAfter: Instant = inFlight[handle]?.grantedAfter ?? now
        responder.recordResponse(on: handle, response)
        var head = responder.api.renderHold(response)
        responder.addHeaders(to: &head, for: handle)
        let timeToLive = Instant.TimeAmount.milliseconds(Int(lease.settings.timeToLive))
        // Renew immediately, to learn exactly how long the lease is valid.
        let hold = LeaseHold(
            lease: lease.id, lockRequest: lockRequest, timeToLive: timeToLive, onDisconnect: end,
            renewAt: now,
            validUntil: grantedAfter + timeToLive, member: resumed?.member ?? member)
        if origin != nil { head.addField(HoldDescriptor.header, HoldDescriptor(hold, at: now).encoded) }
        guard transport.beginStream(handle, head) else {
            // The client has not learned of the lock, so it can't be using it.
            if resumed == nil, let lockRequest { return submitter.abandon(lockRequest) }
            // The client of a continued hold may still be running.
            if let end, resumed == nil || origin?.hasClientClosed == true { submitter.submitInternal(end) }
            return
        }
        transport.watch(handle)
        table[handle] = hold
        deadline = now
        sendAssignment(to: handle)
    }

    /// Renews the connected clients' leases that are due, and ends the streams of leases that may have
    /// expired.
    func renewDue() {
        guard deadline <= now else { return }
        for handle in table.takeDue(at: now) {
            guard var hold = table[handle] else { continue }
            if hold.validUntil <= now {
                end(
                    handle, .leaseNotFound,
                    "lease '\(hold.lease)' could not be renewed in time: it may have expired")
                continue
            }
            var isSilent = hold.renewAt <= now && transport.silence(of: handle) > LongPollManager.maxSilence
            if isPlanted(.renewsForVanished) { isSilent = false }
            if isSilent {
                // The client is unresponsive. Postpone the renewal, so that the lease does not outlive a dead
                // client by more than its time to live.
                hold.renewAt = now + min(Self.renewalInterval(hold.timeToLive), .seconds(1))
            } else if hold.renewAt <= now {
                let token = core.pending.insert(.renewal(handle, since: now))
                submitter.submit(
                    .act(RenewLease(id: hold.lease, timeToLive: nil)), token: token,
                    id: core.nextRequestID(), deadline: hold.validUntil, on: nil)
                hold.renewAt = now + Self.renewalInterval(hold.timeToLive)
            }
            table[handle] = hold
        }
        deadline = table.nextDue()
    }

    /// Returns the time between renewals: a third of the time to live, so that two renewals may fail, and at
    /// most ten seconds, so that renewals also serve as a heartbeat.
    package static func renewalInterval(_ timeToLive: Instant.TimeAmount) -> Instant.TimeAmount {
        min(.milliseconds(Int(timeToLive.milliseconds / 3)), .seconds(10))
    }

    /// Repeats a failed renewal soon, since the next regular one may be too late.
    func retryRenewal(of handle: RequestHandle) {
        guard var hold = table[handle] else { return }
        hold.renewAt = min(hold.renewAt, now + Self.retryDelay)
        table[handle] = hold
        deadline = table.nextDue()
    }

    /// Whether a hold should wait for this node to find a leader again. It leaves its client a third of the
    /// TTL to renew elsewhere. A group member needs current assignments, and a relay fails over itself.
    func canAwaitLeader(_ handle: RequestHandle) -> Bool {
        guard let hold = table[handle], hold.member == nil, transport.origin(of: handle) == nil else {
            return false
        }
        return (hold.validUntil - now) * 3 > hold.timeToLive
    }

    func finishRenewal(of handle: RequestHandle, since start: Instant, _ outcome: Outcome) {
        guard var hold = table[handle] else { return }
        guard case .coordinated(.lease(.renewed(let lease))) = outcome else {
            return endLost(handle, hold)
        }
        if let lock = hold.lockRequest, !submitter.isHeld(by: lock) {
            return end(handle, .notHolder, "the held resource was released or revoked by another request")
        }
        hold.timeToLive = .milliseconds(Int(lease.settings.timeToLive))
        hold.validUntil = start + hold.timeToLive
        table[handle] = hold
        deadline = table.nextDue()
        let line = responder.api.holdLine(
            lease: lease.id, renewedAt: wall, remaining: (hold.validUntil - now).milliseconds)
        write(line, to: handle)
    }

    private func write(_ line: [UInt8], to handle: RequestHandle) {
        // End the stream only if the client is connected but not reading. After a disconnect, the
        // closing of the connection releases the lease.
        guard !transport.write(handle, line), transport.isStreaming(handle) else { return }
        end(handle, .overloaded, "the client is not reading the stream")
    }

    private func check(_ handle: RequestHandle, _ hold: LeaseHold) {
        guard let lease = core.keyspace.lease(hold.lease), !lease.isExpiring else {
            return endLost(handle, hold)
        }
        let timeToLive = Instant.TimeAmount.milliseconds(Int(lease.settings.timeToLive))
        guard timeToLive != hold.timeToLive else { return }
        // The lease's time to live has changed. Reschedule the renewal, or the lease might expire first.
        var hold = hold
        hold.timeToLive = timeToLive
        hold.validUntil = min(hold.validUntil, now + timeToLive)
        hold.renewAt = now
        table[handle] = hold
        deadline = now
    }

    /// Ends a client's keep-alive stream because its lease no longer exists.
    private func endLost(_ handle: RequestHandle, _ hold: LeaseHold) {
        guard let member = hold.member,
            core.keyspace.groupMember(member.worker, of: member.group) != nil
        else { return end(handle, .leaseNotFound, "lease '\(hold.lease)' has ended") }
        end(handle, .memberFenced, HTTPAPI.fencedDetail(worker: member.worker, group: member.group))
    }

    /// Stops renewing a client's lease and ends its stream with an error, because the client has lost, or may
    /// have lost, the lease.
    func end(_ handle: RequestHandle, _ code: ProblemCode, _ detail: String) {
        table[handle] = nil
        // If only this replica has failed, the relaying node continues the hold at another one.
        if code.status >= 500, transport.origin(of: handle) != nil { return transport.close(handle) }
        let line = responder.api.errorLine(code, detail: detail, context: core.responseContext())
        transport.watch(handle, false)
        transport.endStream(handle, line)
    }

    /// Stops renewing the lease of a client that has disconnected, and releases the lease.
    private func remove(_ handle: RequestHandle) {
        guard let hold = table[handle] else { return }
        table[handle] = nil
        if transport.origin(of: handle)?.hasClientClosed ?? true { release(hold, of: handle) }
    }

    /// Stops renewing leases without releasing them, so that another replica can continue. A relaying node
    /// does that when its connection closes. Returns the holds of the clients that are connected directly.
    package func detachAll() -> [(handle: RequestHandle, hold: HoldDescriptor)] {
        table.handles.compactMap { handle in
            guard let hold = table[handle] else { return nil }
            table[handle] = nil
            if transport.origin(of: handle) == nil { return (handle, HoldDescriptor(hold, at: now)) }
            transport.close(handle)
            return nil
        }
    }

    /// Releases a lease that the node kept alive for a client. If other users have attached resources to the
    /// lease meanwhile, it is left to expire instead.
    func release(_ hold: LeaseHold, of handle: RequestHandle) {
        guard let command = hold.onDisconnect, permissions.denial(ofEnd: command, on: handle) == nil else {
            return
        }
        submitter.submitInternal(command)
    }

    /// Ends all streams that keep a lease alive, at shutdown. Their clients are still running, so the
    /// leases stay, and can be renewed through another node.
    func endAll() {
        for handle in table.handles {
            table[handle] = nil
            if transport.origin(of: handle) != nil { transport.close(handle) }
            transport.endStream(handle, responder.api.shutdownLine())
        }
    }

    /// Returns the lease in a write's outcome, if the outcome has one that the node can keep alive for the
    /// client.
    func heldLease(_ outcome: Outcome) -> Lease? {
        switch outcome {
        case .coordinated(.lease(.granted(let lease))), .coordinated(.lease(.renewed(let lease))): lease
        case .coordinated(.lock(.granted(let grant))): grant.lease
        case .coordinated(.participant(.registered(_, let lease, _))): lease
        case .coordinated(.done(let result)):
            if case .joined(_, let lease, _)? = result.value as? GroupOutcome { lease } else { nil }
        case .coordinated(.task(.registered(let worker, _))): core.keyspace.lease(worker.lease)
        default: nil
        }
    }

    /// Called when a group member's partition assignment may have changed. Sends the new assignment on the
    /// member's stream.
    func groupMemberChanged(_ row: RowKey) {
        guard !table.isEmpty, let lease = core.keyspace.lease(ofMemberAt: row) else { return }
        for handle in table.handles(holding: RowKey(.lease, lease)) { sendAssignment(to: handle) }
    }

    /// Sends a group member's partition assignment on its stream, if it has changed. Of several changes in
    /// one event loop iteration, only the last is sent. Skipping is safe, because a partition moves only
    /// after its old owner has acknowledged an assignment without it.
    private func sendAssignment(to handle: RequestHandle) {
        guard var hold = table[handle], var member = hold.member,
            // If another process has taken over this member, the old process must not learn the new fencing
            // tokens.
            core.keyspace.groupMember(member.worker, of: member.group)?.lease == hold.lease,
            let assignment = core.keyspace.assignment(of: member.worker, in: member.group),
            assignment.generation > member.generation
        else { return }
        member.generation = assignment.generation
        hold.member = member
        table[handle] = hold
        write(responder.api.assignmentLine(assignment), to: handle)
    }
}

extension HeldMember {
    /// Creates the group member that a write added or renewed; nil for any other outcome.
    init?(_ outcome: Outcome) {
        guard case .joined(let assignment, _, _)? = outcome.output(GroupOutcome.self) else { return nil }
        self.init(
            group: assignment.group, worker: assignment.worker, generation: assignment.generation)
    }
}
