import Admission
import JSON
import Primitives
import Testing

@testable import EtcdAPI
@testable import Store

private final class Client: CallChannel {
    var unsentBytes = 0
    var messages: [JSONValue] = []
    var call: EtcdCall?

    func send(_ message: [UInt8]) { messages.append((try? JSONValue(parsing: message)) ?? .null) }
    func finish(_: EtcdError?) {}

    /// The revisions of the events so far, and `p` with the revision for each progress notification.
    var summary: String {
        messages.flatMap { message -> [String] in
            if message["watch_id"]?.string == "-1" {
                return ["p\(message["header"]?["revision"]?.string ?? "")"]
            }
            if let revision = message["compact_revision"]?.string { return ["compacted \(revision)"] }
            return message["events"]?.elements?.compactMap { $0["kv"]?["mod_revision"]?.string } ?? []
        }.joined(separator: " ")
    }
}

@Suite struct ServerTests {
    private let node = Node()
    private let server: EtcdServer
    private let admission: AdmissionControl

    init() {
        admission = AdmissionControl(
            host: node, policy: TransportPolicy(), limiter: RateLimiter(), scheduler: node.scheduler.calls)
        let limits = EtcdLimits(
            transactionOperations: 128, requestBytes: 3 << 19, progressInterval: .seconds(60))
        server = EtcdServer(replica: node, authority: node, admission: admission, limits: limits)
    }

    @discardableResult private func call(_ method: EtcdMethod, _ request: String) -> Client {
        let client = Client()
        let call = EtcdCall(method, .json, from: ClientInfo(address: "192.0.2.1"), on: client)
        client.call = call
        call.receive(Array(request.utf8))
        admission.updateAccount(of: call)
        server.begin(call)
        node.scheduler.finishJobs()
        return client
    }

