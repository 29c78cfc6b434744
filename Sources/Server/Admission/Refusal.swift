package import Store

/// Why a call's credentials identify no user.
package enum IdentityFailure: Error, Equatable {
    case noCredentials
    case unknownCertificate
    case certificateOfRemovedUser
    case malformed
    case unknownToken
    case wrongRecoveryToken
    /// The recovery token is correct, but there is no administrator whose permissions it could have.
    case noAdministrator
    /// The password is wrong, or has not been verified yet.
    case wrongPassword
}

/// Why a call is not served. Each API renders it as the error that its clients expect.
package enum Refusal {
    case transport(TransportPolicy.Violation)
    case shuttingDown
    case outOfService(String)
    /// The port has no replica that could serve the call.
    case unavailable(String)
    /// No leader has confirmed the replica's state. The error is the host's.
    case notCaughtUp((any Error)?)
    /// The replica would deny the call, but could not catch up, so another node may serve it.
    case unconfirmedDenial
    case tooManyWaiting
    case overloaded(Overload)
    case unauthenticated(IdentityFailure)
    case passwordUnchecked(any Error)
    case denied(AccessRejection)
    case limited(LimitExceeded)
}

/// A limit that a client has exceeded.
package struct LimitExceeded: Equatable, Sendable {
    /// The raw value is the name in responses.
    package enum Limit: String, Sendable {
        case requests = "requests_per_s"
        case bytes = "bytes_per_s"
        case connections, watches, waiters
    }

    package let limit: Limit
    package let maximum: Int
    /// The number of seconds after which the client should retry.
    package let retryAfter: Int

    package init(limit: Limit, maximum: Int, retryAfter: Int = 1) {
        self.limit = limit
        self.maximum = maximum
        self.retryAfter = retryAfter
    }
}

/// The form in which a relay passes an exceeded limit to a replica.
extension LimitExceeded: LosslessStringConvertible {
    package var description: String { "\(limit.rawValue) \(maximum) \(retryAfter)" }

    package init?(_ text: String) {
        let words: [Substring] = text.split(separator: " ")
        guard words.count == 3, let limit = Limit(rawValue: String(words[0])), let maximum = Int(words[1]),
            let retryAfter = Int(words[2]), maximum >= 0, retryAfter > 0
        else { return nil }
        self.init(limit: limit, maximum: maximum, retryAfter: retryAfter)
    }
}
