// Describes etcd calls to admission, and translates its refusals.

package import Admission
package import Store

extension EtcdCall: CallDescription, QueueableCall {
    package var isOpen: Bool { !isFinished }
    package var ticket: Ticket { self }
    package var credentials: Credentials { token.map(Credentials.init(bearerToken:)) ?? .none }
    package var identityRule: IdentityRule { method.isPublic ? .never : .whileAuthIsEnabled }
    package var offersIdentity: Bool { token != nil && !method.isPublic }
    package var exposure: Exposure { method.isPublic && method != .authenticate ? .nothing : .data }
    package var size: Int { receivedBytes }

    package var mayWrite: Bool {
        switch method {
        case .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke, .importKeys: true
        case .lock, .unlock, .campaign, .proclaim, .resign: true
        default: false
        }
    }

    package var declaredClass: CallClass {
        switch method {
        case .status, .healthCheck, .healthWatch, .memberList: return .probe
        // The stream is admitted before its first operation arrives.
        case .leaseKeepAlive: return .renewal
        case .watch, .observe: return .watch
        case .lock, .campaign: return .waiter
        default: break
        }
        switch method.route.service {
        case .auth, .cluster, .maintenance: return .administration
        default: return .ordinary
        }
    }

    package var operation: Operation? {
        guard method != .put, method != .range else { return nil }
        if case .txn(let request) = decoded?.request { return request.operation }
        return try? unreadRequest.flatMap { try operation(in: MessageReader($0, encoding)) }
    }

    private func operation(in fields: MessageReader) throws(EtcdError) -> Operation? {
        let deleted: KeyRange
        switch method {
        case .leaseRevoke: return .act(RevokeLease(id: LeaseNumber.id(of: try fields.int64(1, "ID"))))
        case .txn: return try TxnRequest(fields).operation
        case .deleteRange: deleted = try DeleteRangeRequest(fields).range
        case .unlock: deleted = .only(try fields.bytes(1, "key"))
        case .resign: deleted = .only(try fields.message(1, "leader")?.bytes(2, "key") ?? [])
        default: return nil
        }
        return .act(ApplyRangeTransaction(RangeTransaction(then: [.delete(deleted, returnsPrevious: false)])))
    }
}

extension EtcdError {
    init(_ refusal: Refusal) {
        switch refusal {
        case .transport(.undecided): self = .noLeader
        case .transport(let violation): self.init(.unauthenticated, violation.explanation)
        case .shuttingDown: self = .stopped
        case .outOfService(let reason), .unavailable(let reason): self.init(.unavailable, reason)
        case .notCaughtUp, .unconfirmedDenial: self = .noLeader
        // Clients retry only this code.
        case .overloaded(let overload): self.init(.unavailable, overload.explanation)
        case .tooManyWaiting, .passwordUnchecked: self = .tooManyRequests
        case .limited(let exceeded):
            self = .tooManyRequests
            retryAfter = exceeded.retryAfter
        case .unauthenticated(.noCredentials): self = .emptyUserName
        case .unauthenticated(.unknownCertificate), .unauthenticated(.certificateOfRemovedUser):
            self = .permissionDenied
        case .unauthenticated: self = .invalidToken
        case .denied(let rejection): self.init(rejection)
        }
    }
}
