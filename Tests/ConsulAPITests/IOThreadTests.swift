import Admission
import HTTP
import Reservations
import Testing

@testable import ConsulAPI

@Suite struct IOThreadTests {
    private let node = TestNode()

    init() {
        node.hasIOThread = true
        node.put("kv/a", "1")
    }

    @Test(arguments: ["kv/a", "kv/a?stale", "kv/?recurse"])
    func `a deferred response shows the state of its read`(path: String) throws {
        let deferred = node.get(path)
        node.hasIOThread = false
        let direct = node.get(path)
        node.put("kv/a", "2")
        let render = try #require(deferred.render)
        #expect(render().body == direct.response?.body && deferred.index == direct.index)
    }

    @Test func `a blocking query is deferred once its result has changed`() {
        let blocked = node.get("kv/a?index=\(node.get("kv/a").index)")
        node.put("kv/b", "1")
        #expect(blocked.status == nil)
        node.put("kv/a", "2")
        #expect(blocked.render != nil && blocked.column("Value") == ["Mg=="])
    }

    @Test func `a large response is not deferred if escaping could make memory scarce`() {
        node.put("kv/large", String(repeating: "v", count: 10_000))
        #expect(node.get("kv/large").render != nil)
        node.scheduler.node.responses.limit = 8 << 20
        var unsent = Reservation()
        unsent.hold(200 << 10, in: node.scheduler.node.responses.buffers.responses)
        defer { unsent.release() }
        let large = node.get("kv/large")
        #expect(large.status == 200 && large.render == nil)
        #expect(node.get("kv/a").render != nil)
    }

    @Test func `only a small body is parsed before admission`() {
        func isParsed(bytes: Int) -> Bool {
            let body = "[]" + String(repeating: " ", count: bytes - 2)
            let request = Request(method: .put, target: "/v1/txn", body: Array(body.utf8))
            return ConsulRequest(request, datacenter: "dc1", parsesBody: true).body != nil
        }
        #expect(isParsed(bytes: SizeLimits.eagerBodyBytes) && !isParsed(bytes: SizeLimits.eagerBodyBytes + 1))
    }
}
