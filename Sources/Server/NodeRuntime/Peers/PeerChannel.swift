import PeerTransport

/// The queue to the thread that sends requests to peers.
protocol PeerChannel: AnyObject {
    /// Returns false if the queue is full.
    func post(_ command: PeerCommand) -> Bool
}

extension PeerTransport: PeerChannel {}

/// The headers in which a node describes itself to its peers.
enum PeerHeader {
    /// The header in which a node tells what it reads.
    static let level = "Parley-Level"
    /// The header with its version.
    static let version = "Parley-Version"
    /// The header with the URL at which the sender thinks that nodes reach it.
    static let peerURL = "Parley-Peer-Url"
    /// The header with the URL that clients are to be told of a node.
    static let advertisedURL = "Parley-Advertise"
}
