import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// The process that holds the name that this program needs. It is either alive and renewing its lease, or
/// dead with a lease that expires soon.
struct Rival {
    /// The time between checks of the lease.
    static let pause = Instant.Span.milliseconds(200)
    /// The longest time to wait for the lease to expire.
    private static let patience = Instant.Span.seconds(60)

    let name: String
    let lease: String
    private let begun = Clock.now()
    private var least: Instant.Span?

    init(name: String, lease: String) { (self.name, self.lease) = (name, lease) }

    /// Whether the holder's lease still exists. Throws as soon as the lease is renewed.
    mutating func isThere(_ client: inout ClusterClient<CurlTransport>) throws(CommandFailure) -> Bool {
        let left: Instant.Span
        do throws(ClientError) {
            left = try client.lease(lease).remaining ?? .zero
        } catch {
            if case .refused(let problem) = error, problem.status == 404 { return false }
            throw CommandFailure(error)
        }
        // Nodes disagree slightly about the remaining time.
        let wasRenewed = least.map { left > $0 + .milliseconds(100) } ?? false
        guard !wasRenewed, Clock.now() < begun + Self.patience else {
            throw CommandFailure(.notHad, "another process has the name \(name)")
        }
        if least == nil, left > .seconds(1) {
            let most = TimeSpan(.seconds(Int(left.milliseconds / 1_000) + 1)).defaultValueDescription
            let text = "parley: \(name) is taken: waiting up to \(most) to see whether its holder is alive\n"
            Terminal.write(text, to: STDERR_FILENO)
        }
        least = min(left, least ?? left)
        return true
    }
}
