// Divides the process's file descriptors, so that idle clients cannot lock out peers or leave none for the
// log.
import API
import HTTP
import HTTPServer
import Platform
import Primitives
import TLS

/// The number of descriptors reserved for each purpose.
struct Places: Equatable {
    /// Inbound peer connections, in addition to those of clients.
    static let ofPeers = 128
    /// Files and outbound peer connections.
    static let ofOwn = 96
    /// The minimum number of client connections, however low the descriptor limit is.
    static let leastOfClients = 16

    /// The maximum number of client connections.
    let ofClients: Int

    /// Allows as many of the wanted `clients` as fit in `descriptors`.
    init(clients: Int, descriptors: Int) {
        ofClients = min(clients, max(Self.leastOfClients, descriptors - Self.ofPeers - Self.ofOwn))
    }

    /// Returns the number of descriptors needed for this many clients.
    static func descriptors(for clients: Int) -> Int { clients + ofPeers + ofOwn }
}

/// Starts listening, with as many client connections as the descriptor limit allows and a reserve for peers.
func makeServer(
    _ configuration: NodeConfiguration, _ limits: HTTP.Limits, _ gate: Gate, _ handshakes: Handshakes?,
    _ report: (NodeNews) -> Void
) throws(ListenError) -> HTTPServer {
    let wanted = configuration.httpMaxConnections
    let ofHandshakes = handshakes == nil ? 0 : Handshakes.descriptors
    let descriptors = ProcessLimits.allowDescriptors(Places.descriptors(for: wanted) + ofHandshakes)
    // There is at most one handshake per connection.
    let places = Places(clients: wanted, descriptors: max(descriptors - ofHandshakes, descriptors / 2))
    if places.ofClients < wanted {
        report(
            .warning(
                "at most \(places.ofClients) clients can connect, not \(wanted): the process is "
                    + "limited to \(descriptors) open files (ulimit -Hn)"))
    }
    return try HTTPServer(
        listeningOn: configuration.listen, limits: limits, maxConnections: places.ofClients,
        reserve: .init(places: Places.ofPeers) {
            if isPlanted(.peersHaveNoPlaces) { return false }
            return $0.path.starts(with: "/peer/".utf8)
        },
        name: "parley/\(parleyVersion)", handshakes: handshakes, admission: gate.admit)
}
