import HTTP
import HTTPServer
import Platform
import Primitives
import ReplicaRuntime
import Testing

@testable import NodeServices

/// Plays both event loops for one request on a real connection.
@Suite final class ForwardingTests {
    private let harness: ComponentHarness
    private let http: HTTPTransport
    private let requests: ForwardedRequests
    private let other: ForwardingTransport
    private let client: Descriptor
    private var poller: Poller
    private var handle = RequestHandle(slot: 0, generation: 0)

    init() throws {
        harness = try ComponentHarness()
        let shared = harness.services.shared
        var server = try HTTPServer(listeningOn: "127.0.0.1:0")
        let poller = try Poller()
        try server.register(with: poller)
        client = try Descriptor.connected(to: "\(server.boundAddress)")
        self.poller = poller
        http = HTTPTransport(clock: LoopClock(), server: server, inbound: [])
        requests = ForwardedRequests(http: http, shared: shared)
        other = ForwardingTransport(for: http, node: PublishedProcessView(of: shared), ledger: shared.ledger)

        _ = Array("GET / HTTP/1.1\r\nHost: x\r\n\r\n".utf8).withUnsafeBytes { client.send($0) }
        for _ in 0..<100 where !http.isWaiting(handle) {
            var ready: [Poller.Ready] = []
            self.poller.wait(until: Clock.now() + .milliseconds(100), into: &ready)
            for event in ready { _ = http.handle(event, on: self.poller) }
            http.forEachEvent { if case .request(let new, _) = $0 { handle = new } }
        }
        other.begin(try #require(requests.forward(handle)))
    }

    private func exchange() {
        requests.perform(other.takeOutput())
        http.flush(on: poller)
        requests.collectProgress(other.record)
    }

    @Test func `output counts as unsent until the main loop has written it`() {
        let ledger = harness.services.shared.ledger
        #expect(other.beginStream(handle, Response(status: 200)) && other.write(handle, [1, 2, 3]))
        #expect(other.outputCount(of: handle) == 3 && other.bufferedOutput == 3)
        let output = other.takeOutput()
        #expect(ledger.responseBytes == 3)
        requests.perform(output)
        requests.collectProgress(other.record)
        #expect(other.outputCount(of: handle) == 3 && ledger.responseBytes == 0)
        exchange()
        #expect(other.outputCount(of: handle) == 0)
    }

    @Test func `the other loop alone applies the limit on output`() {
        let chunk = [UInt8](repeating: 0, count: 1 << 10)
        #expect(other.beginStream(handle, Response(status: 200)))
        let accepted = (0..<100_000).prefix { _ in other.write(handle, chunk) }.count
        #expect(accepted == http.limits.outputBuffer / chunk.count)
        requests.perform(other.takeOutput())
        #expect(http.outputCount(of: handle) > accepted * chunk.count, "the framing exceeds the limit")
    }

    @Test(arguments: [false, true])
    func `a connection counts in its account at once, and not after it has closed`(closesFirst: Bool) {
        #expect(!other.assignConnection(of: handle, to: 7))
        #expect(http.accounts[7].connections == 1)
        if closesFirst { http.close(handle) }
        exchange()
        #expect(http.accounts[7].connections == (closesFirst ? 0 : 1))
        http.close(handle)
        #expect(http.accounts[7].connections == 0)
    }

    @Test func `a released request is left to the main loop`() {
        #expect(other.beginStream(handle, Response(status: 200)))
        other.release(handle)
        other.close(handle)
        exchange()
        #expect(!other.isWaiting(handle) && http.isStreaming(handle))
    }
}
