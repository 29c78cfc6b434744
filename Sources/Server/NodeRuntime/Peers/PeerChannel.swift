import PeerTransport

/// Sends requests to peers.
protocol PeerChannel: AnyObject {
    /// Returns false if the queue is full.
    func post(_ command: PeerCommand) -> Bool
}

/// The headers in which a node describes itself to its peers.
enum PeerHeader {
    /// The header in which a node sends the highest format level that it supports.
    static let level = "Parley-Level"
    /// The header in which a node sends its version.
    static let version = "Parley-Version"
    /// The header in which a node sends its own peer URL.
    static let peerURL = "Parley-Peer-Url"
    /// The header in which a node sends its client URL.
    static let advertisedURL = "Parley-Advertise"
}
