import API
import Admission
import NodeServices
import Primitives
import Replication
import Store

/// Makes sure that a grant, such as a lock or a claim, is current when it is sent, and bounds its validity.
///
/// A grant's timer starts on no replica before its entry exists. That entry follows, in the log, every write
/// whose outcome this node has handled earlier, so the time at which the node submitted such a write is a
/// lower bound on its own clock. The time at which the node applies the entry is none, because it may lag.
final class GrantVerifier: EnvironmentAccess {
    enum Verdict {
        /// The outcome may be sent. The validity is nil if it grants nothing.
        case current(GrantValidity?)
        case unproven
    }

    /// A shorter delay is ordinary, even for a receipt that lasts only a few milliseconds.
    private static let minDelay: Int64 = 500

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let responder: Responder
    private let submitter: CommandSubmitter

    init(core: ReplicaCore, responder: Responder, submitter: CommandSubmitter) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        inFlight = responder.inFlight
        self.responder = responder
        self.submitter = submitter
    }

    /// A grant is unproven if half of it may be over, or if it `mayHaveEnded` for another reason.
    func check(_ outcome: Outcome, of plan: WritePlan, on handle: RequestHandle, mayHaveEnded: Bool)
        -> Verdict
    {
        guard let action = plan.action, let duration = core.keyspace.duration(ofGrant: outcome, to: action)
        else { return .current(nil) }
        guard !mayHaveEnded, duration > 0, let request = inFlight[handle],
            age(of: request) <= max(duration / 2, Self.minDelay)
        else { return .unproven }
        return .current(validity(of: outcome, to: action, for: request, duration: duration))
    }

    private func age(of request: InFlightRequest) -> Int64 {
        (now - (request.grantedAfter ?? request.startedAt)).milliseconds
    }

    private func validity(
        of outcome: Outcome, to action: any Action, for request: InFlightRequest, duration: Int64
    ) -> GrantValidity {
        var validity: GrantValidity = GrantValidity(duration: duration)
        if let since = request.waitingSince, let granted = request.grantedAfter {
            validity = GrantValidity(
                duration: duration, waited: max(0, (granted - since).milliseconds), age: age(of: request))
        }
        for timer in core.keyspace.limitTimers(ofGrant: outcome, to: action) {
            validity.limit = min(
                validity.limit, core.node.replica.leastTimeLeft(on: timer, in: core.shard, at: now))
        }
        return validity
    }

    /// Renews an unproven grant. Calls `send` with what is left of it, or else rejects the request.
    func renew(
        _ outcome: Outcome, of plan: WritePlan, _ id: RequestID, on handle: RequestHandle,
        then send: @escaping (Outcome, GrantValidity?) -> Void
    ) {
        guard let action = plan.action else { return }
        let renewals: [(any Action)?] = core.keyspace.renewals(ofGrant: outcome, to: action)
        var results: [Result<Outcome, Problem>?] = renewals.map { _ in nil }
        var pending: Int = renewals.count { $0 != nil }
        inFlight[handle]?.grantedAfter = now
        guard pending > 0 else { return rejectEnded(plan, id, on: handle) }
        for case (let index, let renewal?) in renewals.enumerated() {
            submitter.submitInternal(renewal, deadline: now + plan.timeout) { [weak self] result in
                results[index] = result
                pending -= 1
                guard pending == 0 else { return }
                self?.finish(outcome, of: plan, id, renewals: results, on: handle, then: send)
            }
        }
    }

    private func finish(
        _ outcome: Outcome, of plan: WritePlan, _ id: RequestID,
        renewals results: [Result<Outcome, Problem>?],
        on handle: RequestHandle, then send: (Outcome, GrantValidity?) -> Void
    ) {
        guard transport.isWaiting(handle), let request = inFlight[handle], let action = plan.action else {
            return send(outcome, nil)
        }
        var durations: [Int64?] = []
        // A lease of the same ID may have taken the place of the granted one meanwhile.
        for (renewal, result) in zip(core.keyspace.renewals(ofGrant: outcome, to: action), results) {
            switch (renewal, result) {
            case (_, .failure?): return rejectUnconfirmed(plan, id, on: handle)
            // The usual error tells a holder what it has lost.
            case (_, .success(.rejected(let rejection))?) where outcome.isRenewal:
                return send(.rejected(rejection), nil)
            case (let renewal?, .success(let renewed)?):
                durations.append(core.keyspace.duration(ofGrant: renewed, to: renewal))
            default: durations.append(nil)
            }
        }
        guard let renewed = durations.compactMap({ $0 }).min(), renewed > 0 else {
            return rejectEnded(plan, id, on: handle)
        }
        let kept: Outcome = core.keyspace.updating(outcome.keepingGrants(where: durations.map { $0 != nil }))
        let duration: Int64 = min(renewed, core.keyspace.duration(ofGrant: kept, to: action) ?? renewed)
        guard age(of: request) < max(duration, Self.minDelay) else {
            return rejectUnconfirmed(plan, id, on: handle)
        }
        send(kept, validity(of: kept, to: action, for: request, duration: duration))
    }

    private func rejectEnded(_ plan: WritePlan, _ id: RequestID, on handle: RequestHandle) {
        let detail: String = "the request succeeded earlier, but what it was granted has ended since"
        responder.reject(handle, .grantEnded, plan.traits, detail: detail, requestID: id)
    }

    private func rejectUnconfirmed(_ plan: WritePlan, _ id: RequestID, on handle: RequestHandle) {
        let detail: String =
            "the request succeeded, but this node can't confirm that the grant is still valid"
        responder.reject(handle, .outcomeUnknown, plan.traits, detail: detail, requestID: id)
    }
}
