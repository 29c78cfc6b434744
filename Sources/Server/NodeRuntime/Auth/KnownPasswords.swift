import Cryptography
// Which passwords were shown lately: a right one is not hashed again for a minute, and who shows wrong ones
// has to wait. What is kept of them is a digest with a key of this process.
import Primitives
import Store

/// What is known of passwords that were shown.
struct KnownPasswords {
    /// What is to be done about one.
    enum Standing {
        /// It is the right one.
        case right
        /// It is being checked already.
        case underWay
        /// It is to be checked.
        case new
        /// Too many wrong ones came for this user from there.
        case tooMany
    }

    /// So many wrong ones are taken in a minute.
    static let mostFailures = 10
    static let memory = Instant.Span.seconds(60)
    /// No more are remembered; the oldest go first.
    private static let most = 10_000

    private struct Origin: Hashable { let user: String, address: String }
    private struct Failures { var count = 0, since: Instant }
    private struct Check { let mark: [UInt8], origin: Origin, tickets: [UInt64] }

    private let key = Secret.random(32)
    private var right: [[UInt8]: Instant] = [:]
    private var failures: [Origin: Failures] = [:]
    /// Those that are being checked, by the ticket of the first request that showed them.
    private var checks: [UInt64: Check] = [:]
    private var firstTickets: [[UInt8]: UInt64] = [:]
    /// What the password of nobody is compared with, so that it takes as long as that of somebody.
    let decoy = PasswordForm(salt: Secret.random(16), hash: Secret.random(32))

    private func mark(_ user: String, _ password: Sealed, _ form: Sealed?) -> [UInt8] {
        var text: [UInt8] = key
        for part in [Array(user.utf8), form?.bytes ?? [], password.bytes] {
            text += part
            text.append(0)
        }
        return Secret.digest(text)
    }

    /// Whether it was found to be right lately.
    func isRight(_ user: String, _ password: Sealed, _ form: Sealed?, at now: Instant) -> Bool {
        !right.isEmpty && right[mark(user, password, form)].map { now < $0 } ?? false
    }

    /// Notes that a request shows a password.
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
        // It counts until it is known to be right: many at once are no way around that.
        failed.count += 1
        failures[origin] = failed
        if failures.count > Self.most { forgetFailures(at: now) }
        firstTickets[mark] = ticket
        checks[ticket] = Check(mark: mark, origin: origin, tickets: [ticket])
        return .new
    }

    /// A check has ended, or could not begin: answers the tickets of all who waited for it.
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
