package import Admission
import Store

extension ProblemCode {
    package init(_ violation: TransportPolicy.Violation) {
        switch violation {
        case .unencrypted: self = .encryptionNeeded
        case .noCertificate: self = .certificateNeeded
        case .remote: self = .localOnly
        case .undecided: self = .noLeader
        }
    }
}

extension HTTPAPI {
    /// Returns the native API's error for a call that was not admitted.
    package static func problem(_ refusal: Refusal, of ticket: Ticket) -> Problem {
        switch refusal {
        case .transport(let violation): Problem(ProblemCode(violation))
        case .shuttingDown: closing(Problem(.shuttingDown))
        case .outOfService(let reason): closing(Problem(.outOfService, reason))
        case .unavailable(let reason): Problem(.namespaceUnavailable, reason)
        case .notCaughtUp(let error):
            Problem(
                (error as? Problem)?.code ?? .noLeader,
                "this node serves no data until it has caught up with a leader after its start")
        case .unconfirmedDenial:
            Problem(
                .noQuorum,
                "this node does not know the token, password or permission, and can't reach a quorum")
        case .tooManyWaiting: Problem(.overloaded, "too many requests wait for this node to catch up")
        case .overloaded(let overload): Problem(.overloaded, overload.explanation)
        case .unauthenticated(.noCredentials) where ticket.operationName == "POST /auth/login":
            Problem(
                .unauthenticated,
                #"a login needs the JSON body {"user":"NAME","password":"SECRET"}, or Basic credentials"#)
        case .unauthenticated(let failure): problem(failure)
        case .passwordUnchecked(let error): error as? Problem ?? Problem(.overloaded)
        case .denied(let rejection): problem(rejection)
        case .limited(let exceeded): problem(exceeded, ticket.consumer)
        }
    }

    /// Closing the connection makes a load balancer pick another node.
    private static func closing(_ problem: Problem) -> Problem {
        var problem: Problem = problem
        problem.closesConnection = true
        return problem
    }

    private static func problem(_ failure: IdentityFailure) -> Problem {
        let reason: String
        switch failure {
        case .noAdministrator: return Problem(.noAdministrator)
        case .noCredentials: reason = "the request has no credentials"
        case .unknownCertificate:
            reason =
                "the request has no token, and its client certificate does not name a user, or names one "
                + "that logs in through an issuer"
        case .certificateOfRemovedUser:
            reason =
                "the client certificate was issued before an earlier user of its name was removed; issue a "
                + "new one"
        case .malformed:
            reason =
                "the Authorization header must hold a Bearer token of the form parley-ID-SECRET, or Basic "
                + "credentials"
        case .unknownToken: reason = "the token is unknown, revoked or expired"
        case .wrongRecoveryToken:
            reason = "the recovery token is from another node, or from before this node restarted"
        case .wrongPassword: reason = "there is no such user, or the password is wrong"
        }
        return Problem(.unauthenticated, reason)
    }

    private static func problem(_ exceeded: LimitExceeded, _ consumer: RateLimitKey) -> Problem {
        let name: String = exceeded.limit.rawValue
        var problem: Problem = Problem(
            .rateLimited,
            "rate limit exceeded for \(consumer.name) on this node (\(name): \(exceeded.maximum))"
        )
        .with("limit", .text(name)).with("most", .number(UInt64(exceeded.maximum)))
        problem.retryAfter = exceeded.retryAfter
        problem.closesConnection = exceeded.limit == .connections
        return problem
    }
}
