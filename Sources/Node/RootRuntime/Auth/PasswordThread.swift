// Password hashing is deliberately slow. It runs on a dedicated thread, one password at a time, so that a
// client that guesses passwords cannot stall the event loop.
import Cryptography
import NodeServices
package import Platform
import Primitives
package import Store

/// A password to be hashed.
package struct PasswordJob: Sendable {
    /// Identifies the request that waits for the result.
    let ticket: UInt64
    let password: Redacted
    /// The stored hash to verify against; nil to hash a new password.
    let storedHash: PasswordHash?

    package init(ticket: UInt64, password: Redacted, storedHash: PasswordHash?) {
        self.ticket = ticket
        self.password = password
        self.storedHash = storedHash
    }
}

package struct PasswordResult: Sendable {
    let ticket: UInt64
    /// Whether the password matched, or the new hash was computed.
    let succeeded: Bool
    /// The hash of a new password.
    var hash: Redacted?
    /// For the node's log: why the password could not be checked.
    var warning: String?
}

/// The password hashing thread and its state.
package struct PasswordLoop: ~Copyable {
    /// Below the event loop, but high enough that a login on a busy machine ends before its timeout.
    private static let niceness: Int32 = 4

    /// The queue of passwords to hash. A nil element stops the thread.
    private let inbox: Mailbox<PasswordJob?>
    private let reports: Mailbox<NodeInput>
    /// The maximum memory for one check, in bytes.
    private let maxMemory: Int

    package init(inbox: Mailbox<PasswordJob?>, reports: Mailbox<NodeInput>, maxMemory: Int) {
        (self.inbox, self.reports, self.maxMemory) = (inbox, reports, maxMemory)
    }

    package consuming func run() {
        try? CurrentThread.lowerPriority(to: Self.niceness)
        var batch: [PasswordJob?] = []
        var quietUntil = Instant.zero
        while true {
            inbox.wait(until: .never, into: &batch)
            for job in batch {
                guard let job else { return }
                var result = Self.result(of: job, maxMemory: maxMemory)
                // Emit at most one warning per minute, because any client can trigger it.
                if Clock.now() < quietUntil { result.warning = nil }
                if result.warning != nil { quietUntil = Clock.now() + .seconds(60) }
                reports.deliver(.password(result))
            }
            batch.removeAll(keepingCapacity: true)
        }
    }

    static func result(of job: PasswordJob, maxMemory: Int = .max) -> PasswordResult {
        if let stored = job.storedHash, stored.memoryBytes > maxMemory {
            // Compute a dummy hash, so that this rejection takes as long as one for a wrong password and
            // reveals nothing about the user.
            _ = result(of: PasswordJob(ticket: job.ticket, password: job.password, storedHash: nil))
            let warning =
                "rejected a password unchecked: verifying its stored hash takes "
                + "\(stored.memoryBytes >> 20) MiB of memory, and --memory-limit allows "
                + "\(maxMemory >> 20) MiB; set a new password for the user (parley audit shows which "
                + "user)"
            return PasswordResult(ticket: job.ticket, succeeded: false, warning: warning)
        }
        var parameters = job.storedHash ?? PasswordHash(salt: Crypto.random(16), hash: [])
        let hash = Crypto.scrypt(
            job.password.bytes, salt: parameters.salt, cost: parameters.cost, blocks: parameters.blockSize,
            lanes: parameters.parallelism,
            count: job.storedHash?.hash.count ?? 32)
        guard let hash else { return PasswordResult(ticket: job.ticket, succeeded: false) }
        guard job.storedHash == nil else {
            return PasswordResult(
                ticket: job.ticket, succeeded: Crypto.constantTimeEquals(hash, parameters.hash))
        }
        parameters.hash = hash
        return PasswordResult(
            ticket: job.ticket, succeeded: true, hash: Redacted(Array(parameters.text.utf8)))
    }
}
