package import API
package import Admission
package import NodeServices

/// Ties the tickets of native requests to their connections.
package final class RequestAccounts: EnvironmentAccess {
    package let environment: NodeEnvironment
    package let accounting: any ConnectionAccounting
    private let admission: AdmissionControl
    private let inFlight: InFlightRequests
    private let refusals: RefusalResponder

    init(
        admission: AdmissionControl, accounting: any ConnectionAccounting, inFlight: InFlightRequests,
        refusals: RefusalResponder
    ) {
        environment = refusals.environment
        self.admission = admission
        self.accounting = accounting
        self.inFlight = inFlight
        self.refusals = refusals
    }

    package func settle() { admission.limiter.settle(at: now, hasLimits: admission.access.hasLimits) }

    /// Returns whether the client may start another long-lived request, and rejects the request if not.
    package func mayBegin(_ slot: Slot, on handle: RequestHandle, _ traits: RequestTraits) -> Bool {
        guard let ticket = inFlight.last(on: handle), !ticket.holds(slot) else { return true }
        // A long poll has become a stream.
        if ticket.holds(.waiter) { ticket.release(.waiter) }
        if let exceeded = ticket.acquire(slot) {
            refusals.send(.limited(exceeded), of: ticket, traits, on: handle)
            return false
        }
        accounting.closeAccount(of: ticket, after: handle)
        return true
    }

    /// Ends the wait of a request whose response goes on as a hold.
    package func endWait(on handle: RequestHandle) {
        if let ticket = inFlight.last(on: handle), ticket.holds(.waiter) { ticket.release(.waiter) }
    }

    /// Applies changed limits to an open request.
    func update(_ ticket: Ticket, on handle: RequestHandle) {
        if let account = admission.updateAccount(of: ticket) {
            accounting.assignConnection(of: handle, to: account)
        }
    }
}
