import Platform
import Primitives
import Synchronization

/// A client's verified chain, shared by all its open connections.
final class AcceptedChain: Sendable {
    /// Set when the chain is no longer valid, or no longer identifies the same node or user.
    let isWithdrawn = Atomic<Bool>(false)
}

/// The client certificate chains of open connections. Each is verified again when it expires or the trusted
/// CAs change. All clients that were not asked for a certificate share one entry, with an empty chain.
struct OpenCertificates {
    private struct Key: Hashable {
        let certificates: [Certificate]
        let identity: ClientCertificate?
    }

    private struct Entry {
        /// The verified chain, or nil once the last connection that uses it has closed.
        weak var chain: AcceptedChain?
        var expiry: WallTime
        var policy: TrustPolicy
    }

    private static let interval = Instant.TimeAmount.milliseconds(500)
    /// The maximum number of certificate chains re-verified at a time. This limits how long new handshakes
    /// are delayed after the TLS files are reloaded.
    private static let batchSize = 64

    private var entries: [Key: Entry] = [:]
    /// When ``check(against:at:)`` is due.
    private(set) var deadline = Instant.never

    /// Records a completed handshake. The connection must retain the returned chain, because this table holds
    /// it weakly.
    mutating func add(
        _ certificates: [Certificate], _ verdict: TrustPolicy.Verdict, by policy: TrustPolicy, at now: Instant
    ) -> AcceptedChain {
        deadline = min(deadline, now + Self.interval)
        let key = Key(certificates: certificates, identity: verdict.identity)
        let chain = entries[key]?.chain ?? AcceptedChain()
        entries[key] = Entry(chain: chain, expiry: verdict.expiry, policy: policy)
        return chain
    }

    /// Re-verifies the certificate chains that are due, and sets `isWithdrawn` on those that fail. Returns
    /// the subject and reason of each failure.
    mutating func check(against policy: TrustPolicy, at now: Instant) -> [String] {
        let time = Clock.wallTime()
        let due = entries.filter { $1.chain == nil || $1.policy !== policy || $1.expiry <= time }
        var (reasons, budget) = ([String](), Self.batchSize)
        for (key, entry) in due where budget > 0 {
            entries[key] = nil
            guard let chain = entry.chain else { continue }
            budget -= 1
            do throws(VerificationError) {
                let verdict = try policy.verifyClient(key.certificates)
                if key.certificates.isEmpty, policy.requestsCertificates {
                    reasons.append(
                        """
                        clients that were not asked for a certificate: a CRL is now configured, so \
                        certificates must be checked
                        """
                    )
                } else if verdict.identity != key.identity {
                    let name = key.certificates[0].displayName
                    reasons.append(
                        "a client whose certificate (\(name)) no longer identifies the same node or user")
                } else {
                    entries[key] = Entry(chain: chain, expiry: verdict.expiry, policy: policy)
                    continue
                }
            } catch {
                reasons.append("a client whose certificate is no longer accepted: \(error)")
            }
            chain.isWithdrawn.store(true, ordering: .releasing)
        }
        deadline = entries.isEmpty ? .never : budget == 0 ? now : now + Self.interval
        return reasons
    }
}
