import Glibc
import Platform
import Primitives
import Testing
import Transport

/// Peers with unresolvable host names are reached at the addresses given to the transport, and only there.
@Suite(.serialized, .timeLimit(.minutes(1))) struct NamedPeerTests {
    private static let authority = "peer.invalid:7071"
    private let transport: TestTransport

    init() throws { transport = try TestTransport() }

    private func locate(_ servers: EchoServer...) { transport.locate(at: servers.map(\.url)) }

    /// Posts a batch, and returns the status or the failure reason.
    private func post(_ path: String) -> (status: Int?, reason: String, reached: Bool) {
        let url = "http://\(Self.authority)\(path)"
        transport.perform(.send(peer: NodeID(1), batch: 1, url: url, body: []))
        switch transport.next() {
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
        locate(server)
        for _ in 0..<3 { #expect(post("/x").status == 200) }
        #expect(has(server, accepted: 1))
    }

    @Test func `a peer that has moved is reached at its new address at once`() throws {
        let (old, new) = (try EchoServer(), try EchoServer())
        locate(old)
        #expect(post("/x").status == 200)
        locate(new)
        #expect(post("/x").status == 200)
        #expect(has(old, accepted: 1) && has(new, accepted: 1))
        new.stop()
        #expect(post("/x").status == nil)
        // The peer would be in backoff now if its address had not changed.
        locate(old)
        #expect(post("/x").status == 200)
    }

    @Test func `the next address is tried when one is dead or belongs to another peer`() throws {
        let (dead, other, right) = (try EchoServer(), try EchoServer(), try EchoServer())
        dead.stop()
        locate(dead, other, right)
        #expect(post("/x").status == nil)
        usleep(50_000)
        #expect(post("/mistaken").status == 421)
        #expect(has(other, accepted: 1) && has(right, accepted: 0))
        #expect(post("/x").status == 200)
        #expect(has(right, accepted: 1))
        // The same addresses in a different order change nothing.
        locate(other, right)
        #expect(post("/x").status == 200)
        #expect(has(other, accepted: 1) && has(right, accepted: 1))
    }

    @Test func `a 421 response causes a reconnect`() throws {
        let server = try EchoServer()
        locate(server)
        #expect(post("/mistaken").status == 421)
        #expect(post("/x").status == 200)
        #expect(has(server, accepted: 2))
    }
}
