import Cryptography
// A correct password is not hashed again for a minute, and wrong passwords are rate limited. Only a digest
// with a per-process key is stored.
import Primitives
import Store

/// Caches password checks and limits failed attempts.
struct KnownPasswords {
    /// How to handle a login attempt.
    enum Standing {
        /// The password was recently verified.
        case right
        /// The same password is already being checked.
        case underWay
        /// The password must be checked.
        case new
        /// Too many attempts for this user from this address have failed.
        case tooMany
    }

    /// The maximum number of failed attempts per minute, for one user and address.
    static let mostFailures = 10
    static let memory = Instant.Span.seconds(60)
    /// The maximum number of entries in each table.
    private static let most = 10_000

    private struct Origin: Hashable { let user: String, address: String }
    private struct Failures { var count = 0, since: Instant }
    private struct Check { let mark: [UInt8], origin: Origin, tickets: [UInt64] }

    private let key = Secret.random(32)
    private var right: [[UInt8]: Instant] = [:]
    private var failures: [Origin: Failures] = [:]
    /// The checks in progress, by the ticket of the first request that sent the password.
    private var checks: [UInt64: Check] = [:]
    private var firstTickets: [[UInt8]: UInt64] = [:]
    /// The hash that is checked for an unknown user, so that the check takes as long as for a known one.
    let decoy = PasswordForm(salt: Secret.random(16), hash: Secret.random(32))

    private func mark(_ user: String, _ password: Sealed, _ form: Sealed?) -> [UInt8] {
        var text: [UInt8] = key
        for part in [Array(user.utf8), form?.bytes ?? [], password.bytes] {
            text += part
            text.append(0)
        }
        return Secret.digest(text)
    }

    /// Whether the password was recently verified.
    func isRight(_ user: String, _ password: Sealed, _ form: Sealed?, at now: Instant) -> Bool {
        !right.isEmpty && right[mark(user, password, form)].map { now < $0 } ?? false
    }

    /// Records a login attempt and returns how to handle it.
    mutating func show(
        _ user: String, _ password: Sealed, _ form: Sealed?, from address: String, ticket: UInt64,
        at now: Instant
    ) -> Standing {
        let mark = mark(user, password, form)
        if right[mark].map({ now < $0 }) ?? false { return .right }
        let origin = Origin(user: user, address: address)
        var failed = failures[origin] ?? Failures(since: now)
        if now - failed.since >= .seconds(60) { failed = Failures(since: now) }
        if let first = firstTickets[mark], let check = checks[first] {
            checks[first] = Check(mark: mark, origin: origin, tickets: check.tickets + [ticket])
            return .underWay
        }
        guard failed.count < Self.mostFailures else { return .tooMany }
        // The attempt counts as failed until it is verified, so that concurrent attempts cannot bypass the
        // limit.
        failed.count += 1
        failures[origin] = failed
        if failures.count > Self.most { forgetFailures(at: now) }
        firstTickets[mark] = ticket
        checks[ticket] = Check(mark: mark, origin: origin, tickets: [ticket])
        return .new
    }

    /// Ends a check that has finished or could not start, and returns the tickets of the requests that waited
    /// for it.
    mutating func end(_ ticket: UInt64, isRight: Bool, at now: Instant) -> [UInt64] {
        guard let check = checks.removeValue(forKey: ticket) else { return [] }
        firstTickets[check.mark] = nil
        if isRight {
            failures[check.origin]?.count -= 1
            if right.count >= Self.most { right = right.filter { now < $0.value } }
            if right.count >= Self.most { right = [:] }
            right[check.mark] = now + Self.memory
        }
        return check.tickets
    }

    private mutating func forgetFailures(at now: Instant) {
        failures = failures.filter { now - $0.value.since < .seconds(60) }
        guard failures.count > Self.most, let oldest = failures.min(by: { $0.value.since < $1.value.since })
        else { return }
        failures[oldest.key] = nil
    }
}
