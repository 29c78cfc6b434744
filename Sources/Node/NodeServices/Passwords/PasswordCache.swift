// Caches correct passwords for a minute to avoid hashing them again, and rate limits wrong ones. The cache
// stores only digests, keyed with a per-process secret.
package import Primitives
import Security
package import Store

/// Caches password checks and limits failed attempts.
package final class PasswordCache {
    /// How to handle a login attempt.
    package enum AttemptStatus {
        /// The password was recently verified.
        case verified
        /// The same password is already being checked.
        case inProgress
        /// The password must be checked.
        case new
        /// Too many attempts for this user from this address have failed.
        case rateLimited
    }

    /// The maximum number of failed attempts per minute, for one user and address.
    package static let maxFailures = 10
    /// The maximum number of entries in the table of failures.
    private static let maxEntries = 10_000

    private struct Origin: Hashable { let user: String, address: String }
    private struct Failures { var count = 0, since: Instant }
    private struct Check {
        let fingerprint: [UInt8], origin: Origin
        var tickets: [UInt64]
    }

    package let verified: VerifiedPasswords = VerifiedPasswords()
    private var failures: [Origin: Failures] = [:]
    /// The password checks in progress, keyed by the ticket (request identifier) of the first request that
    /// sent the password.
    private var checks: [UInt64: Check] = [:]
    private var firstTickets: [[UInt8]: UInt64] = [:]
    /// The hash that is checked for an unknown user, so that the check takes as long as for a known one.
    package let decoy = PasswordHash(salt: Crypto.random(16), hash: Crypto.random(32))

    /// Returns the tickets of the requests that have joined a check.
    package func tickets(of check: UInt64) -> [UInt64] { checks[check]?.tickets ?? [] }

    /// Records a login attempt and returns how to handle it.
    package func beginAttempt(
        _ user: String, _ password: Redacted, _ storedHash: Redacted?, from address: String, ticket: UInt64,
        at now: Instant
    ) -> AttemptStatus {
        let fingerprint = verified.fingerprint(user, password, storedHash)
        if verified.renew(fingerprint, at: now) { return .verified }
        let origin = Origin(user: user, address: address)
        var failed = failures[origin] ?? Failures(since: now)
        if now - failed.since >= .seconds(60) { failed = Failures(since: now) }
        if let first = firstTickets[fingerprint] {
            checks[first]?.tickets.append(ticket)
            return .inProgress
        }
        guard failed.count < Self.maxFailures else { return .rateLimited }
        // The attempt counts as failed until it is verified, so that concurrent attempts cannot bypass the
        // limit.
        failed.count += 1
        failures[origin] = failed
        if failures.count > Self.maxEntries { pruneFailures(at: now) }
        firstTickets[fingerprint] = ticket
        checks[ticket] = Check(fingerprint: fingerprint, origin: origin, tickets: [ticket])
        return .new
    }

    /// Ends a password check that has finished, or was not run if `isCorrect` is nil. Returns the tickets
    /// of the requests waiting for it.
    package func finishCheck(_ ticket: UInt64, isCorrect: Bool?, at now: Instant) -> [UInt64] {
        guard let check = checks.removeValue(forKey: ticket) else { return [] }
        firstTickets[check.fingerprint] = nil
        if isCorrect != false { failures[check.origin]?.count -= 1 }
        if isCorrect == true { verified.insert(check.fingerprint, at: now) }
        return check.tickets
    }

    private func pruneFailures(at now: Instant) {
        failures = failures.filter { now - $0.value.since < .seconds(60) }
        guard failures.count > Self.maxEntries,
            let oldest = failures.min(by: { $0.value.since < $1.value.since })
        else { return }
        failures[oldest.key] = nil
    }
}
