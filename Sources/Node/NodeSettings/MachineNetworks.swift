package import Platform
import Store

/// Tells the networks that exist only within this machine from those that connect it to other nodes.
package struct MachineNetworks {
    private static let bridgePrefixes: [String] = ["docker", "podman", "cni-podman", "nomad"]
    /// Docker names further bridges `br-` and this many hexadecimal digits.
    private static let bridgeIDLength: Int = 12
    private static let defaultGateway: String = "172.17.0.1"
    private static let dockerPool: IPNetwork? = IPNetwork("172.16.0.0/12")

    private let interfaces: [NetworkInterface]
    private let local: String
    /// The addresses of the nodes on other machines.
    private let peers: [String]

    package init(_ interfaces: [NetworkInterface], local: String, peers: [String]) {
        self.interfaces = interfaces
        self.local = local
        self.peers = peers.filter { $0 != local && !CheckTarget.isLoopback($0) }
    }

    /// The address at which other machines reach this one. Debian resolves its own name to 127.0.1.1.
    package var routableAddress: String {
        guard CheckTarget.isLoopback(local), !peers.isEmpty else { return local }
        let outer: [NetworkInterface] = interfaces.filter {
            !CheckTarget.isLoopback($0.address) && !Self.isBridge($0.name)
        }
        return (outer.first { peers.contains(where: $0.reaches) } ?? outer.first)?.address ?? local
    }

    /// Returns whether a client is behind a container bridge, whose addresses other machines have too.
    package func isContainer(_ client: String) -> Bool {
        guard !peers.isEmpty, let interface = interfaces.first(where: { $0.reaches(client) }),
            !(peers + [local]).contains(where: interface.reaches)
        else { return false }
        if Self.isBridge(interface.name) { return true }
        // A node in a container does not have its machine's address. Its local clients come from the gateway.
        guard !interfaces.contains(where: { $0.address == local }), let bytes = parseIPAddress(client) else {
            return false
        }
        return interface.reaches(Self.defaultGateway)
            || client.hasSuffix(".0.1") && Self.dockerPool?.contains(bytes) == true
    }

    private static func isBridge(_ name: String) -> Bool {
        let id: Substring = name.suffix(bridgeIDLength)
        return bridgePrefixes.contains(where: name.hasPrefix)
            || name == "br-\(id)" && id.allSatisfy(\.isHexDigit)
    }
}

extension MemberList {
    package func networks(_ interfaces: [NetworkInterface]) -> MachineNetworks {
        MachineNetworks(interfaces, local: localMember.address, peers: peers.map(\.address))
    }
}
