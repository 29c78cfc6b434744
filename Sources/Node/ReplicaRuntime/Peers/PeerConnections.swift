import NodeServices
import NodeSettings
import Primitives
import Replication
package import Transport

/// Tracks the connections from each peer. When the last one closes, the peer's process may be gone.
package final class PeerConnections: EnvironmentAccess {
    private struct Peer {
        var connections: Set<ConnectionID> = []
        /// When the last one closed, while the peer's release is still known.
        var closedAt: Instant?
        var greeting: (incarnation: UInt64, time: Instant)?
    }

    /// Behind a proxy, each greeting may arrive on a new connection, and must not cause another.
    private static let greetingInterval: Instant.TimeAmount = .seconds(10)
    private static let maxSilence: Instant.TimeAmount = .seconds(1)

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let injector: FaultInjector?
    private let formatLevels: FormatLevelManager
    /// Indexed like the node's links.
    private var byLink: [Peer]
    private var nextReview: Instant = .never

    init(
        core: ReplicaCore, transport: any ClientTransport, injector: FaultInjector?,
        formatLevels: FormatLevelManager
    ) {
        environment = core.environment
        self.core = core
        self.transport = transport
        self.injector = injector
        self.formatLevels = formatLevels
        byLink = Array(repeating: Peer(), count: core.environment.memberList.peers.count)
    }

    func requestClosed(_ handle: RequestHandle) {
        guard transport.connection(of: handle).map(contains) == true else { return }
        core.step(.peerRequestClosed(PeerRequestID(handle)))
    }

    package func contains(_ connection: ConnectionID) -> Bool {
        byLink.contains { $0.connections.contains(connection) }
    }

    func isConnected(link index: Int) -> Bool { !byLink[index].connections.isEmpty }

    /// Whether the peer has sent a request since this replica started.
    package func hasCalled(link index: Int) -> Bool { byLink[index].greeting != nil }

    /// Records the connection of a peer's request. Returns whether the connection is new.
    func insert(_ handle: RequestHandle, link index: Int) -> Bool {
        guard let connection = transport.connection(of: handle),
            byLink[index].connections.insert(connection).inserted
        else { return false }
        byLink[index].closedAt = nil
        transport.watch(handle)
        transport.prioritize(connection)
        return true
    }

    /// Returns whether a peer that has connected again must be sent this node's headers.
    func needsGreeting(link index: Int, incarnation: UInt64) -> Bool {
        if let last = byLink[index].greeting, last.incarnation == incarnation,
            now - last.time < Self.greetingInterval
        {
            return false
        }
        byLink[index].greeting = (incarnation, now)
        return true
    }

    func reorder(_ oldIndices: [Int?]) {
        byLink = oldIndices.map { $0.map { byLink[$0] } ?? Peer() }
        invariant(byLink.count == memberList.peers.count, "each peer has one set of connections")
    }

    package func remove(_ connection: ConnectionID) {
        for index in byLink.indices where byLink[index].connections.remove(connection) != nil {
            guard byLink[index].connections.isEmpty else { continue }
            byLink[index].closedAt = now
            nextReview = min(nextReview, now + Self.maxSilence)
            let peer = core.node.links[index].id
            // Do not report the disconnection across an injected partition, because a real partition would
            // hide it.
            if injector?.isCut(from: peer) != true { core.step(.peerDisconnected(peer)) }
        }
    }

    /// Records a failed request. A peer that has no connection either may return with another release.
    func recordFailure(of peer: NodeID) {
        guard let index = core.node.linkIndex(peer), byLink.indices.contains(index),
            byLink[index].closedAt.take() != nil
        else { return }
        formatLevels.forgetPeer(at: index)
    }

    /// The same holds for a peer that has fallen silent since its last connection closed.
    /// The format level is raised only later in a turn, so this needs no deadline.
    func forgetSilentPeers() {
        guard nextReview <= now else { return }
        nextReview = .never
        for (index, peer) in zip(byLink.indices, memberList.peers) {
            guard let closedAt = byLink[index].closedAt else { continue }
            let contact: Instant? = core.node.linkIndex(peer.id).flatMap { core.node.links[$0].lastContact }
            let deadline: Instant = max(closedAt, contact ?? .zero) + Self.maxSilence
            if deadline <= now { recordFailure(of: peer.id) } else { nextReview = min(nextReview, deadline) }
        }
    }
}
