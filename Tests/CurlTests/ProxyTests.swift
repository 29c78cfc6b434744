import Platform
import Primitives
import Testing
import Transport

/// Requests through a proxy that passes no upgrades.
@Suite(.serialized, .timeLimit(.minutes(1))) struct ProxyTests {
    private static let empty = "HTTP/1.1 204 No Content\r\n\r\n"

    @Test(arguments: [403, 413, 421, 502, 503], [false, true])
    func `an error is a response only if a node has rendered it`(status: Int, isNode: Bool) throws {
        let peer = try ScriptedPeer { listener in
            refuseChannel(listener)
            guard let socket = nextConnection(listener) else { return }
            _ = readUntil("one", socket)
            sendText(
                "HTTP/1.1 \(status) X\r\n\(isNode ? "parley-node: n2\r\n" : "")Content-Length: 0\r\n\r\n",
                socket)
        }
        let subject = try TestTransport()
        subject.send(1, "\(peer.url)/peer/messages", "one")
        let expected: PeerReport =
            isNode
            ? .responded(peer: NodeID(1), batch: 1, status: status, body: [])
            : .failed(
                peer: NodeID(1), batch: 1, reason: "a proxy responded with status \(status)", reached: true)
        #expect(subject.next() == expected)
        peer.join()
    }

    @Test func `a batch on a frozen connection fails as soon as a new connection works`() throws {
        let peer = try ScriptedPeer { listener in
            refuseChannel(listener)
            guard let frozen = nextConnection(listener) else { return }
            _ = readUntil("one", frozen)
            sendText(Self.empty, frozen)
            guard let fresh = nextConnection(listener) else { return }
            _ = readUntil("/peer/ping", fresh)
            sendText(Self.empty, fresh)
            _ = readUntil("its end", frozen)
        }
        var limits = PeerLimits()
        limits.sendTimeout = .seconds(30)
        let subject = try TestTransport(limits)
        subject.send(1, "\(peer.url)/peer/messages", "one")
        #expect(subject.next() == .responded(peer: NodeID(1), batch: 1, status: 204, body: []))
        subject.send(2, "\(peer.url)/peer/messages", "two")
        let reason = "the connection has stopped passing data"
        #expect(subject.next() == .failed(peer: NodeID(1), batch: 2, reason: reason, reached: true))
        peer.join()
    }
}
