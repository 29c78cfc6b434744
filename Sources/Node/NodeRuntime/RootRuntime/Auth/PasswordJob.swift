import Primitives
import Security
import Store
import Synchronization

struct PasswordResult: Sendable {
    /// Whether the password matched, or the new hash was computed.
    let succeeded: Bool
    /// The hash of a new password.
    var hash: Redacted?
    /// For the node's log: why the password could not be checked.
    var warning: String?
}

/// A password to be hashed. That is deliberately slow, so it runs on another thread.
struct PasswordJob: Sendable {
    /// The number of threads allows for hashes of the default size, so larger ones take turns.
    private static let largeHashLock: Mutex<Void> = Mutex(())

    let password: Redacted
    /// The stored hash to verify against; nil to hash a new password.
    let storedHash: PasswordHash?

    /// `maxMemory` is the limit for one check, in bytes.
    func result(maxMemory: Int = .max) -> PasswordResult {
        if let stored = storedHash, stored.memoryBytes > maxMemory {
            // Compute a dummy hash, so that this rejection takes as long as one for a wrong password and
            // reveals nothing about the user.
            _ = PasswordJob(password: password, storedHash: nil).result()
            let warning =
                "rejected a password unchecked: verifying its stored hash takes "
                + "\(stored.memoryBytes >> 20) MiB of memory, and --memory-limit allows "
                + "\(maxMemory >> 20) MiB; set a new password for the user (parley audit shows which "
                + "user)"
            return PasswordResult(succeeded: false, warning: warning)
        }
        let isLarge: Bool = storedHash?.memoryBytes ?? 0 > PasswordHash.standard.memoryBytes
        return isLarge ? Self.largeHashLock.withLock { _ in compute() } : compute()
    }

    private func compute() -> PasswordResult {
        var parameters = storedHash ?? PasswordHash(salt: Crypto.random(16), hash: [])
        let hash = Crypto.scrypt(
            password.bytes, salt: parameters.salt, cost: parameters.cost, blocks: parameters.blockSize,
            lanes: parameters.parallelism,
            count: storedHash?.hash.count ?? 32)
        guard let hash else { return PasswordResult(succeeded: false) }
        guard storedHash == nil else {
            return PasswordResult(
                succeeded: Crypto.constantTimeEquals(hash, parameters.hash))
        }
        parameters.hash = hash
        return PasswordResult(
            succeeded: true, hash: Redacted(Array(parameters.text.utf8)))
    }
}
