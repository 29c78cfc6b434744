package import Primitives
package import Store

/// What a call is for.
package enum CallClass: Sendable {
    case probe
    /// Renews, releases or completes something that the client holds.
    case renewal
    case administration
    case ordinary
    case watch
    /// May wait for a change, a lock or a message.
    case waiter

    /// A rate limit must not fail a probe, make a client lose a lock, or lock out an administrator.
    package var isRateLimitExempt: Bool { self == .probe || self == .renewal || self == .administration }

    /// Whether an operation only keeps or releases something. A large request is not even parsed.
    package static func isRenewal(
        _ operation: @autoclosure () -> Operation?, size: Int, in state: @autoclosure () -> Keyspace?
    ) -> Bool {
        guard size <= LeaseTraffic.maxBytes, let operation = operation() else { return false }
        return LeaseTraffic.includes(operation, in: state())
    }
}

/// When a call needs credentials.
package enum IdentityRule: Sendable {
    case never
    case whileAuthIsEnabled
    /// For calls that manage users, which are protected before authentication is enabled.
    case onceUsersExist
}

/// What a call reveals, which decides whether it waits for a node that has just started.
package enum Exposure: Sendable {
    case nothing
    case nodeStatus
    case data
}

/// A call as its API describes it. Each property is read only if a decision depends on it, so it may be
/// computed by parsing the request.
package protocol CallDescription {
    var ticket: Ticket { get }
    var credentials: Credentials { get }
    var identityRule: IdentityRule { get }
    var exposure: Exposure { get }
    /// The bytes of the request's body.
    var size: Int { get }
    /// The class that follows from the route or method. ``operation`` can make the call a renewal.
    var declaredClass: CallClass { get }
    /// The write that the call asks for; nil if it is invalid, or certainly renews nothing.
    var operation: Operation? { get }

    /// The permissions that are known before the call is served.
    var permissions: [RequiredPermission] { get }
    /// Whether the caller is identified even if it need not be, for the audit log and as an owner.
    var offersIdentity: Bool { get }
    /// The unparsed token and its connection's slot, if its verification may be cached.
    var cacheableToken: (slot: Int, text: ArraySlice<UInt8>)? { get }
    /// Whether a node that is out of service answers the call.
    var isDiagnostic: Bool { get }
    /// How long the call may wait for a replica that has just started or woken.
    var readinessTimeout: Instant.TimeAmount { get }
    /// Whether the call may write, judging by its method.
    var mayWrite: Bool { get }
    /// Whether the write may be a renewal with a sizeable body, such as a repeated registration. The body
    /// must not be parsed to find out.
    var hasRenewalRoute: Bool { get }
    /// How long the call may wait for its turn, besides the deadline of its ticket.
    var queueTimeout: Instant.TimeAmount { get }
    /// How long the call lay unread in its socket, which counts as time in the queue.
    var socketWait: Instant.TimeAmount { get }
    /// Whether the connection can carry no other call until this one has ended, as with HTTP/1.1.
    var occupiesConnection: Bool { get }
    /// The namespace to which the call is relayed.
    var relayedNamespace: String? { get }
    /// What the call waits for before it is relayed.
    var relayRequirement: Requirement? { get }
}

extension CallDescription {
    package var permissions: [RequiredPermission] { [] }
    package var offersIdentity: Bool { false }
    package var cacheableToken: (slot: Int, text: ArraySlice<UInt8>)? { nil }
    package var isDiagnostic: Bool { false }
    package var mayWrite: Bool { false }
    package var hasRenewalRoute: Bool { false }
    package var queueTimeout: Instant.TimeAmount { FairQueue.defaultMaxWait }
    package var socketWait: Instant.TimeAmount { .zero }
    package var occupiesConnection: Bool { false }
    package var relayedNamespace: String? { nil }
    package var relayRequirement: Requirement? { nil }
    package var readinessTimeout: Instant.TimeAmount { .seconds(2) }

    /// Returns the call's class. `state` is nil on a node that only relays the call.
    package func callClass(in state: @autoclosure () -> Keyspace?) -> CallClass {
        let declared: CallClass = declaredClass
        if declared.isRateLimitExempt { return declared }
        return CallClass.isRenewal(operation, size: size, in: state()) ? .renewal : declared
    }

    /// Returns the time by which a call that was read at `now` must have started.
    func startDeadline(at now: Instant) -> Instant {
        min(ticket.deadline, now + (max(CallScheduler.minTimeout, queueTimeout) - socketWait))
    }

    /// Whether only the body and the state can tell the call from a renewal.
    var mayBeRenewal: Bool { mayWrite && size <= LeaseTraffic.maxBytes && hasRenewalRoute }
}
