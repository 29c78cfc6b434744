import Curl
import HTTP
import Platform
import Primitives
import Replication
import Testing
import Transport
import WAL

@testable import NodeRuntime
@testable import NodeServices
@testable import NodeSettings
@testable import ReplicaRuntime

/// A single node with a real server and log, whose turns the test runs on its own thread.
private final class RunningNode {
    let loop: NodeLoop
    let address: String
    private let root: HostedReplica

    init(in directory: TemporaryDirectory) throws {
        var configuration = NodeConfiguration(
            name: "n1", listen: "127.0.0.1:0", dataDirectory: directory.path + "/data",
            members: [("n1", "http://127.0.0.1:21901")])
        configuration.enablesFaults = true
        let gate = ConnectionGate(configuration, try PeerKeyring(name: "n1", keys: []))
        var server = try makeServer(configuration, HTTP.Limits(), gate, nil) { _ in }
        address = "\(server.boundAddress)"
        let poller = try Poller()
        try server.register(with: poller)

        let memberList = try MemberList(configuration)
        let restored = try createReplica(configuration, memberList)
        let http = HTTPTransport(clock: LoopClock(), server: server, inbound: [])
        let main = MainLoopServices(
            configuration, memberList: memberList, socket: try UDPSocket(on: "127.0.0.1:0"),
            hasAuditFile: false)
        let shared = try SharedServices(
            configuration, main: main, clock: http.clock, transport: http, gate: gate, auditFile: nil)
        let environment = NodeEnvironment(
            configuration: configuration, memberList: memberList, policy: .root, ledger: shared.ledger
        ) { _ in }
        let process = ProcessResources(
            shared: shared, main: main, http: http, mailbox: try Mailbox(capacity: 4),
            peers: try PeerClient(
                cluster: memberList.cluster, localID: memberList.localID, limits: PeerLimits(),
                files: ClientFiles()),
            resolver: try DNSResolver(for: [], onResolved: { _, _, _ in true }),
            ioThreads: try IOThreadPool(count: 0))
        var resources = ReplicaResources(
            queues: try ReplicaQueues(), peerChannel: FakePeerChannel(), directory: restored.directory)
        resources.faultControl = main.faultControl
        root = HostedReplica(
            restored, seed: 1, environment: environment, shared: shared, resources: resources)
        loop = NodeLoop(root: root, process: process, poller: poller, signals: try SignalSource([]))
        try loop.prepare()
    }

    deinit { root.stop() }

    /// Sends `request`, and runs turns until the bytes received contain `marker`.
    func exchange(_ request: String, on socket: borrowing Descriptor, until marker: String) throws -> String {
        _ = Array(request.utf8).withUnsafeBytes { socket.send($0) }
        let deadline = Clock.now() + .seconds(30)
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        var received = ""
        while !received.contains(marker) {
            try #require(Clock.now() < deadline, "received only: \(received)")
            // An idle loop would wait without a deadline, and the test would hang instead of failing.
            root.mailbox.wakeup.signal()
            loop.turn()
            let transfer = buffer.withUnsafeMutableBytes { socket.receive(into: $0) }
            if case .transferred(let count) = transfer {
                received += String(decoding: buffer[..<count], as: UTF8.self)
            }
        }
        return received
    }
}

@Suite struct NodeLoopTests {
    private static let put = "PUT /kv/greeting HTTP/1.1\r\nHost: n1\r\nContent-Length: 5\r\n\r\nhello"
    private static let get = "GET /kv/greeting HTTP/1.1\r\nHost: n1\r\n\r\n"

    @Test func `a pipelined get sees the put before it`() throws {
        let directory = try TemporaryDirectory()
        let node = try RunningNode(in: directory)
        let client = try Descriptor.connected(to: node.address)
        let received = try node.exchange(Self.put + Self.get, on: client, until: "hello")
        #expect(received.hasPrefix("HTTP/1.1 201") && received.contains("HTTP/1.1 200"))
        withExtendedLifetime(directory) {}
    }

    @Test func `the loop and its components are deallocated even with open streams`() throws {
        let directory = try TemporaryDirectory()
        weak var environment: NodeEnvironment?
        var clients: [Int32] = []
        defer { for client in clients { _ = Descriptor(owning: client) } }
        do {
            let node = try RunningNode(in: directory)
            environment = node.loop.environment
            for target in [
                "/inbox/n1/stream", "/audit?wait=1m", "/locks/a/watch", "/transitions", "/watch?key=a",
            ] {
                let client = try Descriptor.connected(to: node.address)
                let request = "GET \(target) HTTP/1.1\r\nHost: n1\r\nAccept: text/event-stream\r\n\r\n"
                let head = try node.exchange(request, on: client, until: "\r\n\r\n")
                #expect(head.hasPrefix("HTTP/1.1 200"), "\(target)")
                clients.append(client.release())
            }
            #expect(node.loop.components.replica.base.streams.count == 4)
        }
        // Every component retains the environment, so it outlives any leaked one.
        #expect(environment == nil)
        withExtendedLifetime(directory) {}
    }
}
