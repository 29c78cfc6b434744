package import Primitives
package import Store

/// Which node applies the client's limits to a call.
package enum Metering: Equatable, Sendable {
    case local
    /// This node counts the call and relays it. If `defersRenewals`, the replica can be asked whether a call
    /// that is over a limit is a renewal.
    case relaying(defersRenewals: Bool)
    /// The call will be counted where it is served, unless it is denied here.
    case denialsOnly
    /// The call is not counted here, for example because its relay has counted it.
    case unmetered
}

/// A call's caller, permissions, share of the limits and audit record, from its arrival to its end.
///
/// Each API's call object is a subclass, so that a ticket needs no allocation of its own.
open class Ticket {
    package final let client: ClientInfo
    /// The user for the audit log: the caller, or an existing user that the client claimed to be.
    package final var principal: Principal?
    /// The caller, as of the last check that it passed.
    package final var caller: ResolvedPrincipal?
    /// The caller with the permissions that it had at the start of the call.
    package internal(set) final var initialCaller: ResolvedPrincipal?
    /// The permissions that the caller must keep while the call is open.
    package final var heldPermissions: [RequiredPermission] = []
    /// The keys to which the response was restricted, and the permission that selected them.
    package final var visibleRanges: (keys: ReadableRanges, permission: Permission)?
    /// Whether the call waits in admission, which will check it again.
    package internal(set) final var isSuspended: Bool = false
    /// On a namespace's port, the version of the node's permissions when the call arrived.
    package final var accessVersion: UInt64 = 0

    package final var metering: Metering = .local
    /// The limit that a relayed call exceeds. The replica serves the call only if it is a renewal.
    package final var deferredLimit: LimitExceeded?
    final var isCounted: Bool = false
    /// Nil while the client has no limits.
    private(set) final var usage: ClientUsage?
    private final var slots: SlotCounts = SlotCounts()

    /// Whether the call tries to change something. Renewals do not count.
    package final var isMutating: Bool = false
    package final var auditDetails: AuditDetails = AuditDetails()
    /// Whether the outcome has been counted and audited.
    package private(set) final var isConcluded: Bool = false
    private final var hasUnconfirmedDenial: Bool = false

    /// When the client stops waiting. No work starts for the call afterwards.
    package final var deadline: Instant = .never
    package final var startedAt: Instant = .zero
    /// The key, or the start of the range, that the call reads or imports.
    package final var readKey: [UInt8]?
    /// Whether the call was an ordinary one that sustained overload has shed. Its transport may then reject
    /// similar calls itself.
    package internal(set) final var isExcess: Bool = false
    /// How many calls the transport has rejected since it last passed one on.
    package final var earlierRejections: Int = 0
    /// Nil until the call has been scheduled.
    final var flow: Flow?
    final var requestBytes: Int = 0
    /// Whether ``ResponseMemory`` counts the unsent output.
    final var isTracked: Bool = false

    package init(client: ClientInfo) { self.client = client }

    /// The route or method, for the slow-request log.
    open var operationName: String { "a request" }

    /// The key to which the call's cost is attributed.
    open var firstKey: [UInt8]? { readKey ?? auditDetails.names.first }

    // MARK: Accounting

    /// The client whose limits the call counts against.
    package final var consumer: RateLimitKey {
        caller.map { .user($0.principal.user) } ?? .address(client.address)
    }

    /// Whether the client has limits, which need the exact size of its responses.
    package final var hasLimits: Bool { usage != nil }

    /// Counts bytes that no ``ConnectionMeter`` sees.
    package final func charge(bytes: Int) { usage?.charge(bytes: bytes) }

    package final func holds(_ slot: Slot) -> Bool { slots[slot] > 0 }

    /// Takes one of the client's watches or waiters, or returns the limit that forbids it.
    package final func acquire(_ slot: Slot) -> LimitExceeded? {
        if let exceeded = usage?.acquire(slot) { return exceeded }
        slots[slot] += 1
        return nil
    }

    package final func release(_ slot: Slot) {
        invariant(holds(slot), "a call released a slot that it does not hold")
        slots[slot] -= 1
        usage?.release(slot)
    }

    /// Releases all slots at the end of the call, and stops charging it.
    package final func closeAccount() {
        move(to: nil)
        slots = SlotCounts()
    }

    final func move(to account: ClientUsage?) {
        guard account !== usage else { return }
        usage?.add(slots, times: -1)
        usage = account
        usage?.add(slots, times: 1)
    }

    // MARK: Metrics and the audit log

    /// Marks the call as a change of these resources.
    package final func audit(_ names: [[UInt8]] = []) {
        isMutating = true
        auditDetails.setNames(names)
    }

    /// Marks the call as a change of these keys.
    package final func audit(keys: [[UInt8]]) {
        audit(keys)
        auditDetails.namesKeys = true
    }

    /// Clients take a denial as final, so one that newer state could overturn is reported as an outage. It is
    /// still audited.
    package final func refusalWithoutQuorum(_ refusal: Refusal) -> Refusal {
        switch refusal {
        case .unauthenticated(.unknownToken), .unauthenticated(.wrongPassword), .denied(.denied):
            hasUnconfirmedDenial = true
            // Its record must not displace those of changes.
            auditDetails.isUnchanged = true
            return .unconfirmedDenial
        default: return refusal
        }
    }

    /// Reports the call's outcome once: always to the metrics, and to the audit log if the call is a change
    /// or was denied.
    package final func conclude(isDenied: Bool, count: () -> Void, audit: () -> Void) {
        guard !isConcluded else { return }
        isConcluded = true
        count()
        if isMutating || isDenied || hasUnconfirmedDenial { audit() }
    }
}
