import NodeSettings
import Testing

@Suite struct TrustedProxiesTests {
    @Test(arguments: [
        ("192.0.2.1", "192.0.2.2", "192.0.2.1"), ("192.0.2.1", "junk", "192.0.2.1"),
        ("10.0.0.1", "", "10.0.0.1"),
        ("10.0.0.1", "192.0.2.9, 192.0.2.2, 10.0.0.2", "192.0.2.2"),
        ("10.0.0.1", "192.0.2.9,127.0.0.1", "10.0.0.1"),
        ("10.0.0.1", "::ffff:192.0.2.2", "192.0.2.2"), ("10.0.0.1", "[FD00::1]:80", "fd00::1"),
        ("10.0.0.1", "junk", "refused"), ("10.0.0.1", "0.0.0.0", "refused"),
    ])
    func `only a trusted proxy names the client`(peer: String, field: String, client: String) throws {
        let proxies: TrustedProxies = try TrustedProxies(["10.0.0.0/28"])
        let found: String = proxies.client(behind: peer, forwardedFor: [ArraySlice(field.utf8)]) ?? "refused"
        #expect(found == client)
    }
}
