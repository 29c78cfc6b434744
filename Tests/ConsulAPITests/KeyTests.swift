import Admission
import ConsulAPI
import HTTP
import JSON
import Primitives
import Store
import Testing

@Suite struct KeyTests {
    private let node = TestNode()

    @Test func `flags have 64 bits and are no content type`() throws {
        for _ in 1...2 { node.put("kv/a?flags=18446744073709551615", "hello") }
        #expect(
            node.get("kv/a").text == #"[{"LockIndex":0,"Key":"a","Flags":18446744073709551615,"#
                + #""Value":"aGVsbG8=","CreateIndex":2,"ModifyIndex":2}]"#)
        #expect(try #require(try node.keyspace.row([97]).get()).type == nil)
    }

    @Test func `a transaction with countless fields and a long session name are refused`() {
        let fields = (0..<10_000).map { #""f\#($0)":0"# }.joined(separator: ",")
        #expect(node.put("txn", #"[{"KV":{"Verb":"get","Key":"a",\#(fields)}}]"#).status == 413)
        let name = String(repeating: "n", count: 1_025)
        #expect(node.put("session/create", #"{"Name":"\#(name)"}"#).status == 400)
    }

    @Test func `an expired session releases its key after the lock delay`() throws {
        let (a, b) = (try node.session(#"{"ttl":"10s"}"#), try node.session())
        #expect([a, b, a].map { node.put("kv/l?flags=7&acquire=\($0)").text } == ["true", "false", "true"])
        node.fireTimers(of: 20_000)
        #expect(
            node.get("kv/l").column("Session") == ["-"] && node.get("kv/l").json[0]?["Flags"] == .integer(7))
        #expect(node.put("kv/l?acquire=\(b)").text == "false")
        node.fireTimers(of: 15_000)
        #expect(node.put("kv/l?acquire=\(b)").text == "true")
        #expect(node.get("kv/l").json[0]?["LockIndex"] == .integer(2))
    }

    @Test func `a session without a TTL has no timer, and leaves no rows`() throws {
        node.put("session/destroy/\(try node.session())")
        let rows = node.keyspace.coordination.count
        let id = try node.session(#"{"Behavior":"delete","LockDelay":3}"#)
        node.put("kv/l?acquire=\(id)")
        #expect(node.put("session/renew/\(id)").column("ID") == [id])
        #expect(node.keyspace.coordination.timerCount == 0)
        node.put("session/destroy/\(id)")
        node.fireTimers(of: 3_000)
        #expect(node.get("kv/l").status == 404 && node.keyspace.coordination.count == rows)
    }

    @Test func `random transactions match a dictionary, and write each key once and in order`() throws {
        var random = SeededRandom(seed: 1)
        var (model, commits): ([[UInt8]: [UInt8]], Int) = ([:], 0)
        for _ in 0..<500 {
            var (expected, fails) = (model, false)
            var operations: [KeyOperation] = []
            for _ in 0..<6 {
                let verbs: [KeyOperation.Verb] = [.set, .set, .set, .delete, .deleteTree, .checkNotExists]
                let key = (0...random.next(below: 3)).map { _ in UInt8(random.next(below: 2)) }
                var step = KeyOperation(verbs[Int(random.next(below: 6))], key)
                step.value = [UInt8(random.next(below: 3))]
                switch step.verb {
                case .set: expected[key] = step.value
                case .delete: expected[key] = nil
                case .deleteTree: expected = expected.filter { !$0.key.starts(with: key) }
                default: fails = fails || expected[key] != nil
                }
                operations.append(step)
            }
            let before = node.keyspace.revision
            let outcome = node.apply(.act(ApplyKeyOperations(operations + [KeyOperation(.getTree, [])])))
            let results = try #require(outcome.output(KeyOperationResults.self))
            if !fails { (model, commits) = (expected, commits + 1) }
            let rows = try node.keyspace.range(.all).get().rows
            #expect(Dictionary(uniqueKeysWithValues: rows.map { ($0.key, $0.value) }) == model)
            #expect(results.entries.filter(\.hasValue).map(\.row) == (fails ? [] : rows))
            let keys = try node.keyspace.changeIndices(from: before.next).get().map {
                node.keyspace.change(at: $0).key
            }
            #expect(zip(keys, keys.dropFirst()).allSatisfy { $0.lexicographicallyPrecedes($1) })
            #expect(node.keyspace.revision == (keys.isEmpty ? before : before.next))

            var writer = ByteWriter()
            results.encode(into: &writer)
            var reader = ByteReader(writer.take())
            #expect(try KeyOperationResults(reading: &reader) == results)
        }
        #expect((100...450).contains(commits))
    }

    @Test(arguments: [
        ("kv/", "", 400, "Missing key"), ("kv/a?flags=-1", "", 400, "flags"), ("kv/a?cas=", "", 400, "cas"),
        ("kv/a?acquire=%01", "", 500, "invalid session"), ("kv/a?ns=other", "", 400, "'ns'"),
        ("txn", "{}", 400, "array"), ("txn", #"[{"Node":{"Verb":"get"}}]"#, 400, "Node"),
        ("txn", #"[{"KV":{"Verb":"set","Key":"a","Value":"?"}}]"#, 400, "base 64"),
        ("session/create", #"{"TTL":"99999999999999h"}"#, 500, "Invalid Session TTL"),
        ("session/create", #"{"LockDelay":-1}"#, 400, "LockDelay"), ("acl/token", "", 501, "not support"),
        ("agent/service/register", #"{"Name":"a","Check":{"Args":["true"]}}"#, 400, "Args"),
        ("agent/service/register", #"{"Name":"a","Connect":{"SidecarService":{}}}"#, 400, "Connect"),
        ("agent/service/register", #"{"Name":"a/b"}"#, 400, "DNS label"),
        ("agent/service/register", #"{"Name":"a","Address":"0.0.0.0"}"#, 400, "0.0.0.0"),
        ("catalog/register", #"{"Node":"a","Address":"0::0"}"#, 400, "0::0"),
        ("agent/service/register", #"{"Name":"a","Port":-1}"#, 400, "Port"),
    ])
    func `bad input is refused and changes nothing`(path: String, body: String, status: Int, cause: String) {
        let exchange = node.put(path, body)
        #expect(exchange.status == status && exchange.text.contains(cause), "\(exchange.text)")
        #expect(node.keyspace.appliedIndex == .zero)
    }

    @Test func `a response that does not fit in memory is refused`() {
        node.put("kv/a", String(repeating: "x", count: 10_000))
        node.scheduler.node.responses.limit = 0
        #expect(
            ["kv/a", "kv/a?raw", "kv/?recurse", "kv/?keys"].map { node.get($0).status } == [
                500, 500, 500, 200,
            ])
    }
}
