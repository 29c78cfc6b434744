import Curl
import PeerTransport
import Platform
import Primitives
import Testing

@Suite(.timeLimit(.minutes(1))) struct InlineTransportTests {
    @Test func `an outer poller and the deadline are enough to finish every request`() throws {
        let server = try EchoServer()
        let transport = try InlinePeerTransport(limits: .init(), headers: [], files: ClientFiles())
        var poller = try Poller()
        try transport.register(with: poller, token: 7)
        func send(_ body: [UInt8]) -> [PeerReport] {
            transport.perform(.send(peer: NodeID(1), batch: 1, url: "\(server.url)/x", body: body))
            var (ready, reports): ([Poller.Ready], [PeerReport]) = ([], [])
            let end = Clock.now() + .seconds(20)
            while reports.isEmpty {
                poller.wait(until: min(end, transport.deadline), into: &ready)
                guard Clock.now() < end else { break }
                transport.poll(into: &reports)
            }
            return reports
        }
        #expect(
            send([]) == [
                .failed(peer: NodeID(1), batch: 1, reason: "the peer's address is not known", reached: false)
            ])
        let authority = String(server.url.dropFirst("http://".count))
        transport.perform(
            .setAddresses(
                peer: NodeID(1), authority: authority, addresses: try SocketAddress.resolve(authority)))
        for size in [0, 100, 100_000, 1_900_000] {
            let body = [UInt8](repeating: 65, count: size)
            #expect(send(body) == [.responded(peer: NodeID(1), batch: 1, status: 200, body: body)])
        }
    }
}
