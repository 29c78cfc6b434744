import API
import Admission
import HTTP
import Primitives
import Replication
import Store
import Testing
import Transport

@testable import NodeRuntime
@testable import NodeServices
@testable import ReplicaRuntime

@Suite final class CommandRelayTests {
    private let node: ComponentHarness
    private lazy var replies = FrameReplies(transport: node.transport)
    private lazy var handler = CommandHandler(
        core: node.core, admission: node.base.admission, submitter: node.base.submitter,
        responder: node.base.responder,
        mirror: AccessMirror(
            core: node.core, submitter: node.base.submitter, access: node.base.shared.access,
            passwords: node.base.shared.passwords,
            root: RootLink(
                snapshot: RootSnapshot(
                    of: node.core, freshness: CatalogueFreshness(at: .zero), servesClients: true)
            ) { _ in }, namespace: "carts"),
        quorum: node.base.quorum, doctor: node.base.doctor)

    init() throws {
        node = try ComponentHarness()
        _ = node.route("/kv/a")
        node.confirmReads()
    }

    private func item(_ method: HTTP.Method, _ key: String, by user: String = "") throws -> CommandFrame.Item
    {
        let request = Request(method: method, target: "/kv/\(key)", body: method == .put ? [1, 2] : [])
        let write = RelayMessage.Write(id: RequestID(high: 1, low: 2), stamp: .init(session: 3, sequence: 0))
        return CommandFrame.Item(
            try #require(node.base.responder.api.keyCommand(of: request)), in: ShardID(9),
            from: CommandFrame.Sender(client: ConnectionInfo(address: "127.0.0.1"), principal: user),
            as: method == .get ? nil : write)
    }

    private func admit(_ items: [CommandFrame.Item], accessVersion: UInt64 = 0) -> RequestHandle {
        let handle = node.transport.open()
        let reply = FrameReply(to: handle, itemCount: items.count, in: replies)
        node.base.shared.scheduler.beginTurn(at: node.environment.now)
        for (index, item) in items.enumerated() {
            let call = CommandCall(item, at: index, reply: reply, arrivedAt: node.environment.now)
            handler.admit(call, accessVersion: accessVersion)
        }
        // A slow build exhausts the time of a turn.
        for _ in items {
            node.base.shared.scheduler.beginTurn(at: node.environment.now)
            node.base.shared.scheduler.runQueued()
        }
        replies.flush()
        return handle
    }

    /// Reads the response byte by byte.
    private func results(on handle: RequestHandle) throws -> [String] {
        var reader = CommandResultReader()
        var results: [String] = []
        for byte in node.transport.responses[handle]?.body ?? [] {
            guard let next = reader.read([byte]) else { throw UnexpectedPlan() }
            for (index, result) in next {
                switch result {
                case .succeeded(let result): results.append("\(index) \(result.status)")
                case .responded(let response): results.append("\(index) \(response.status)")
                default: results.append("\(index) \(result)")
                }
            }
        }
        return results
    }

    @Test func `a frame arrives unchanged, and no part of it is a frame`() throws {
        let frame = CommandFrame(
            header: .init(cluster: ClusterID(7), recipient: NodeID(2), group: GroupID(5), accessVersion: 6),
            items: [try item(.put, "a", by: "ann"), try item(.get, "b", by: "ann"), try item(.delete, "c")])
        let bytes = frame.encode()
        #expect(try CommandFrame(decoding: bytes) == frame)
        #expect(CommandFrame.header(of: bytes) == frame.header)
        #expect(bytes.indices.allSatisfy { (try? CommandFrame(decoding: Array(bytes[..<$0]))) == nil })
    }

    @Test func `a slow command does not hold back the results of the others`() throws {
        for (key, size) in [("small", 1), ("large", KeyCommand.maxValueBytes + 1)] {
            let value = [UInt8](repeating: 0, count: size)
            node.commit(.put(key: Array(key.utf8), value: value, guard: nil, returnPrevious: false))
        }
        let handle = admit([
            try item(.put, "new"), try item(.get, "small"), try item(.get, "missing"),
            try item(.get, "large"),
        ])
        #expect(try results(on: handle) == ["1 200", "2 404", "3 tooLarge"])
        #expect(node.transport.isWaiting(handle))

        node.settle()
        for case .applied(let token, RequestID(high: 1, low: 2), let outcome) in node.effects {
            if case .proposal(let completion)? = node.core.pending.remove(token) {
                completion(.success(outcome))
            }
        }
        replies.flush()
        #expect(try results(on: handle).last == "0 201")
        #expect(!node.transport.isWaiting(handle))
    }

    @Test func `a command is declined under other permissions, or if its user is unknown`() throws {
        let revision = node.core.keyspace.revision
        #expect(try results(on: admit([try item(.put, "a")], accessVersion: 1)) == ["0 declined"])
        #expect(try results(on: admit([try item(.put, "a", by: "nobody")])) == ["0 declined"])
        node.settle()
        #expect(node.core.keyspace.revision == revision)
    }

    @Test func `a key is routed by its hash, and only within the shard that is addressed`() {
        var sharding = Sharding()
        sharding.count = 4
        var catalogue: [String: Namespace] = [:]
        for index in 0..<4 {
            var entry = Namespace()
            (entry.name, entry.sharding) = ("carts.\(index)", sharding)
            catalogue[entry.name] = entry
        }
        var routes = KeyRoutes()
        func shard(of target: String, in name: String) -> String? {
            routes.route(
                Request(method: .get, target: target), in: ArraySlice(name.utf8), of: catalogue,
                localID: NodeID(1), api: node.base.responder.api)?.target.entry.name
        }
        let index = sharding.shard(of: Array("a b".utf8))
        #expect(shard(of: "/kv/a%20b", in: "carts") == "carts.\(index)")
        #expect(shard(of: "/kv/a%20b", in: "carts.\(index)") == "carts.\(index)")
        #expect(shard(of: "/kv/a%20b", in: "carts.\((index + 1) % 4)") == nil)
        #expect(shard(of: "/kv", in: "carts") == nil && shard(of: "/kv/a", in: "other") == nil)
    }
}
