import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// Another process that holds a name (of a key, worker or group member) that this program needs. That process
/// is either alive and renewing its lease, or dead, in which case its lease expires soon.
struct CurrentHolder {
    /// The time between checks of the lease.
    static let pollInterval = Instant.TimeAmount.milliseconds(200)
    /// The longest time to wait for the lease to expire.
    private static let timeout = Instant.TimeAmount.seconds(60)

    let name: String
    let lease: String
    private let startedAt = Clock.now()
    private var minRemaining: Instant.TimeAmount?

    init(name: String, lease: String) { (self.name, self.lease) = (name, lease) }

    /// Whether the holder's lease still exists. Throws as soon as the lease is renewed.
    mutating func hasLease(_ client: inout ClusterClient<CurlTransport>) throws(CommandFailure) -> Bool {
        let remaining: Instant.TimeAmount
        do throws(ClientError) {
            remaining = try client.lease(lease).remaining ?? .zero
        } catch {
            if case .refused(let problem) = error, problem.status == 404 { return false }
            throw CommandFailure(error)
        }
        // Allow a margin of 100 ms, because nodes disagree slightly about a lease's remaining time.
        let wasRenewed = minRemaining.map { remaining > $0 + .milliseconds(100) } ?? false
        guard !wasRenewed, Clock.now() < startedAt + Self.timeout else {
            throw CommandFailure(
                .notAcquired,
                """
                another process has the name \(name) registered under its lease; stop that process or use a \
                different name
                """
            )
        }
        if minRemaining == nil, remaining > .seconds(1) {
            let waitTime = DurationArgument(.seconds(Int(remaining.milliseconds / 1_000) + 1))
                .defaultValueDescription
            let text =
                """
                parley: the name \(name) is taken by another process: waiting up to \(waitTime) to see \
                whether its lease expires\n
                """
            Terminal.write(text, to: STDERR_FILENO)
        }
        minRemaining = min(remaining, minRemaining ?? remaining)
        return true
    }
}
