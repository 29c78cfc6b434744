package import HTTPServer
import NodeCore
import NodeServices
import NodeSettings
import Primitives

/// Tracks the connections from each peer. When the last one closes, the peer's process may be gone.
package final class PeerConnections: LoopComponent {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let injector: FaultInjector?
    private let formatLevels: FormatLevelManager
    /// Each peer's inbound connections, indexed like the node's links.
    private var byLink: [Set<ConnectionID>]

    init(services: RequestServices, injector: FaultInjector?, formatLevels: FormatLevelManager) {
        environment = services.environment
        core = services.core
        transport = services.transport
        self.injector = injector
        self.formatLevels = formatLevels
        byLink = Array(repeating: [], count: environment.memberList.peers.count)
    }

    package func register(with scheduler: TurnScheduler) {
        scheduler.onRequestClosed { [self] handle in
            guard transport.connection(of: handle).map(contains) == true else { return }
            core.step(.peerRequestClosed(PeerRequestID(handle)))
        }
    }

    package func contains(_ connection: ConnectionID) -> Bool { byLink.contains { $0.contains(connection) } }

    package func isConnected(link index: Int) -> Bool { !byLink[index].isEmpty }

    /// Records the connection of a peer's request. Returns whether the connection is new.
    func insert(_ handle: RequestHandle, link index: Int) -> Bool {
        guard let connection = transport.connection(of: handle), byLink[index].insert(connection).inserted
        else {
            return false
        }
        transport.watch(handle)
        transport.prioritize(connection)
        return true
    }

    func reorder(_ oldIndices: [Int?]) {
        byLink = oldIndices.map { $0.map { byLink[$0] } ?? [] }
        invariant(byLink.count == memberList.peers.count, "each peer has one set of connections")
    }

    package func remove(_ connection: ConnectionID) {
        for index in byLink.indices where byLink[index].remove(connection) != nil {
            guard byLink[index].isEmpty else { continue }
            formatLevels.forgetPeer(at: index)
            let peer = core.node.links[index].id
            // Do not report the disconnection across an injected partition, because a real partition would
            // hide it.
            if injector?.isCut(from: peer) != true { core.step(.peerDisconnected(peer)) }
        }
    }
}
