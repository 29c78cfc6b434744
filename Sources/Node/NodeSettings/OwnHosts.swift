import Platform
import Text

/// The names that a node accepts in `Host`. A web page can point any other name at the node (DNS rebinding,
/// as in CVE-2018-1098).
package struct OwnHosts: Sendable {
    private let configured: Set<String>
    private var members: Set<String> = []

    package init(_ configuration: NodeConfiguration) {
        let ports: [APIPort] = configuration.etcdPorts + configuration.consulPorts
        var urls: [String] = configuration.members.map { $0.url } + configuration.joinURLs
        urls += ports.compactMap(\.advertisedURL) + (configuration.advertise.map { [$0] } ?? [])
        var hosts: [String] = ["localhost", SocketAddress.machineName, configuration.name]
        hosts += configuration.allowHosts + [configuration.listen] + ports.map(\.listen)
        hosts += urls.compactMap { URLParts($0)?.host }
        configured = Set(hosts.map(Self.name(in:)))
    }

    package mutating func update(_ memberList: MemberList) {
        members = Set(memberList.members.flatMap(\.hosts).map(Self.name(in:)))
    }

    package func containsName(in authority: ArraySlice<UInt8>) -> Bool {
        let name: String = Self.name(in: String(decoding: authority, as: UTF8.self))
        return configured.contains(name) || members.contains(name)
    }

    /// Whether an authority names no host that DNS could redirect: no top-level domain is a number.
    package static func isAddress(_ authority: ArraySlice<UInt8>) -> Bool {
        authority.first == UInt8(ascii: "[")
            || authority.allSatisfy {
                (UInt8(ascii: "0")...UInt8(ascii: ":")).contains($0) || $0 == UInt8(ascii: ".")
            }
    }

    /// Whether an authority is one label without a port, as in a handwritten request. No public web page
    /// has such a name, and a browser adds the port.
    package static func isPlaceholder(_ authority: ArraySlice<UInt8>) -> Bool {
        !authority.contains { $0 == UInt8(ascii: ".") || $0 == UInt8(ascii: ":") }
    }

    /// Removes the port and the dot of an absolute name.
    private static func name(in authority: String) -> String {
        let host: Substring = authority.prefix { $0 != ":" }
        return host.dropLast(host.hasSuffix(".") ? 1 : 0).lowercased()
    }
}
