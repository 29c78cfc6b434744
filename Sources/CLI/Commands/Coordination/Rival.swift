import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// Somebody who has the name that this program wants: a process that lives and renews its lease, or one that
/// died, whose lease ends soon.
struct Rival {
    /// How long to wait before it is looked at again.
    static let pause = Instant.Span.milliseconds(200)
    /// A lease that lasts longer is not waited for.
    private static let patience = Instant.Span.seconds(60)

    let name: String
    let lease: String
    private let begun = Clock.now()
    private var least: Instant.Span?

    init(name: String, lease: String) { (self.name, self.lease) = (name, lease) }

    /// Whether its lease still lasts. Throws as soon as that was renewed.
    mutating func isThere(_ client: inout ClusterClient<CurlTransport>) throws(CommandFailure) -> Bool {
        let left: Instant.Span
        do throws(ClientError) {
            left = try client.lease(lease).remaining ?? .zero
        } catch {
            if case .refused(let problem) = error, problem.status == 404 { return false }
            throw CommandFailure(error)
        }
        // Nodes differ a little in what they think is left.
        let wasRenewed = least.map { left > $0 + .milliseconds(100) } ?? false
        guard !wasRenewed, Clock.now() < begun + Self.patience else {
            throw CommandFailure(.notHad, "another process has the name \(name)")
        }
        if least == nil, left > .seconds(1) {
            let most = TimeSpan(.seconds(Int(left.milliseconds / 1_000) + 1)).defaultValueDescription
            let text = "parley: \(name) is taken: waiting up to \(most) to see whether its holder lives\n"
            Terminal.write(text, to: STDERR_FILENO)
        }
        least = min(left, least ?? left)
        return true
    }
}
