import Primitives
import Testing

@testable import Bench
@testable import ParleyClient

@Suite struct RoutingTests {
    /// The headers with which the node `a` relays a request for `ann/…`.
    private static let relayed: [String: String] = [
        "parley-replicas": "http://b:1/ns/carts.16, https://c:1/ns/carts.16",
        "parley-sharding": "shards=48, depth=1", "parley-relayed-by": "http://a:1",
    ]

    private struct Client {
        var table: RouteTable
        let source: Endpoint
        let namespace: NamespaceAddress

        init(_ nodes: String, token: String? = nil, mode: RoutingMode = .auto) throws {
            let endpoints: [Endpoint] = try Endpoint.list(nodes).get().map {
                $0.with(namespace: "carts").with(token: token)
            }
            table = RouteTable(endpoints, mode: mode, hasCertificate: false)
            source = endpoints[0]
            namespace = try #require(NamespaceAddress(endpoints))
            learn(RoutingTests.relayed)
        }

        mutating func learn(_ headers: [String: String]) {
            table.learn(from: source, in: namespace) { headers[$0.description] }
        }

        func urls(_ path: String = "/kv/ann/apples") -> [String] {
            table.nodes(for: path, in: namespace).map { $0.appending(namespace).url }
        }
    }

    /// Only the node `b` is ready, and the node `a` relays all requests.
    private struct Nodes: Transport {
        func perform(
            _ request: ParleyRequest, at endpoint: Endpoint, timeout: Instant.TimeAmount,
            connectTimeout: Instant.TimeAmount
        ) -> TransportResult {
            let headers: [String: String] =
                endpoint.url == "http://b:1" ? ["parley-node": "b"] : RoutingTests.relayed
            return .answered(
                ParleyResponse(status: 200, headers: headers.map { ($0, $1) }, body: [], endpoint: endpoint))
        }
    }

    @Test(arguments: [
        ("ann", [16, 16, 16]), ("ann/apples", [19, 16, 19]), ("ann/apples/red", [34, 16, 19]),
        ("/ann", [16, 27, 16]), ("größe", [24, 24, 24]),
    ])
    func `the hash matches the manual at each depth`(name: String, shards: [Int]) {
        let found: [Int?] = (0...2).map {
            ShardLayout(header: "shards=48, depth=\($0)")?.shard(of: Array(name.utf8))
        }
        #expect(found == shards)
    }

    @Test func `keys and names of a known shard go to its replicas`() throws {
        let client: Client = try Client("http://a:1")
        for path in ["/kv/ann/apples", "/kv/%61nn%2Fpears", "/locks/ann%2F1/acquire", "/queues/ann"] {
            #expect(client.urls(path) == ["http://b:1/ns/carts", "https://c:1/ns/carts"])
        }
        for path in ["/kv/user42", "/kv", "/txn", "/inbox/ann"] { #expect(client.urls(path).isEmpty) }
    }

    @Test func `only the endpoints get credentials, unless the mode allows more`() throws {
        #expect(try Client("http://a:1,http://b:1", token: "t").urls() == ["http://b:1/ns/carts"])
        let client: Client = try Client("http://a:1", token: "t", mode: .advertised)
        #expect(client.table.nodes(for: "/kv/ann", in: client.namespace).map(\.token) == ["t", "t"])
    }

    @Test func `a client does not bypass its proxy, or leave TLS`() throws {
        #expect(try Client("http://proxy:1").urls().isEmpty)
        #expect(try Client("https://a:1", mode: .advertised).urls() == ["https://c:1/ns/carts"])
    }

    @Test func `a new route replaces the old one, and a new count replaces all`() throws {
        var client: Client = try Client("http://a:1", mode: .advertised)
        client.learn(["parley-replicas": "http://d:1/ns/carts.16", "parley-sharding": "shards=48, depth=1"])
        client.learn(["parley-replicas": "http://e:1/ns/carts.0", "parley-sharding": "shards=0"])
        #expect(client.urls() == ["http://d:1/ns/carts"])
        client.learn(["parley-replicas": "http://e:1/ns/carts.95", "parley-sharding": "shards=96, depth=1"])
        #expect(client.table.nodes(ofShard: 16, in: client.namespace) == nil)
        client.learn(["parley-replicas": "http://f:1/ns/carts"])
        #expect(client.urls("/txn") == ["http://f:1/ns/carts"])
    }

    @Test func `the benchmark connects to the replicas that are ready`() throws {
        let workload: Workload = Workload(
            dialect: .native, keys: 5, valueSize: 1, rangeSize: 1, writePercent: 0, prefix: "ann/", seed: 1)
        let endpoints: [Endpoint] = try Endpoint.list("http://a:1/ns/carts").get()
        let routes: BenchRoutes = try #require(
            BenchRoutes(endpoints, workload, mode: .auto, hasCertificate: false))
        var nodes: Nodes = Nodes()
        let isRouted: Bool = routes.discover(using: &nodes)
        #expect(isRouted && routes.endpoints.map(\.url) == ["http://b:1/ns/carts"])
    }
}