    private func watchAll(_ options: String = "") -> Client {
        call(.watch, #"{"create_request":{"key":"AA==","range_end":"AA=="\#(options)}}"#)
    }

    private func deliver() {
        repeat {
            server.deliver()
            node.scheduler.finishJobs()
        } while server.hasWork(at: node.keyspace.revision)
    }

    @Test(arguments: [(31_535_999, "31535999"), (31_536_001, "31536000"), (9_000_000_000, "31536000")])
    func `a lease lasts at most a year`(seconds: Int, granted: String) {
        #expect(call(.leaseGrant, #"{"TTL":\#(seconds)}"#).messages.first?["TTL"]?.string == granted)
    }

    @Test func `only small and valid KV requests are decoded before admission`() {
        func isDecoded(_ method: EtcdMethod, _ text: String) -> Bool {
            KVRequestDecoder(maxOperations: 1).decode(Array(text.utf8), of: method, .json) != nil
        }
        let key = #"{"key":"YQ=="}"#
        #expect(isDecoded(.range, key) && isDecoded(.txn, #"{"compare":[\#(key)]}"#))
        #expect(!isDecoded(.range, key + String(repeating: " ", count: SizeLimits.eagerBodyBytes)))
        #expect(!isDecoded(.txn, #"{"compare":[\#(key),\#(key)]}"#))
        #expect(!isDecoded(.range, "{}") && !isDecoded(.unlock, key))
    }

    @Test func `a revision that exceeds the memory arrives in fragments, or is reported as compacted`() {
        for key in 0..<8 { node.put("k\(key)", bytes: 1 << 20) }
        node.scheduler.node.responses.limit = 8 << 20
        let fragmented = watchAll(#","prev_kv":true,"fragment":true"#)
        let whole = watchAll(#","prev_kv":true"#)
        node.apply(.deleteRange(.all))
        node.put("later")
        deliver()
        #expect(fragmented.summary == "10 10 10 10 10 10 10 10 11")
        #expect(whole.summary == "compacted 11")
    }

    @Test func `a large revision takes several steps, and each watch gets its part`() {
        let keys = ["a"] + (0..<9_000).map { "k\($0)" }
        let clients = [watchAll(), watchAll(), watchKeyA(from: 0)]
        node.put("a")
        deliver()
        node.apply(.batch(keys.map { BatchPut(key: Array($0.utf8), value: []) }, createOnly: false))
        node.put("a")
        server.deliver()
        node.scheduler.finishJobs()
        #expect(clients[0].summary == "2")
        let late = watchKeyA(from: 2)
        deliver()
        for client in clients.prefix(2) {
            #expect(client.summary == "2 " + String(repeating: "3 ", count: keys.count) + "4")
        }
        #expect(clients[2].summary == "2 3 4" && late.summary == "2 3 4")
    }

    @Test func `only equal watches share a message`() {
        node.put("a")
        let options: [String] = ["", #","prev_kv":true"#, #","watch_id":7"#]
        let clients: [Client] = (0..<30).map { watchAll(options[$0 % 3]) }
        for _ in 0..<2 {
            node.put("a")
            deliver()
        }
        for (index, client) in clients.enumerated() {
            let hasPrevious: Bool = client.messages.last?["events"]?.elements?.first?["prev_kv"] != nil
            let hasID: Bool = client.messages.last?["watch_id"] != nil
            #expect(client.summary == "3 4")
            #expect(hasPrevious == (index % 3 == 1))
            #expect(hasID == (index % 3 == 2))
        }
    }

    @Test func `a large value reaches many watches over several steps`() {
        let clients = (0..<24).map { _ in watchAll() }
        node.put("a", bytes: 400_000)
        server.deliver()
        #expect(clients.contains { $0.summary.isEmpty })
        deliver()
        #expect(clients.allSatisfy { $0.summary == "2" })
    }

    @Test func `a stalled watch delays no other, and gets progress only after its events`() {
        let (stalled, other) = (watchAll(), watchAll())
        stalled.unsentBytes = 1 << 20
        node.put("a")
        node.put("b")
        stalled.call?.receive(Array(#"{"progress_request":{}}"#.utf8))
        deliver()
        #expect(other.summary == "2 3" && stalled.summary == "")
        node.put("c")
        stalled.unsentBytes = 0
        deliver()
        #expect(stalled.summary == "2 3 4 p4" && other.summary == "2 3 4")
        for client in [stalled, other] { client.call?.cancel() }
        #expect(server.watcherCount == 0 && !server.hasLongCalls)
    }

    @Test func `a replica without a leader reports no progress`() {
        let client = watchAll()
        node.put("a")
        node.isCurrent = false
        deliver()
        client.call?.receive(Array(#"{"progress_request":{}}"#.utf8))
        deliver()
        #expect(client.summary == "2")
        node.isCurrent = true
        deliver()
        #expect(client.summary == "2 p2")
    }

    @Test func `a watch that catches up over many steps has each event once`() {
        for index in 0..<9_000 { node.put("k\(index % 7)") }
        let client = watchAll(#","start_revision":1"#)
        server.deliver()
        node.put("late")
        deliver()
        #expect(client.summary == (2...9_002).map(String.init).joined(separator: " "))
    }

    private func watchKeyA(from revision: Int) -> Client {
        call(.watch, #"{"create_request":{"key":"YQ==","start_revision":\#(revision)}}"#)
    }

    @Test func `watches of an unchanged key catch up in one step`() {
        node.put("a")
        for _ in 0..<1_000 { node.put("b") }
        let clients = (0..<20).map { _ in watchKeyA(from: 3) }
        server.deliver()
        #expect(!server.hasWork(at: node.keyspace.revision))
        node.put("a")
        deliver()
        #expect(clients.allSatisfy { $0.summary == "1003" })
    }

    @Test(arguments: [(2, "compacted 3"), (3, "3"), (4, "")])
    func `a deletion at the compact revision can still be watched`(start: Int, summary: String) {
        node.put("a")
        node.apply(.deleteRange(.all))
        node.put("b")
        call(.compact, #"{"revision":3}"#)
        node.apply(.act(FreeHistory { $0.count = .max }))
        let client = watchKeyA(from: start)
        deliver()
        #expect(client.summary == summary)
    }

    @Test(arguments: [1, 19])
    func `cancelled watches that are behind get no events`(cancelled: Int) {
        node.put("a")
        let client = watchKeyA(from: 2)
        let create = #"{"create_request":{"key":"YQ==","start_revision":2}}"#
        for _ in 1..<20 { client.call?.receive(Array(create.utf8)) }
        for id in 0..<cancelled {
            client.call?.receive(Array(#"{"cancel_request":{"watch_id":\#(id)}}"#.utf8))
        }
        deliver()
        #expect(client.summary.split(separator: " ").count == 20 - cancelled)
        #expect(server.watcherCount == 20 - cancelled)
    }

    @Test func `a stalled watch is cancelled once its events are compacted`() {
        let client = watchAll()
        client.unsentBytes = 1 << 20
        for key in ["a", "b", "c"] { node.put(key) }
        deliver()
        call(.compact, #"{"revision":3}"#)
        client.unsentBytes = 0
        deliver()
        #expect(client.summary == "compacted 3" && server.watcherCount == 0)
    }

    @Test func `a watch that starts in the future reports no progress before it`() {
        let client = watchAll(#","start_revision":4"#)
        client.call?.receive(Array(#"{"progress_request":{}}"#.utf8))
        node.put("a")
        deliver()
        #expect(client.summary == "")
        node.put("a")
        node.put("a")
        deliver()
        #expect(client.summary == "4 p4")
    }

    @Test(arguments: [2, 9])
    func `a cancelled watch no longer delays progress`(start: Int) {
        node.put("a")
        let client = watchAll()
        for request in [
            #"{"create_request":{"key":"YQ==","start_revision":\#(start)}}"#, #"{"progress_request":{}}"#,
            #"{"cancel_request":{"watch_id":1}}"#,
        ] { client.call?.receive(Array(request.utf8)) }
        #expect(client.summary == "")
        deliver()
        #expect(client.summary == "p2")
    }

    @Test func `a closed stream is cleaned up in steps, while its key is watched again`() {
        let closed = watchKeyA(from: 0)
        for _ in 0..<2_000 { closed.call?.receive(Array(#"{"create_request":{"key":"YQ=="}}"#.utf8)) }
        closed.call?.cancel()
        server.deliver()
        #expect(server.watcherCount == 0 && server.hasWork(at: node.keyspace.revision))
        node.put("a")
        let client = watchKeyA(from: 0)
        for _ in 0..<2 {
            node.put("a")
            deliver()
        }
        #expect(client.summary == "3 4" && closed.summary == "")
    }

    @Test func `a closed stream releases exactly its share of the user's limit`() {
        node.limit { $0.watches = 5 }
        let (closed, open) = (watchAll(), watchAll())
        let create = Array(#"{"create_request":{"key":"YQ=="}}"#.utf8)
        for _ in 0..<2 { closed.call?.receive(create) }
        closed.call?.cancel()
        for _ in 0..<9 { open.call?.receive(create) }
        #expect(server.watcherCount == 5)
    }

    @Test func `each further watch on a stream counts as a request`() {
        node.limit { $0.requests = 2 }
        let client: Client = watchAll()
        for _ in 0..<5 { client.call?.receive(Array(#"{"create_request":{"key":"YQ=="}}"#.utf8)) }
        #expect(server.watcherCount == 3)
    }

    @Test func `a blocked lock is a waiter, and leaves the queue if it is refused`() {
        node.limit { $0.waiters = 1 }
        let clients: [Client] = (1...3).map { lease in
            call(.leaseGrant, #"{"TTL":60,"ID":\#(lease)}"#)
            return call(.lock, #"{"name":"YQ==","lease":\#(lease)}"#)
        }
        #expect(clients.map { $0.call?.isFinished } == [true, false, true])
        #expect(node.keyspace.countKeys(in: .all, upTo: 9) == 2)
    }

    @Test func `every observer sees each leader of its own election`() {
        let observers = ["YQ==", "Yg==", "YQ=="].map { call(.observe, #"{"name":"\#($0)"}"#) }
        for key in ["a/2", "b/1", "a/1", "a/2"] { node.put(key) }
        node.apply(.deleteRange(.only(Array("a/2".utf8))))
        node.apply(.deleteRange(.all))
        node.put("a/3")
        deliver()
        let leaders = observers.map { $0.messages.compactMap { $0["kv"]?["mod_revision"]?.string } }
        #expect(leaders == [["2", "5", "4", "8"], ["3"], ["2", "5", "4", "8"]])
    }

    @Test func `of candidates created together, the first key leads`() {
        node.apply(
            .batch(["a/1", "a/2"].map { BatchPut(key: Array($0.utf8), value: []) }, createOnly: false))
        #expect(call(.leader, #"{"name":"YQ=="}"#).messages.first?["kv"]?["key"]?.string == "YS8x")
    }

    @Test func `a large fan-out is spread over several steps`() {
        let clients = (0..<60).map { _ in watchAll() }
        for client in clients.dropFirst() { client.unsentBytes = 1 << 20 }
        let puts = (0..<5_000).map { BatchPut(key: Array("\($0)".utf8), value: []) }
        node.apply(.batch(puts, createOnly: false))
        node.put("a")
        deliver()
        #expect(clients[0].summary == String(repeating: "2 ", count: 5_000) + "3")
    }

    @Test func `a gateway request that creates no watch fails`() {
        #expect(call(.watch, "{}").call?.isFinished == true && !server.hasLongCalls)
    }

    @Test func `a large revision is fragmented on request`() {
        for key in ["a", "b"] { node.put(key, bytes: 900_000) }
        let client = watchAll(#","prev_kv":true,"fragment":true"#)
        node.apply(.deleteRange(.all))
        deliver()
        #expect(client.messages.dropFirst().map { $0["fragment"]?.bool } == [true, nil])
    }

    @Test func `only the first page of a listing counts its whole range`() {
        let keys = (100_000..<112_000).map { Array("\($0)".utf8) }
        node.apply(.batch(keys.map { BatchPut(key: $0, value: []) }, createOnly: false))
        node.put("100500x")
        for page in 0..<4 {
            var start: [UInt8] = []
            Base64.encode(keys[page * 200], into: &start)
            let key = String(decoding: start, as: UTF8.self)
            let request = #"{"key":"\#(key)","range_end":"AA==","limit":200,"revision":2}"#
            #expect(call(.range, request).messages.first?["count"]?.string == "\(12_000 - page * 200)")
        }
        #expect(node.scheduler.executor.jobCount == 1)
    }
}
