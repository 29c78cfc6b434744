package import Primitives
import Security
package import Store
import Synchronization

/// The passwords that were correct in the last minute, so that they need not be hashed again. It stores only
/// digests, keyed with a per-process secret. All event loops share it.
package final class VerifiedPasswords: Sendable {
    static let ttl: Instant.TimeAmount = .seconds(60)
    private static let maxEntries: Int = 10_000

    private let key: [UInt8] = Crypto.random(32)
    private let expiries: Mutex<[[UInt8]: Instant]> = Mutex([:])

    package func contains(_ user: String, _ password: Redacted, _ storedHash: Redacted?, at now: Instant)
        -> Bool
    {
        !expiries.withLock { $0.isEmpty } && renew(fingerprint(user, password, storedHash), at: now)
    }

    func fingerprint(_ user: String, _ password: Redacted, _ storedHash: Redacted?) -> [UInt8] {
        var text: [UInt8] = key
        for part in [Array(user.utf8), storedHash?.bytes ?? [], password.bytes] {
            text += part
            text.append(0)
        }
        return Crypto.digest(text)
    }

    /// Use extends an entry, because hashing a fleet's passwords can take longer than the TTL.
    func renew(_ fingerprint: [UInt8], at now: Instant) -> Bool {
        expiries.withLock { expiries in
            guard let expiry = expiries[fingerprint], now < expiry else { return false }
            expiries[fingerprint] = now + Self.ttl
            return true
        }
    }

    func insert(_ fingerprint: [UInt8], at now: Instant) {
        expiries.withLock { expiries in
            if expiries.count >= Self.maxEntries { expiries = expiries.filter { now < $0.value } }
            if expiries.count >= Self.maxEntries { expiries = [:] }
            expiries[fingerprint] = now + Self.ttl
        }
    }
}
