import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime

/// Stops the node gracefully: its replicas drain, and then its connections close. None is reset.
final class ShutdownCoordinator: EnvironmentAccess {
    private static let closeTimeout: Instant.TimeAmount = .seconds(1)
    private static let handshakeTimeout: Instant.TimeAmount = .milliseconds(100)

    let environment: NodeEnvironment
    private let drain: DrainCoordinator
    private let http: HTTPTransport
    private let gossip: GossipDriver
    /// When the first signal arrived.
    private var requestedAt: Instant?
    /// When the node stops waiting for connections to close by themselves.
    private var closeDeadline: Instant = .never
    /// When the process exits, after any connection handshakes in flight have completed.
    private var endsAt: Instant = .never

    init(drain: DrainCoordinator, http: HTTPTransport, gossip: GossipDriver) {
        environment = drain.environment
        self.drain = drain
        self.http = http
        self.gossip = gossip
    }

    func restartIfNeeded() { if environment.needsRestart, drain.began == nil { beginRestart() } }

    /// Peers stay connected until then, because the requests in flight depend on their messages.
    func closeIfDrained() { if drain.isDrained { closeConnections() } }

    var hasStopped: Bool { now >= endsAt }

    /// Handles SIGTERM and SIGINT.
    func requestStop() {
        if !environment.isSuperseded { environment.restart = nil }
        if let requestedAt {
            // A second signal ends the process. One that comes soon after the first is ignored, because a
            // terminal and a parent process may both send the same signal.
            if now >= requestedAt + DrainCoordinator.transferTimeout {
                environment.failure = "stopped immediately by a second signal"
            }
            return
        }
        requestedAt = now
        report(.stopping)
        if drain.began == nil { begin() }
    }

    private func beginRestart() {
        guard !environment.isSuperseded else {
            report(.warning("stopping, because a standby site is taking over"))
            return begin()
        }
        let reason: String =
            environment.restart != .reload
            ? "it was removed while it was unreachable, and joins again" : NodeEnvironment.reloadReason
        report(.notice("restarting this node: \(reason)"))
        begin()
    }

    private func begin() {
        gossip.leave()
        drain.begin()
    }

    private func closeConnections() {
        if closeDeadline == .never {
            closeDeadline = now + Self.closeTimeout
            http.finishConnections()
        } else if endsAt == .never, http.isQuiet || now >= closeDeadline {
            endsAt = now + Self.handshakeTimeout
            if isPlanted(.stopResetsClients) { return }
            http.dropNewConnections()
        }
    }
}
