// Who may have how many of the process's descriptors: without a share for each, clients that say nothing
// could keep out the other nodes, or leave none for the log.
import API
import HTTP
import HTTPServer
import Platform
import Primitives
import TLS

/// How many descriptors are for what.
struct Places: Equatable {
    /// Connections of other nodes, beyond those of clients.
    static let ofPeers = 128
    /// Files, and connections to other nodes.
    static let ofOwn = 96
    /// However few descriptors there are, so many clients are let in.
    static let leastOfClients = 16

    /// How many connections are for clients.
    let ofClients: Int

    /// Shares out `descriptors` if so many clients are wanted.
    init(clients: Int, descriptors: Int) {
        ofClients = min(clients, max(Self.leastOfClients, descriptors - Self.ofPeers - Self.ofOwn))
    }

    /// How many descriptors there must be for so many clients.
    static func descriptors(for clients: Int) -> Int { clients + ofPeers + ofOwn }
}

/// Listens, with places for as many clients as there may be descriptors, and places for the other nodes.
func makeServer(
    _ configuration: NodeConfiguration, _ limits: HTTP.Limits, _ gate: Gate, _ handshakes: Handshakes?,
    _ report: (NodeNews) -> Void
) throws(ListenError) -> HTTPServer {
    let wanted = configuration.httpMaxConnections
    let ofHandshakes = handshakes == nil ? 0 : Handshakes.descriptors
    let descriptors = ProcessLimits.allowDescriptors(Places.descriptors(for: wanted) + ofHandshakes)
    // There is one handshake for each connection at most.
    let places = Places(clients: wanted, descriptors: max(descriptors - ofHandshakes, descriptors / 2))
    if places.ofClients < wanted {
        report(
            .warning(
                "\(places.ofClients) clients may be connected, not \(wanted): the process may have no more "
                    + "than \(descriptors) open files (ulimit -Hn)"))
    }
    return try HTTPServer(
        listeningOn: configuration.listen, limits: limits, maxConnections: places.ofClients,
        reserve: .init(places: Places.ofPeers) {
            if isPlanted(.peersHaveNoPlaces) { return false }
            return $0.path.starts(with: "/peer/".utf8)
        },
        name: "parley/\(parleyVersion)", handshakes: handshakes, admission: gate.admit)
}
