import Curl
import HTTP
import Platform
import Primitives
import Testing
import Transport

@testable import NodeServices

/// A node's client and another's server, on real sockets and the test's thread.
final class ChannelPair {
    final class Exchange {
        var call: PeerCall?
        var body: [UInt8] = []
        var end: Result<Void, CallReport.Failure>?

        var failure: CallReport.Failure? { if case .failure(let failure)? = end { failure } else { nil } }
    }

    static let local = NodeID(1)
    static let remote = NodeID(2)
    static let whole = PeerCall.Delivery.whole(maxBytes: .max, timeout: .seconds(30))
    /// A pause of the test's thread must not make the client open a spare channel.
    static var patient: PeerLimits {
        var limits = PeerLimits()
        limits.pingDelay = .seconds(60)
        return limits
    }

    let client: PeerClient
    /// Nil once the server's process is gone.
    var http: HTTPTransport?
    var isFrozen = false
    /// The requests without a response. Those for `/peer/echo` get theirs at once.
    private(set) var requests: [(handle: RequestHandle, request: Request)] = []
    private(set) var closed: [RequestHandle] = []
    private(set) var closedPeers = 0
    private let url: String
    private var poller: Poller

    init(_ limits: PeerLimits = patient) throws {
        var server = try HTTPServer(listeningOn: "127.0.0.1:0")
        let poller = try Poller()
        try server.register(with: poller)
        url = "http://\(server.boundAddress)"
        client = try PeerClient(
            cluster: ClusterID(1), localID: Self.local, limits: limits, files: ClientFiles())
        client.setAddresses([server.boundAddress], of: Self.remote)
        try client.register(with: poller, token: 0)
        self.poller = poller
        http = HTTPTransport(clock: LoopClock(), server: server, inbound: [])
    }

    deinit { client.stop() }

    func start(
        _ route: String, _ body: [UInt8] = [], to node: NodeID = remote,
        _ delivery: PeerCall.Delivery = whole,
        headers: [String] = []
    ) -> Exchange {
        let exchange = Exchange()
        let template = RequestTemplate(key: 1, url: "\(url)/peer/\(route)", headers: headers)
        exchange.call = client.start(template, body: body, to: node, as: .control, delivery) {
            exchange.body += $0.body
            exchange.end = $0.end
        }
        return exchange
    }

    /// Returns once the server has everything that was sent before.
    func roundTrip(to node: NodeID = remote) throws {
        let echo = start("echo", [1], to: node)
        try run { echo.end != nil }
        #expect(echo.body == [1])
    }

    func run(until isDone: () -> Bool) throws {
        let end = Clock.now() + .seconds(30)
        var ready: [Poller.Ready] = []
        while !isDone() {
            client.flush()
            if let http, !isFrozen {
                client.exchangeLocally(with: http.exchangeLocally)
                http.flush(on: poller)
            }
            poller.wait(until: min(end, client.deadline, http?.deadline ?? .never), into: &ready)
            try #require(Clock.now() < end)
            client.poll()
            guard let http, !isFrozen else { continue }
            http.clock.beginTurn(due: .never)
            for event in ready { _ = http.handle(event, on: poller) }
            http.finishReading(readsAllPeers: false, on: poller)
            http.expire(on: poller)
            http.forEachEvent { handle($0, on: http) }
            http.flush(on: poller)
        }
    }

    private func handle(_ event: HTTPTransport.Event, on http: HTTPTransport) {
        switch event {
        case .request(let handle, let request):
            if let upgrade = ChannelUpgrade(query: request.query) {
                #expect(http.accept(upgrade, on: handle))
            } else if request.hasPathPrefix("/peer/echo") {
                http.respond(to: handle, Response(status: 200, body: request.body))
            } else {
                requests.append((handle, request))
            }
        case .closed(let handle): closed.append(handle)
        case .peerClosed: closedPeers += 1
        case .drained: break
        }
    }
}
