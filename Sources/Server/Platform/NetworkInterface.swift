import Glibc

/// An IPv4 address of this machine.
package struct NetworkInterface: Sendable {
    package let name: String
    package let address: String
    package let network: IPNetwork

    package init?(name: String, address: String, prefixLength: Int) {
        guard let network = IPNetwork("\(address)/\(prefixLength)") else { return nil }
        self.name = name
        self.address = address
        self.network = network
    }

    /// Returns nil if the kernel does not list them.
    package static func all() -> [NetworkInterface]? {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let first = list else { return nil }
        defer { freeifaddrs(first) }
        func bytes(_ address: UnsafeMutablePointer<sockaddr>) -> [UInt8] {
            withUnsafeBytes(of: UnsafeRawPointer(address).load(as: sockaddr_in.self).sin_addr) { Array($0) }
        }
        return sequence(first: first, next: { $0.pointee.ifa_next }).compactMap {
            entry -> NetworkInterface? in
            guard let address = entry.pointee.ifa_addr, let mask = entry.pointee.ifa_netmask,
                Int32(address.pointee.sa_family) == AF_INET
            else { return nil }
            return NetworkInterface(
                name: String(cString: entry.pointee.ifa_name),
                address: bytes(address).map { String($0) }.joined(separator: "."),
                prefixLength: bytes(mask).reduce(0) { $0 + $1.nonzeroBitCount })
        }
    }

    /// Returns whether an address is on the interface's network.
    package func reaches(_ address: String) -> Bool { parseIPAddress(address).map(network.contains) == true }
}
