import ParleyClient
import Primitives

/// Assigns the keys of a workload to the nodes that have their shards.
///
/// Each connection stays at one node, and draws its keys from that node's shards.
final class BenchRoutes {
    /// How many keys an endpoint must serve by itself to count as a replica of all shards.
    private static let sampleSize: Int = 32
    private static let probeTimeout: Instant.TimeAmount = .seconds(1)

    /// The endpoints to connect to.
    private(set) var endpoints: [Endpoint] = []
    private let configured: [Endpoint]
    private let namespace: NamespaceAddress
    private let workload: Workload
    private var table: RouteTable
    private var layout: ShardLayout?
    /// The numbers of each shard's keys.
    private var keysByShard: [[Int]] = []
    private var shardsByURL: [String: [Int]] = [:]

    /// Returns nil for the default namespace.
    init?(_ endpoints: [Endpoint], _ workload: Workload, mode: RoutingMode, hasCertificate: Bool) {
        guard mode != .off, let namespace = NamespaceAddress(endpoints) else { return nil }
        (configured, self.namespace, self.workload) = (endpoints, namespace, workload)
        table = RouteTable(endpoints, mode: mode, hasCertificate: hasCertificate)
    }

    /// Finds the replicas by reading keys. Returns false if the endpoints are the best choice for all keys.
    func discover(using transport: inout some Transport) -> Bool {
        func send(_ request: ParleyRequest, to endpoint: Endpoint) -> ParleyResponse? {
            let limit: Instant.TimeAmount = Self.probeTimeout
            let result: TransportResult = transport.perform(
                request, at: endpoint, timeout: limit, connectTimeout: limit)
            return if case .answered(let response) = result { response } else { nil }
        }
        func read(_ key: Int, at endpoint: Endpoint) -> Bool {
            let request: ParleyRequest = ParleyRequest(
                "GET", ParleyRequest.keyPath(workload.name(ofKey: key)))
            guard let response = send(request, to: endpoint) else { return false }
            learn(from: endpoint) { response.header($0.description) }
            return true
        }
        for endpoint in configured {
            for key in 0..<min(Self.sampleSize, workload.keys) {
                guard layout == nil, read(key, at: endpoint) else { break }
            }
            for (shard, keys) in keysByShard.enumerated() where replicas(of: shard) == nil {
                if let key = keys.first, !read(key, at: endpoint) { break }
            }
        }
        let named: Set<Endpoint> = Set(usedShards.flatMap { replicas(of: $0) ?? [] })
        let ready: Set<Endpoint> = named.filter {
            send(.readinessProbe, to: $0.with(namespace: nil).with(token: nil))?.isFromReadyNode == true
        }
        guard !ready.isEmpty else { return false }
        let needsConfigured: Bool = usedShards.contains { ready.isDisjoint(with: replicas(of: $0) ?? []) }
        endpoints = ready.union(needsConfigured ? configured : []).sorted { $0.url < $1.url }
        assignShards()
        return true
    }

    /// Records the route in the headers of a response.
    func learn(from endpoint: Endpoint, header: (StaticString) -> String?) {
        guard table.learn(from: endpoint, in: namespace, header: header),
            let current = table.layout(of: namespace)
        else { return }
        if current != layout {
            layout = current
            keysByShard = Array(repeating: [], count: current.count)
            for key in 0..<workload.keys {
                keysByShard[current.shard(of: workload.name(ofKey: key))].append(key)
            }
        }
        assignShards()
    }

    /// Returns the number of a key that this endpoint should serve; nil if there is none.
    func key(at endpoint: Endpoint, using generator: inout SeededRandom) -> Int? {
        guard let shards = shardsByURL[endpoint.url] else { return nil }
        let shard: Int = shards[Int(generator.next(below: UInt64(shards.count)))]
        return keysByShard[shard][Int(generator.next(below: UInt64(keysByShard[shard].count)))]
    }

    private var usedShards: [Int] { keysByShard.indices.filter { !keysByShard[$0].isEmpty } }

    private func replicas(of shard: Int) -> [Endpoint]? {
        table.nodes(ofShard: shard, in: namespace)?.map { $0.appending(namespace) }
    }

    /// A shard without a connected replica goes to the configured endpoints, or else to all.
    private func assignShards() {
        shardsByURL = [:]
        for shard in usedShards {
            let choices: [[Endpoint]] = [replicas(of: shard) ?? [], configured].map {
                $0.filter(endpoints.contains)
            }
            for endpoint in choices.first(where: { !$0.isEmpty }) ?? endpoints {
                shardsByURL[endpoint.url, default: []].append(shard)
            }
        }
    }
}
