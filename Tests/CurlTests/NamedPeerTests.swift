import Glibc
import PeerTransport
import Platform
import Primitives
import Testing

/// Peers with unresolvable host names are reached at the addresses given to the transport, and only there.
@Suite(.serialized, .timeLimit(.minutes(1))) struct NamedPeerTests {
    private static let authority = "peer.invalid:7071"
    private let transport: PeerTransport
    private let reports: Mailbox<PeerReport>

    init() throws {
        let reports = try Mailbox<PeerReport>(capacity: 100)
        self.reports = reports
        transport = try PeerTransport { _ = reports.post($0) }
    }

    private func locate(_ servers: EchoServer...) throws {
        let addresses = try servers.map { try SocketAddress.resolve("127.0.0.1:\($0.port)")[0] }
        #expect(
            transport.post(.setAddresses(peer: NodeID(1), authority: Self.authority, addresses: addresses)))
    }

    /// Posts a batch, and returns the status or the failure reason.
    private func post(_ path: String) -> (status: Int?, reason: String, reached: Bool) {
        let url = "http://\(Self.authority)\(path)"
        #expect(transport.post(.send(peer: NodeID(1), batch: 1, url: url, body: [])))
        var batch: [PeerReport] = []
        reports.wait(until: Clock.now() + .seconds(10), into: &batch)
        switch batch.first {
        case .responded(_, _, let status, _): return (status, "", true)
        case .failed(_, _, let reason, let reached): return (nil, reason, reached)
        default: return (nil, "silence", true)
        }
    }

    /// Waits for a server to have accepted `count` connections. It counts them after responding.
    private func has(_ server: EchoServer, accepted count: UInt64) -> Bool {
        for _ in 0..<1000 where server.accepted.now != count { usleep(1000) }
        return server.accepted.now == count
    }

    @Test func `requests reach a peer at its resolved address over one connection`() throws {
        let server = try EchoServer()
        let early = post("/x")
        #expect(early.reason == "the peer's address is not known" && !early.reached)
        try locate(server)
        for _ in 0..<3 { #expect(post("/x").status == 200) }
        #expect(has(server, accepted: 1))
    }

    @Test func `a peer that has moved is reached at its new address at once`() throws {
        let (old, new) = (try EchoServer(), try EchoServer())
        try locate(old)
        #expect(post("/x").status == 200)
        try locate(new)
        #expect(post("/x").status == 200)
        #expect(has(old, accepted: 1) && has(new, accepted: 1))
        new.stop()
        #expect(post("/x").status == nil)
        // The peer would be in backoff now if its address had not changed.
        try locate(old)
        #expect(post("/x").status == 200)
    }

    @Test func `the next address is tried when one is dead or belongs to another peer`() throws {
        let (dead, other, right) = (try EchoServer(), try EchoServer(), try EchoServer())
        dead.stop()
        try locate(dead, other, right)
        #expect(post("/x").status == nil)
        usleep(50_000)
        #expect(post("/mistaken").status == 421)
        #expect(has(other, accepted: 1) && has(right, accepted: 0))
        #expect(post("/x").status == 200)
        #expect(has(right, accepted: 1))
        // The same addresses in a different order change nothing.
        try locate(other, right)
        #expect(post("/x").status == 200)
        #expect(has(other, accepted: 1) && has(right, accepted: 1))
    }

    @Test func `a 421 response causes a reconnect`() throws {
        let server = try EchoServer()
        try locate(server)
        #expect(post("/mistaken").status == 421)
        #expect(post("/x").status == 200)
        #expect(has(server, accepted: 2))
    }
}
