package import NodeServices
package import NodeSettings
import Primitives
package import Transport

/// Sends requests to peers.
package protocol PeerChannel: AnyObject {
    /// Returns false if the peer can't be addressed.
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

/// The headers of every request to a peer.
package func peerHeaders(_ configuration: NodeConfiguration, _ memberList: MemberList, _ keyring: PeerKeyring)
    -> [String]
{
    var headers = [
        "\(PeerHeader.level): \(configuration.maxFormatLevel)",
        "\(PeerHeader.version): \(parleyVersion)",
        "\(CacheBudgetPlanner.header): \(configuration.memory.limit)",
        "\(PeerHeader.peerURL): \(memberList.localMember.url)",
    ]
    if let url = memberList.localMember.advertisedURL {
        headers.append("\(PeerHeader.advertisedURL): \(url)")
    }
    return headers + keyring.headers.map { "\($0.name): \($0.value)" }
}
