import HTTP
import JSON
import Primitives
import Store
import Testing

@testable import API

private let sharding: Sharding = Sharding { $0.count = 6 }

/// A namespace whose even and odd shards are in two carriers.
private struct Carriers {
    var stores: [Fixture] = Array(repeating: Fixture(), count: sharding.count)
    var entries: [Namespace] = (0..<sharding.count).map { shard in
        var entry: Namespace = Namespace()
        entry.group = GroupID(UInt64(100 + shard % 2))
        entry.residence.shard = ShardID(UInt64(shard + 1))
        return entry
    }
    /// The shards that their group leaves out of other shards' responses, and those whose calls fail.
    var omitted: Set<Int> = []
    var unavailable: Set<Int> = []
    var isInPlace: Bool = true

    init(valueBytes: Int = 1) {
        for number in 0..<60 { put("k\(number)", String(repeating: "v", count: valueBytes)) }
    }

    mutating func put(_ key: String, _ value: String) {
        stores[sharding.shard(of: Array(key.utf8))].put(key, value)
    }

    /// Returns a merged response, and the shards that were called for it.
    func get(_ target: String, isGrouped: Bool = true) throws -> (response: HTTP.Response, calls: [Int]) {
        let client: HTTP.Request = request(.get, target)
        guard case .merged(var merger) = ShardRouter("s", sharding, api: api).route(client) else {
            throw Unexpected(api.plan(for: client))
        }
        if isGrouped { merger = merger.grouping(entries) { _ in isInPlace } }
        var calls: [Int] = []
        var inFlight: [(request: HTTP.Request, shard: Int)] = []
        while true {
            switch merger.next() {
            case .request(let request, let shard)?:
                calls.append(shard)
                inFlight.append((request, shard))
            case .respond(let response)?: return (response, calls)
            default:
                let call: (request: HTTP.Request, shard: Int) = try #require(inFlight.first)
                inFlight.removeFirst()
                try serve(call.request, in: call.shard, for: merger)
            }
        }
    }

    private func serve(_ request: HTTP.Request, in shard: Int, for merger: any ShardMerger) throws {
        if unavailable.contains(shard) { return merger.fail(Problem(.noQuorum), from: shard) }
        let keyspace: Keyspace = stores[shard].keyspace
        let context: ResponseContext = ResponseContext(revision: keyspace.revision)
        guard case .read(let plan) = api.plan(for: request),
            case .response(var response) = api.render(read: plan, keyspace: keyspace, context: context)
        else { throw Unexpected(api.plan(for: request)) }
        GroupRead(plan, of: request)?.extend(
            &response, api: api, context: context, hasTime: { true },
            state: { id in
                let sibling: Int = Int(id.rawValue) - 1
                #expect(entries[sibling].group == entries[shard].group)
                return omitted.contains(sibling)
                    ? nil : GroupRead.State(stores[sibling].keyspace, timeLeft: nil)
            })
        let half: Int = response.body.count / 2
        merger.receive(head: response, body: Array(response.body[..<half]), isLast: false, from: shard)
        merger.receive(head: nil, body: Array(response.body[half...]), isLast: true, from: shard)
    }
}

@Suite struct GroupReadTests {
    @Test(arguments: [
        "/kv?count", "/kv?count&prefix=k1", "/kv", "/kv?keys&order=desc", "/kv?delimiter=1", "/queues",
        "/requests/\(RequestID(high: 1, low: 1))",
    ])
    func `a merged read makes one call for each group, and has the same result`(target: String) throws {
        let carriers: Carriers = Carriers()
        let (response, calls) = try carriers.get(target)
        #expect(response.status == 200 && calls.count == 2)
        #expect(try response.text == carriers.get(target, isGrouped: false).response.text)
    }

    @Test func `a later page reads each shard at the revision of the first page`() throws {
        var carriers: Carriers = Carriers()
        let token: String = try #require(carriers.get("/kv?limit=10").response.json["next"]?.string)
        let before: String = try carriers.get("/kv?cursor=\(token)", isGrouped: false).response.text
        for number in 0..<90 { carriers.put("k\(number)", "new") }
        let (response, calls) = try carriers.get("/kv?cursor=\(token)")
        #expect(response.json["count"]?.unsigned == 50 && response.text == before && calls.count == 2)
    }

    @Test func `shards that move, or that their group leaves out, get calls of their own`() throws {
        var carriers: Carriers = Carriers()
        carriers.entries[0].residence.destination = GroupID(101)
        carriers.omitted = [3, 5]
        let (response, calls) = try carriers.get("/kv?count")
        #expect(response.json["count"]?.unsigned == 60 && calls.sorted() == [0, 1, 2, 3, 5])
    }

    @Test func `pages that do not fit into one response are asked for again`() throws {
        let carriers: Carriers = Carriers(valueBytes: 12_000)
        let (response, calls) = try carriers.get("/kv")
        #expect(response.json["count"]?.unsigned == 60 && calls.count > 2)
        #expect(try response.body == carriers.get("/kv", isGrouped: false).response.body)
    }

    @Test(arguments: [(true, [0, 1]), (false, [0, 1, 3, 5])])
    func `a failed call names its first shard, and is not repeated for an unavailable group`(
        isInPlace: Bool, expected: [Int]
    ) throws {
        var carriers: Carriers = Carriers()
        carriers.unavailable = [1]
        carriers.isInPlace = isInPlace
        let (response, calls) = try carriers.get("/kv?count")
        #expect(response.status == 503 && response.json["shard"]?.unsigned == 1 && calls.sorted() == expected)
    }
}
