import NodeSettings
import PeerTransport
import ReplicaRuntime

extension PeerTransport.Limits {
    /// Only the event loop's transport has streams. It serves few peers, so they need few descriptors.
    static var inline: Self {
        var limits = Self()
        limits.streamsPerPeer = 3
        return limits
    }
}

/// Sends the root replica's messages from the event loop where that is cheap, and everything else through
/// the transport thread.
final class PeerTransportSelector: PeerChannel, EnvironmentAccess {
    /// A request to each of more peers than this would delay the event loop's clients.
    private static let maxInlinePeers = 6

    let environment: NodeEnvironment
    private let inline: InlinePeerTransport
    private let threaded: PeerTransport
    /// Loading the system's certificate authorities for a TLS connection would block the event loop.
    private let usesSystemAuthorities: Bool

    init(
        environment: NodeEnvironment, inline: InlinePeerTransport, threaded: PeerTransport,
        usesSystemAuthorities: Bool
    ) {
        (self.environment, self.inline, self.threaded) = (environment, inline, threaded)
        self.usesSystemAuthorities = usesSystemAuthorities
    }

    func post(_ command: PeerCommand) -> Bool {
        switch command {
        case .send(_, _, let url, _):
            guard memberList.members.count <= Self.maxInlinePeers + 1,
                !usesSystemAuthorities || url.hasPrefix("http:")
            else { return threaded.post(command) }
            inline.perform(command)
            return true
        case .setAddresses, .forget, .setHeaders:
            inline.perform(command)
            return threaded.post(command)
        case .fetch, .continueFetch, .cancelFetch, .stop: return threaded.post(command)
        }
    }
}
