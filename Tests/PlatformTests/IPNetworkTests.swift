import Platform
import Testing

@Suite struct IPNetworkTests {
    @Test(arguments: [
        ("10.0.0.0/9", "10.127.255.255", true), ("10.0.0.0/9", "10.128.0.0", false),
        ("10.0.0.1", "10.0.0.1", true), ("10.0.0.1", "10.0.0.0", false), ("0.0.0.0/0", "192.0.2.1", true),
        ("0.0.0.0/0", "::1", false), ("fd00::/8", "fd12::1", true), ("fd00::/8", "fe80::1", false),
        ("10.0.0.0/8", "::ffff:10.0.0.1", true), ("::/0", "::ffff:10.0.0.1", false),
    ])
    func `a network contains exactly its addresses`(network: String, address: String, isInside: Bool) throws {
        let bytes = try #require(parseIPAddress(address))
        #expect(IPNetwork(network)?.contains(bytes) == isInside)
    }

    @Test(arguments: ["", "/8", "10.0.0.0/", "10.0.0.0/33", "10.0.0.0/-1", "10/8", "::/129", "false"])
    func `malformed networks are rejected`(text: String) { #expect(IPNetwork(text) == nil) }
}
