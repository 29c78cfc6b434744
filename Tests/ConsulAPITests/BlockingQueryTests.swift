import HTTP
import Primitives
import Store
import Testing

@testable import ConsulAPI

@Suite struct BlockingQueryTests {
    private let node = TestNode()

    private func block(_ path: String) -> Exchange {
        node.get("\(path)&wait=9s&index=\(node.get(path).index)")
    }

    @Test func `only a change below the prefix wakes a query`() {
        for key in ["a/1", "a/2"] { node.put("kv/\(key)") }
        let query = block("kv/a/?keys")
        node.put("kv/b")
        #expect(query.status == nil)
        node.send(.delete, "kv/a/2")
        #expect(query.text == #"["a/1"]"# && query.index == 5 && node.server.blockedCount == 0)
    }

    @Test func `queries stay apart when the 32-bit numbers of their topics wrap`() {
        let first = block("kv/a?")
        node.server.queries.blocked.lastID = UInt64(UInt32.max)
        let queries = [first, block("kv/b?"), block("kv/c?")]
        node.put("kv/c")
        #expect(queries.map(\.status) == [nil, nil, 200])
        node.put("kv/a")
        #expect(queries.map(\.status) == [200, nil, 200])
    }

    @Test func `a compacted deletion is not missed, and compaction does not make clients spin`() {
        for key in ["a/1", "a/2"] { node.put("kv/\(key)") }
        let seen = node.get("kv/a/?keys").index
        node.send(.delete, "kv/a/2")
        for value in 1...3 { node.put("kv/b", "\(value)") }
        node.apply(.compact(Revision(5)))
        let first = node.get("kv/a/?keys&index=\(seen)")
        #expect(first.text == #"["a/1"]"# && first.index > seen)
        node.put("kv/b")
        node.apply(.compact(Revision(6)))
        #expect(node.get("kv/a/?keys&index=\(first.index)").status == nil)
    }

    @Test func `compaction moves only the indexes of changed prefixes, in bounded space`() {
        for key in ["config/a/1", "config/b/1", "config/b/2"] { node.put("kv/\(key)") }
        let paths: [String] = [
            "kv/config/a/?keys", "kv/config/a?keys", "kv/config/none/?keys", "kv/config/b",
        ]
        let indexes: [UInt64] = paths.map { node.get($0).index }
        var random: SeededRandom = SeededRandom(seed: 1)
        var deletions: [(key: String, index: UInt64)] = []
        for key in ["config/b/2"] + (0..<900).map({ "locks/\($0 % 3)/\(String(random.next(), radix: 36))" }) {
            node.put("kv/\(key)")
            node.send(.delete, "kv/\(key)")
            deletions.append((key, node.keyspace.revision.rawValue))
            node.apply(.compact(node.keyspace.revision))
        }
        #expect(paths.map { node.get($0).index } == indexes && node.keyspace.coordination.count < 260)
        #expect(node.get("kv/config/b/?keys").index == deletions[0].index)
        for (key, index) in deletions {
            #expect(
                node.get("kv/\(key)").index >= index && node.get("kv/\(key.prefix(9))?keys").index >= index)
        }
    }

    @Test func `a deletion that was compacted before an upgrade is not missed`() {
        let old: TestNode = TestNode(level: FormatLevel(3))
        for key in ["a/1", "a/2"] { old.put("kv/\(key)") }
        old.send(.delete, "kv/a/2")
        old.apply(.compact(old.keyspace.revision))
        old.put("kv/b")
        old.apply(.coordinate(.agree(.newest)))
        #expect(old.get("kv/a/?keys&index=3").index > 3)
    }

    @Test func `only stale queries outlast the quorum, and they show their age`() {
        let queries: [Exchange] = ["stale", "max_stale=2s", "consistent"].map {
            block("health/service/s?\($0)")
        }
        node.leaderContact = (isKnown: false, age: 7_000)
        node.server.failOutdated(.noLeader)
        #expect(queries.map(\.status) == [nil, 500, 500])
        node.now = node.server.deadline
        node.server.deliver()
        for exchange in [queries[0], node.get("agent/services"), node.get("health/service/s?cached")] {
            #expect(exchange.response?.fieldText("X-Consul-LastContact") == "7000")
        }
    }

    @Test func `a query ends at its deadline, or when its client goes`() {
        node.put("kv/a")
        let future = node.get("kv/a?index=18446744073709551615&wait=9s")
        for _ in 0..<100 { block("kv/a?raw").call?.cancel() }
        #expect(node.server.blockedCount == 1 && node.server.deadline == .zero + .seconds(9))
        node.now = node.server.deadline
        node.server.deliver()
        #expect(future.index == 2 && node.server.deadline == .never)
    }

    @Test func `a change during a slow evaluation is not missed`() {
        for key in 0..<300 { node.put("kv/\(key)") }
        node.holdsJobs = true
        let query = node.get("kv/?keys&index=301")
        node.put("kv/new")
        #expect(query.status == nil)
        node.finishJobs()
        #expect(query.index == 302 && query.text.contains("new"))
    }

    @Test func `a queued evaluation is skipped when its client has left`() {
        for key in 0..<300 { node.put("kv/\(key)") }
        node.holdsJobs = true
        let (jobs, queries) = (node.jobCount, (0..<3).map { node.get("kv/?keys&wait=\($0)s") })
        queries[1].call?.cancel()
        node.finishJobs()
        #expect(queries.map(\.status) == [200, nil, 200] && node.jobCount == jobs + 2)
    }

    @Test func `equal queries on a large service are rendered once`() {
        for id in 0..<70 { node.put("agent/service/register", #"{"Name":"s","ID":"\#(id)"}"#) }
        let queries = (0..<20).map { _ in block("health/service/s?passing") }
        let jobs = node.jobCount
        node.put("agent/service/deregister/0")
        #expect(queries.allSatisfy { $0.column("Service", "ID")?.count == 69 } && node.jobCount == jobs + 1)
    }
}
