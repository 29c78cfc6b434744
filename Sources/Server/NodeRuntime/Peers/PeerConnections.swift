import HTTPServer
import NodeCore

/// Tracks the connections from each peer. When the last one closes, the peer's process may be gone.
final class PeerConnections: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let http: HTTPTransport
    private let injector: FaultInjector?
    private let formatLevels: FormatLevelManager
    /// Each peer's inbound connections, indexed like the node's links.
    private var byLink: [Set<ConnectionID>]
    /// The number of peers of all namespace replicas on this node. Each has its own connections.
    private var namespaceLinks = 0
    private var hasWarned = false

    init(
        environment: NodeEnvironment, core: ReplicaCore, http: HTTPTransport, injector: FaultInjector?,
        formatLevels: FormatLevelManager
    ) {
        self.environment = environment
        self.core = core
        self.http = http
        self.injector = injector
        self.formatLevels = formatLevels
        byLink = Array(repeating: [], count: environment.memberList.peers.count)
        reserveSlots()
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.onRequestClosed { [self] in remove($0) }
    }

    var count: Int { byLink.reduce(0) { $0 + $1.count } }

    func isConnected(link index: Int) -> Bool { !byLink[index].isEmpty }

    /// Records the connection of a peer's request. Returns whether the connection is new.
    func insert(_ handle: RequestHandle, link index: Int) -> Bool {
        guard let connection = http.connection(of: handle), byLink[index].insert(connection).inserted else {
            return false
        }
        http.watch(handle)
        return true
    }

    func reorder(_ oldIndices: [Int?]) {
        byLink = oldIndices.map { $0.map { byLink[$0] } ?? [] }
        reserveSlots()
    }

    func setNamespaceLinks(_ count: Int) {
        guard count != namespaceLinks else { return }
        namespaceLinks = count
        reserveSlots()
    }

    /// Ensures that every peer can connect while clients use all of their connections.
    private func reserveSlots() {
        guard environment.isRoot else { return }
        let (spare, peers) = (configuration.sparePeerConnections, byLink.count + namespaceLinks)
        http.setReservedSlots(DescriptorBudget.reservedSlots(peers: peers, spare: spare))
        let supported = DescriptorBudget.supportedPeers(spare: spare)
        guard peers > supported, !hasWarned else { return }
        hasWarned = true
        report(
            .warning(
                "the limit on open files leaves room for connections to \(supported) peers, but there are "
                    + "\(peers), which can cause needless elections: raise `ulimit -Hn` or lower "
                    + "--max-connections"))
    }

    private func remove(_ handle: RequestHandle) {
        guard let connection = http.connection(of: handle) else { return }
        for index in byLink.indices where byLink[index].remove(connection) != nil {
            core.step(.peerRequestClosed(PeerRequestID(handle)))
            guard byLink[index].isEmpty else { continue }
            formatLevels.forgetPeer(at: index)
            let peer = core.node.links[index].id
            // Do not report the disconnection across an injected partition, because a real partition would
            // hide it.
            if injector?.isCut(from: peer) != true { core.step(.peerDisconnected(peer)) }
        }
    }
}
