// Divides the process's file descriptors, so that idle clients cannot lock out peers or leave none for the
// log.
package import HTTP
package import NodeSettings
package import Platform
import Primitives
import Reservations
package import Security
import Store
package import Transport

/// The number of descriptors reserved for each purpose.
package struct DescriptorBudget: Equatable {
    /// Inbound peer connections that are always available, in addition to those of clients.
    package static let peerConnections = 128
    /// Files and outbound peer connections.
    static let internalUse = 96
    /// The files of a namespace's replica, and its connections to peers that have no channels.
    package static let replicaUse = 28
    private static let usualPeers: Int = 2
    /// The poller and the events with which an I/O thread runs replicas.
    static let eventLoopUse: Int = 4
    /// The I/O threads may have one part in this many of all descriptors.
    static let threadShareDivisor: Int = 8
    /// The most connections that one peer opens for the root group.
    static let connectionsPerPeer = PeerLimits.connectionsPerGroup
    /// Further peer connections, in both directions, for the largest cluster of 1,000 members. They are used
    /// only as far as the descriptor limit leaves room for them.
    static let largeClusterUse = 2 * connectionsPerPeer * 1_000
    /// The minimum number of client connections, however low the descriptor limit is.
    package static let minClientConnections = 16

    /// The maximum number of client connections.
    package let clientConnections: Int

    /// Allows as many of the wanted `clients` as fit in `descriptors`.
    package init(clients: Int, descriptors: Int) {
        clientConnections = min(
            clients, max(Self.minClientConnections, descriptors - Self.peerConnections - Self.internalUse))
    }

    /// Returns how many further peer connections fit in `descriptors`, in each direction.
    static func sparePeerConnections(clients: Int, descriptors: Int) -> Int {
        max(0, descriptors - Self.descriptors(for: clients) - HandshakeWorker.descriptors) / 2
    }

    /// Returns how many inbound connections to reserve for this many peers.
    package static func reservedSlots(peers: Int, spare: Int) -> Int {
        peerConnections + min(peers * connectionsPerPeer, spare)
    }

    /// Returns the number of peers to which all outbound connections can stay open.
    package static func supportedPeers(spare: Int) -> Int {
        (PeerLimits().idleConnections + spare) / connectionsPerPeer
    }

    /// Returns how many outbound connections the relay may have beside the open inbound ones.
    package static func relayConnections(descriptors: Int, inbound: Int, replicas: Int) -> Int {
        max(minClientConnections, descriptors - Self.descriptors(for: inbound) - replicas * replicaUse)
    }

    /// Returns how many replicas fit in `descriptors`.
    package static func maxReplicas(descriptors: Int) -> Int {
        max(0, descriptors - Self.descriptors(for: minClientConnections)) / replicaUse
    }

    /// Returns how many connections the replicas may keep open to peers that have no channels.
    static func replicaConnections(descriptors: Int) -> Int {
        min(maxReplicas(descriptors: descriptors), Store.Limits.replicasPerNode) * usualPeers
            * connectionsPerPeer
    }

    /// Returns the number of descriptors needed for this many clients.
    package static func descriptors(for clients: Int) -> Int { clients + peerConnections + internalUse }
}

/// Starts listening, with as many client connections as the descriptor limit allows and a reserve for peers.
package func makeServer(
    _ configuration: NodeConfiguration, _ limits: HTTP.Limits, _ admission: ConnectionGate,
    _ handshakes: HandshakeWorker?,
    _ report: (NodeLogEvent) -> Void
) throws(ListenError) -> HTTPServer {
    let ports = 1 + configuration.etcdPorts.count + configuration.consulPorts.count
    let wanted = configuration.httpMaxConnections * ports
    let handshakeDescriptors = handshakes == nil ? 0 : HandshakeWorker.descriptors * ports
    let descriptors = ProcessLimits.raiseDescriptorLimit(
        DescriptorBudget.descriptors(for: wanted) + HandshakeWorker.descriptors * ports
            + DescriptorBudget.largeClusterUse + Store.Limits.replicasPerNode * DescriptorBudget.replicaUse)
    // Each connection has at most one TLS handshake, so handshakes never need more than half of the
    // descriptors.
    let available = max(descriptors - handshakeDescriptors, descriptors / 2)
    let budget = DescriptorBudget(clients: wanted, descriptors: available - configuration.optionalDescriptors)
    if budget.clientConnections < wanted {
        report(
            .warning(
                "at most \(budget.clientConnections) clients can connect, not \(wanted): the process is "
                    + "limited to \(descriptors) open files (ulimit -Hn)"))
    }
    let buffers: BufferBudget = BufferBudget()
    buffers.setLimits(within: configuration.memory, used: Memory.used(), state: 0)
    var server: HTTPServer = try HTTPServer(
        listeningOn: configuration.listen, limits: limits,
        maxConnections: max(1, budget.clientConnections / ports),
        reserve: .init(slots: DescriptorBudget.peerConnections) {
            if isPlanted(.peersHaveNoPlaces) { return false }
            // A relayed request stands for a client.
            return $0.hasPathPrefix("/peer/") && !$0.path.starts(with: RelayMessage.path.utf8)
        },
        name: "parley/\(parleyVersion)", buffers: buffers, handshakes: handshakes, admission: admission.admit)
    server.limitReceiveBuffers(to: configuration.receiveBuffer)
    return server
}

/// Returns the transport's limits, with as many idle connections as the descriptor limit allows.
package func peerLimits(_ configuration: NodeConfiguration) -> PeerLimits {
    var limits = PeerLimits()
    limits.idleConnections +=
        configuration.sparePeerConnections
        + DescriptorBudget.replicaConnections(descriptors: ProcessLimits.raiseDescriptorLimit(0))
    return limits
}

extension NodeConfiguration {
    /// The size with which a connection's receive buffer starts.
    var receiveBuffer: Int {
        memory.receiveBuffer(connections: httpMaxConnections * (1 + etcdPorts.count + consulPorts.count))
    }

    /// The descriptors of the DNS port and the I/O threads.
    package var optionalDescriptors: Int { (dnsPort == nil ? 0 : DNSPort.maxConnections) + threadDescriptors }

    package var threadDescriptors: Int {
        (threads - 1) * DescriptorBudget.eventLoopUse
            + IOThreadPool.descriptors(threads: threads - 1, servers: 1 + etcdPorts.count + consulPorts.count)
    }

    /// Lowers the number of threads until they leave enough descriptors for files, peers and clients.
    package mutating func limitThreads(_ report: (NodeLogEvent) -> Void) {
        let wanted: Int = threads
        let divisor: Int = DescriptorBudget.threadShareDivisor
        let limit: Int = ProcessLimits.raiseDescriptorLimit(threadDescriptors * divisor)
        while threadDescriptors * divisor > limit { threads -= 1 }
        guard threads < wanted else { return }
        report(
            .warning(
                "using --threads \(threads), not \(wanted): the process is limited to \(limit) open files "
                    + "(ulimit -Hn)"))
    }

    /// How many further peer connections the process's descriptor limit allows, in each direction.
    package var sparePeerConnections: Int {
        DescriptorBudget.sparePeerConnections(
            clients: httpMaxConnections * (1 + etcdPorts.count + consulPorts.count),
            descriptors: ProcessLimits.raiseDescriptorLimit(0) - optionalDescriptors)
    }
}
