package import Primitives

/// The HTTP request that turns a connection into a channel.
package struct ChannelUpgrade: Equatable {
    package static let path: String = "/peer/channel"
    /// Any response to a GET of this path shows that the connection works.
    package static let pingPath: String = "/peer/ping"
    package static let protocolName: String = "parley-channel/1"

    package let cluster: ClusterID
    package let recipient: NodeID
    /// Identifies the sender's process, which may be gone when its last channel has closed.
    package let process: UInt64

    func request(to origin: String, headers: [String]) -> [UInt8] {
        let lines: [String] = [
            "GET \(Self.path)?\(cluster.rawValue)-\(recipient.rawValue)-\(process) HTTP/1.1",
            "Host: \(origin.split(separator: "/").last ?? "")", "Connection: Upgrade",
            "Upgrade: \(Self.protocolName)",
        ]
        return (lines + headers + [""]).flatMap { ($0 + "\r\n").utf8 }
    }
}

extension ChannelUpgrade {
    package init?(query: [UInt8]) {
        let numbers: [UInt64] = String(decoding: query, as: UTF8.self).split(separator: "-").compactMap {
            UInt64($0)
        }
        guard numbers.count == 3 else { return nil }
        self.init(cluster: ClusterID(numbers[0]), recipient: NodeID(numbers[1]), process: numbers[2])
    }
}
