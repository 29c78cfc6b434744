import Primitives

/// The objects of a simulated Kubernetes cluster in one store: a lease and a pod for each node.
final class KubernetesObjects {
    enum Kind { case lease, pod }

    static let leaseBytes: Int = 512
    static let podBytes: Int = 4_096
    static let maxNodes: Int = 1_000_000
    /// A value begins with the time for which its write was scheduled.
    private static let stampBytes: Int = 8
    private static let loadBatch: Int = 100

    private let data: Dataset
    private let lease: [UInt8]
    private let pod: [UInt8]
    private var leaseRevisions: [UInt64] = []
    private var podRevisions: [UInt64] = []
    /// The revision up to which the next round compacts the history.
    var compactionRevision: UInt64 = 0
    /// The number of writes so far, so that each round continues with other objects.
    var leaseUpdates: Int = 0
    var podReplacements: Int = 0

    init(_ data: Dataset) {
        self.data = data
        var random: SeededRandom = SeededRandom(seed: 1)
        pod = (0..<Self.podBytes).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        lease = Array(pod.prefix(Self.leaseBytes))
    }

    /// The pods follow the leases of the largest cluster.
    static func keyNumber(_ kind: Kind, _ node: Int) -> Int { kind == .lease ? node : maxNodes + node }

    func key(_ kind: Kind, _ node: Int) -> String { data.key(Self.keyNumber(kind, node)) }

    subscript(revisionOf kind: Kind, node: Int) -> UInt64 {
        get { kind == .lease ? leaseRevisions[node] : podRevisions[node] }
        set { if kind == .lease { leaseRevisions[node] = newValue } else { podRevisions[node] = newValue } }
    }

    func value(_ kind: Kind, scheduledAt time: Instant) -> [UInt8] {
        var value: [UInt8] = kind == .lease ? lease : pod
        let stamp: Int64 = (time - .zero).nanoseconds
        for index in 0..<Self.stampBytes { value[index] = UInt8(truncatingIfNeeded: stamp >> (8 * index)) }
        return value
    }

    static func scheduledTime(in value: ArraySlice<UInt8>) -> Instant? {
        guard value.count >= stampBytes else { return nil }
        let stamp: Int64 = value.prefix(stampBytes).reversed().reduce(0) { $0 << 8 | Int64($1) }
        return .zero + Instant.TimeAmount(nanoseconds: stamp)
    }

    /// Stores the objects of further nodes.
    func grow(to nodes: Int, on connection: BenchConnection, _ interruption: Interruption) throws {
        let api: EtcdStoreAPI = EtcdStoreAPI()
        while case let first = podRevisions.count, first < nodes {
            try interruption.check()
            let batch: Range<Int> = first..<min(nodes, first + Self.loadBatch)
            func load(_ kind: Kind) throws -> [UInt64] {
                try connection.call(api.putAll(batch.map { key(kind, $0) }, kind == .lease ? lease : pod))
                guard let revision = api.swappedRevision(connection) else {
                    throw connection.failure("a transaction's response has no revision")
                }
                return batch.map { _ in revision }
            }
            let leases: [UInt64] = try load(.lease)
            podRevisions += try load(.pod)
            leaseRevisions += leases
        }
        if compactionRevision == 0 { compactionRevision = podRevisions.last ?? 0 }
    }
}
