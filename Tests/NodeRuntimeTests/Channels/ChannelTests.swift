import HTTP
import Primitives
import Reservations
import Testing
import Transport

@testable import NodeServices

@Suite(.serialized, .timeLimit(.minutes(2))) struct ChannelTests {
    private let large = [UInt8](repeating: 7, count: 8 << 20)

    @Test(arguments: [ChannelPair.local, ChannelPair.remote])
    func `concurrent calls of any size share one connection, and local ones need none`(node: NodeID) throws {
        let pair = try ChannelPair()
        let bodies = (0..<200).map { [UInt8](repeating: UInt8($0), count: (1 << ($0 % 19)) - $0 % 2) }
        let calls = bodies.map { pair.start("echo", $0, to: node) }
        try pair.run { calls.allSatisfy { $0.end != nil } }
        #expect(zip(calls, bodies).allSatisfy { $0.failure == nil && $0.body == $1 })
        #expect(pair.http?.counters.accepted == (node == ChannelPair.local ? 0 : 1))
        #expect(pair.http?.buffers.responses.used == 0)
    }

    @Test func `each request has its own target and headers`() throws {
        let pair = try ChannelPair()
        for value in ["a", "b: c"] { _ = pair.start("x?\(value.count)", headers: ["X-Test: \(value)"]) }
        try pair.roundTrip()
        #expect(pair.requests.map { $0.request.fieldText("x-test") } == ["a", "b: c"])
        #expect(pair.requests.flatMap(\.request.query) == Array("14".utf8))
    }

    @Test func `a small call overtakes a large one`() throws {
        let pair = try ChannelPair()
        _ = pair.start("x", large)
        try pair.roundTrip()
        #expect(pair.requests.isEmpty)
        try pair.run { pair.requests.first?.request.body.count == large.count }
    }

    @Test(arguments: [ChannelPair.local, ChannelPair.remote])
    func `an unread response stays at its sender, where it is counted, and blocks no other`(node: NodeID)
        throws
    {
        let pair = try ChannelPair()
        let http = try #require(pair.http)
        let slow = pair.start("relay", to: node, .parts)
        try pair.roundTrip(to: node)
        http.respond(to: pair.requests[0].handle, Response(status: 200, body: large))
        for _ in 0..<3 { try pair.roundTrip(to: node) }
        #expect(slow.body.count == 64 << 10 && http.buffers.responses.used >= large.count)
        pair.client.acknowledge(64 << 10, of: try #require(slow.call))
        try pair.run { slow.body.count == 128 << 10 }
        http.dropReaders(stalledFor: .zero)
        try pair.run { slow.failure != nil }
        #expect(http.buffers.responses.used == 0)
    }

    @Test(arguments: [false, true]) func `a cancellation follows its call`(clientClosed: Bool) throws {
        let pair = try ChannelPair()
        let served = pair.start("relay", to: ChannelPair.remote, .parts)
        try pair.roundTrip()
        let handle = pair.requests[0].handle
        let origin = RelayOrigin(
            id: .init(process: 1, number: 1), handle: handle, client: ConnectionInfo(), hold: nil)
        pair.http?.setOrigin(origin)
        let late = pair.start("relay", to: ChannelPair.remote, .parts)
        pair.client.flush()
        for call in [served, late].compactMap(\.call) { pair.client.cancel(call, clientClosed: clientClosed) }
        try pair.roundTrip()
        #expect(pair.requests.count == 1 && pair.closed == [handle] && origin.hasClientClosed == clientClosed)
    }

    @Test func `replacing a channel disturbs nothing, but closing the last one is reported`() throws {
        let pair = try ChannelPair()
        let running = pair.start("x")
        try pair.roundTrip()
        pair.client.replaceChannels()
        try pair.run { pair.http?.peerConnectionCount == 2 }
        pair.http?.respond(to: pair.requests[0].handle, Response(status: 200, body: [5]))
        try pair.run { pair.http?.peerConnectionCount == 1 }
        try pair.roundTrip()
        #expect(running.body == [5] && pair.closedPeers == 0)
        pair.client.stop()
        try pair.run { pair.closedPeers == 1 }
    }

    @Test(arguments: [false, true]) func `a failure says whether the request was sent`(isSent: Bool) throws {
        let pair = try ChannelPair()
        try pair.roundTrip()
        let call = pair.start("x")
        if isSent { pair.client.flush() }
        pair.http = nil
        try pair.run { call.end != nil }
        #expect(call.failure?.reached == isSent)
    }

    @Test func `a frozen peer's calls time out, and its channel is used again`() throws {
        let pair = try ChannelPair()
        try pair.roundTrip()
        pair.isFrozen = true
        let call = pair.start("x", [], .whole(maxBytes: 1, timeout: .milliseconds(100)))
        try pair.run { call.end != nil }
        pair.isFrozen = false
        try pair.roundTrip()
        #expect(call.failure?.reached == true && pair.http?.counters.accepted == 1)
    }

    @Test func `a stopping peer gets Raft messages, but no relayed request`() throws {
        let pair = try ChannelPair()
        try pair.roundTrip()
        pair.http?.finishConnections()
        try pair.roundTrip()
        let call = pair.start("relay", [], .parts)
        try pair.roundTrip()
        #expect(call.failure?.reached == false && pair.requests.isEmpty)
    }

    @Test func `relayed requests are limited before Raft messages`() throws {
        let pair = try ChannelPair()
        pair.http?.limitRelayedRequests(to: 10)
        let calls = (0..<100).map { _ in pair.start("relay", [], .parts) }
        try pair.roundTrip()
        #expect(pair.requests.count == 9 && calls.count { $0.end != nil } == 91)
    }

    @Test func `an unused channel is closed`() throws {
        var limits = PeerLimits()
        limits.idleTimeout = .milliseconds(100)
        let pair = try ChannelPair(limits)
        try pair.roundTrip()
        try pair.run { pair.http?.openConnections == 0 }
        try pair.roundTrip()
    }

    @Test func `frames may be split anywhere, and an invalid one is an error`() throws {
        let sender = Multiplexer()
        for number in 0..<5 { sender.send(.data, on: UInt64(number), Array(0..<UInt8(number))) }
        let bytes = sender.takeOutput(at: .zero)
        for size in 1...bytes.count {
            let receiver = Multiplexer()
            var counts: [Int] = []
            for start in stride(from: 0, to: bytes.count, by: size) {
                try receiver.receive(Array(bytes[start...].prefix(size))) { counts.append($0.payload.count) }
            }
            #expect(counts == Array(0..<5))
        }
        #expect(throws: ByteReaderError.self) {
            try Multiplexer().receive(Array("GET / HTTP/1.1".utf8)) { _ in }
        }
    }
}
