import Primitives

/// The parts of `/metrics` that a report uses, from a node of Parley or etcd.
struct NodeMetrics {
    var cpuSeconds: Double?
    var residentBytes: Double?
    var isLeader = false
    var isParley: Bool = false
    var isEtcdPort: Bool = false
    var version: String?

    /// Has no values if the node does not serve metrics at its client URL.
    init(of node: BenchTarget, timeout: Instant.TimeAmount) {
        var node = node
        (node.grpc, node.basePath) = (nil, [])
        guard let connection = try? BenchConnection(to: node, timeout: timeout),
            (try? connection.call(BenchRequest(method: "GET", path: "/metrics"))) != nil
        else { return }
        isParley = connection.parser.header("server")?.hasPrefix("parley/") == true
        version = connection.parser.header("server")?.split(separator: "/").last.map(String.init)
        for line in connection.body.split(separator: 10) {
            let words = line.split(separator: 32).map { String(decoding: $0, as: UTF8.self) }
            guard words.count == 2, let value = Double(words[1]), (0..<1e15).contains(value) else { continue }
            if words[0] == "etcd_server_is_leader" { isEtcdPort = true }
            switch words[0] {
            case "process_cpu_seconds_total": cpuSeconds = value
            case "process_resident_memory_bytes": residentBytes = value
            case "parley_raft_is_leader", "etcd_server_is_leader": isLeader = value == 1
            case let name where name.hasPrefix("etcd_server_version{"):
                version = name.split(separator: "\"").dropFirst().first.map(String.init)
            default: continue
            }
        }
    }
}
