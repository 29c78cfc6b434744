import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// Another process that holds a key, worker name or group member name that this program needs. If that
/// process is alive, it keeps renewing its lease. If it is dead, the lease soon expires and frees the name.
struct CurrentHolder {
    /// The time between checks of the lease.
    static let pollInterval = Instant.TimeAmount.milliseconds(200)
    /// The longest time to wait for the lease to expire.
    private static let timeout = Instant.TimeAmount.seconds(60)

    let name: String
    let lease: String
    private let startedAt = Clock.now()
    private var minRemaining: Instant.TimeAmount?
    private var lastRequestAt = Clock.now()

    init(name: String, lease: String) { (self.name, self.lease) = (name, lease) }

    /// Returns whether the other process's lease still exists. Throws if the lease was renewed, which shows
    /// that the process is alive, or if the wait has timed out.
    mutating func hasLease(_ client: inout ClusterClient<CurlTransport>) throws(CommandFailure) -> Bool {
        let previousRequestAt = lastRequestAt
        lastRequestAt = Clock.now()
        let info: LeaseInfo
        do throws(ClientError) {
            info = try client.lease(lease)
        } catch {
            if case .refused(let problem) = error, problem.status == 404,
                problem.code != "namespace_not_found"
            {
                return false
            }
            throw CommandFailure(error)
        }
        // Nodes disagree about the remaining time, above all after a restart. So an increase counts as a
        // renewal only if the lease has had its full time since the previous request.
        let (remaining, tolerance) = (info.remaining ?? .zero, Instant.TimeAmount.milliseconds(100))
        let wasFull = remaining + (Clock.now() - previousRequestAt) + tolerance >= info.timeToLive
        let wasRenewed = wasFull && remaining > (minRemaining ?? remaining) + tolerance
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
