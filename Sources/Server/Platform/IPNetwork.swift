/// A range of IPv4 or IPv6 addresses.
package struct IPNetwork: Sendable {
    private let bytes: [UInt8]
    private let prefixLength: Int

    /// Parses CIDR notation, or a single address.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard let address = parseIPAddress(String(parts[0])),
            let length = parts.count == 2 ? Int(parts[1]) : 8 * address.count,
            0...(8 * address.count) ~= length
        else { return nil }
        (bytes, prefixLength) = (address, length)
    }

    /// Returns whether the network has this address of 4 or 16 bytes. An IPv4-mapped address counts as IPv4,
    /// because that is where a connection to it goes.
    package func contains(_ address: [UInt8]) -> Bool {
        let isMapped = address.starts(with: [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255])
        let address = isMapped ? Array(address.suffix(4)) : address
        return address.count == bytes.count
            && bytes.indices.allSatisfy {
                (bytes[$0] ^ address[$0]) >> max(0, 8 * $0 + 8 - prefixLength) == 0
            }
    }
}
