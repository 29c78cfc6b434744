import Curl
import Platform
import Primitives
import Transport

/// The root group's transport, which runs while the test waits for a report.
final class TestTransport {
    private let client: PeerClient
    private let transport: GroupTransport
    private var poller: Poller
    private var reports: [PeerReport] = []
    private var located: Set<UInt64> = []

    init(_ limits: PeerLimits = PeerLimits()) throws {
        client = try PeerClient(
            cluster: ClusterID(1), localID: NodeID(999), limits: limits, files: ClientFiles())
        transport = GroupTransport(group: .first, client: client)
        poller = try Poller()
        try client.register(with: poller, token: 0)
        transport.onReport = { [unowned self] in reports.append($0) }
        perform(.setHeaders(headers: ["X-Test: yes"]))
    }

    deinit { client.stop() }

    func perform(_ command: PeerCommand) { transport.perform(command) }

    /// Sends a batch. The peer's address is taken from the URL unless it was set before.
    func send(_ batch: UInt64, to peer: UInt64 = 1, _ url: String, _ body: String = "") {
        if !located.contains(peer) { locate(peer, at: [url]) }
        perform(.send(peer: NodeID(peer), batch: batch, url: url, body: Array(body.utf8)))
    }

    /// Sets a peer's addresses to those of the given URLs.
    func locate(_ peer: UInt64 = 1, at urls: [String]) {
        located.insert(peer)
        let addresses = urls.compactMap {
            try? SocketAddress.resolve(String($0.split(separator: "/")[1])).first
        }
        client.setAddresses(addresses, of: NodeID(peer))
    }

    func next(within timeout: Instant.TimeAmount = .seconds(10)) -> PeerReport? {
        let end = Clock.now() + timeout
        var ready: [Poller.Ready] = []
        while reports.isEmpty {
            client.flush()
            poller.wait(until: min(end, client.deadline), into: &ready)
            guard Clock.now() < end else { return nil }
            client.poll()
        }
        return reports.removeFirst()
    }

    func next(_ count: Int) -> [PeerReport] { (0..<count).compactMap { _ in next() } }
}
