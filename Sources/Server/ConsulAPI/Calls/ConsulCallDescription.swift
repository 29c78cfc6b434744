// Describes Consul calls to admission, and translates its refusals.

package import Admission
import HTTP
package import Primitives
package import Store

extension ConsulCall: CallDescription, QueueableCall {
    package var isOpen: Bool { !isFinished }
    package var mayWrite: Bool { request.method != .get }
    package var ticket: Ticket { self }
    package var credentials: Credentials { token.map(Credentials.init(bearerToken:)) ?? .none }
    /// Health probes ask for the leader without a token.
    package var identityRule: IdentityRule {
        route == .leader || route == .root || parseError != nil ? .never : .whileAuthIsEnabled
    }
    package var offersIdentity: Bool { token != nil }
    package var exposure: Exposure { .data }
    package var size: Int { request.body.count }
    package var socketWait: Instant.TimeAmount { request.socketWait }
    package var occupiesConnection: Bool { true }

    package var declaredClass: CallClass {
        switch route {
        case .leader?, .root?: .probe
        case .peers?: .administration
        default: has("index") ? .waiter : .ordinary
        }
    }

    package var hasRenewalRoute: Bool {
        switch route {
        case .registerService?, .updateCheck?: true
        case .key?: has("release")
        default: false
        }
    }

    package var operation: Operation? { (try? action()).map { .act($0) } }

    private func action() throws(ConsulError) -> (any Action)? {
        guard let route, parseError == nil, request.method == .put else { return nil }
        switch route {
        case .key: return ApplyKeyOperations([try KeyEndpoints.operation(of: self)])
        case .transaction:
            let operations: [KeyOperation] = try bodyOperations()
            return operations.isEmpty ? nil : ApplyKeyOperations(operations)
        case .renewSession: return RenewLease(id: try SessionEndpoints.id(in: self), timeToLive: nil)
        case .destroySession: return RevokeLease(id: try SessionEndpoints.id(in: self))
        default: return try AgentWrites(call: self).action(of: route)
        }
    }
}

extension ConsulError {
    init(_ refusal: Refusal) {
        switch refusal {
        case .transport(.undecided): self = .noLeader
        case .transport(let violation): self.init(403, violation.explanation)
        case .shuttingDown: self = .unavailable("shutting_down: The node is stopping.")
        case .outOfService(let reason), .unavailable(let reason): self = .unavailable(reason)
        case .notCaughtUp, .unconfirmedDenial: self = .noLeader
        case .overloaded(let overload): self = .unavailable(overload.explanation)
        case .tooManyWaiting, .passwordUnchecked: self = .rateLimited
        case .limited(let exceeded):
            self = ConsulError(
                Self.rateLimited.status,
                "\(Self.rateLimited.message) (\(exceeded.limit.rawValue): \(exceeded.maximum))")
        case .unauthenticated(.noCredentials), .unauthenticated(.unknownCertificate): self = .missingToken
        case .unauthenticated: self = .unknownToken
        case .denied(let rejection): self.init(rejection)
        }
    }
}
