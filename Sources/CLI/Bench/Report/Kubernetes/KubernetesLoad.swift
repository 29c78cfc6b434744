import CLISupport
import Platform
import Primitives
import Telemetry

/// The requests of a Kubernetes cluster's API servers, on a fixed schedule.
final class KubernetesLoad {
    static let apiServers: Int = 3
    static let minNodes: Int = 100
    static let maxLatencyMilliseconds: Double = 100
    private static let leaseSeconds: Int = 10
    private static let podSeconds: Int = 100
    private static let listSeconds: Int = 60
    private static let pageSize: Int = 500
    private static let tick: Instant.TimeAmount = .milliseconds(1)
    /// Writes are skipped, and count as timed out, while those of this long are outstanding.
    private static let maxBacklogSeconds: Int = 2
    private static let readBufferBytes: Int = 256 << 10

    /// Events at even intervals.
    private struct Schedule {
        let interval: Instant.TimeAmount
        var next: Instant

        init(count: Int, every seconds: Int, from start: Instant) {
            interval = Instant.TimeAmount(nanoseconds: Int64(seconds) * 1_000_000_000 / Int64(max(1, count)))
            next = start
        }

        mutating func takeDue(before time: Instant) -> Instant? {
            next < time ? exchange(&next, with: next + interval) : nil
        }
    }

    private let nodes: Int
    private let objects: KubernetesObjects
    private let cluster: MeasuredCluster
    private let connections: [BenchConnection]
    private var poller: Poller
    private var writes: LatencyHistogram = LatencyHistogram()
    private var deliveries: LatencyHistogram = LatencyHistogram()
    private var outstanding: Int = 0
    private var lastWriteRevision: UInt64 = 0
    private var listedPods: Int = 0
    /// The revision of the list in progress; 0 until its first page has arrived.
    private var listRevision: UInt64 = 0
    private var failure: String?
    /// For each connection, the revision and the number of the events that its watch has delivered.
    private var watched: [(revision: UInt64, count: Int)]
    private var appliedWrites: Int = 0

    init(nodes: Int, _ objects: KubernetesObjects, on cluster: MeasuredCluster) throws {
        let poller: Poller = try Poller()
        connections = try (0..<Self.apiServers).map { number in
            let connection: BenchConnection = try cluster.connect(number)
            try EtcdStoreAPI().beginWatches(
                KubernetesCalls.watch(from: cluster.data.prefix, to: cluster.data.end), count: 1,
                on: connection)
            try poller.add(connection.descriptor, token: UInt64(number), for: .read)
            return connection
        }
        self.poller = poller
        self.nodes = nodes
        self.objects = objects
        self.cluster = cluster
        watched = connections.map { _ in (0, 0) }
    }

    /// Sends requests for `duration`, and then waits for their responses and events.
    func run(for duration: Instant.TimeAmount, compacts: Bool, _ interruption: Interruption) throws -> Sample
    {
        writes = LatencyHistogram()
        deliveries = LatencyHistogram()
        let start: Instant = Clock.now()
        let end: Instant = start + duration
        var leases: Schedule = Schedule(count: nodes, every: Self.leaseSeconds, from: start)
        var pods: Schedule = Schedule(count: nodes, every: Self.podSeconds, from: start)
        var pages: Schedule = Schedule(count: nodes / Self.pageSize, every: Self.listSeconds, from: start)
        var buffer: [UInt8] = [UInt8](repeating: 0, count: Self.readBufferBytes)
        var ready: [Poller.Ready] = []
        if compacts { compact() }
        while case let now = Clock.now(), now < end || !isSettled {
            try interruption.check()
            guard now < end + cluster.timeout else { return sample(duration, hasTimedOut: true) }
            while let time = leases.takeDue(before: min(now, end)) { renewLease(at: time) }
            while let time = pods.takeDue(before: min(now, end)) { replacePod(at: time) }
            while pages.takeDue(before: min(now, end)) != nil { listPage() }
            for connection in connections {
                if case .broken = connection.flush() { throw connection.failure("cannot send") }
            }
            poller.wait(until: now + Self.tick, into: &ready)
            for event in ready { try receive(on: Int(event.token), using: &buffer) }
        }
        if let failure { throw CommandFailure(.unavailable, failure) }
        guard watched.allSatisfy({ $0.count >= appliedWrites }) else {
            throw CommandFailure(.unavailable, "a watch has missed events")
        }
        return sample(duration, hasTimedOut: false)
    }

    private var isSettled: Bool {
        outstanding == 0 && watched.allSatisfy { $0.revision >= lastWriteRevision }
    }

    private func sample(_ duration: Instant.TimeAmount, hasTimedOut: Bool) -> Sample {
        func milliseconds(_ histogram: LatencyHistogram, _ quantile: Double) -> Double {
            hasTimedOut ? Double(cluster.timeout.milliseconds) : Double(histogram.quantile(quantile)) / 1e6
        }
        return Sample(
            operations: max(1, Int(writes.count)), elapsed: duration, p50: milliseconds(writes, 0.5),
            p99: milliseconds(writes, 0.99), watchP99: milliseconds(deliveries, 0.99))
    }

    // MARK: Requests

    private func call(_ request: BenchRequest, on number: Int, then body: @escaping GRPCSession.Completion) {
        outstanding += 1
        connections[number % connections.count].enqueue(request) { [unowned self] response in
            outstanding -= 1
            body(response)
        }
    }

    private func renewLease(at time: Instant) {
        objects.leaseUpdates += 1
        write(.lease, of: objects.leaseUpdates % nodes, at: time)
    }

    private func replacePod(at time: Instant) {
        objects.podReplacements += 1
        let node: Int = objects.podReplacements % nodes
        write(.pod, of: node, isDeletion: true, at: time) { [unowned self] in
            write(.pod, of: node, at: Clock.now())
        }
    }

    private func write(
        _ kind: KubernetesObjects.Kind, of node: Int, isDeletion: Bool = false, at time: Instant,
        then next: @escaping () -> Void = {}
    ) {
        let timeout: UInt64 = UInt64(cluster.timeout.nanoseconds)
        guard outstanding <= nodes * Self.maxBacklogSeconds / Self.leaseSeconds else {
            return writes.record(timeout)
        }
        let request: BenchRequest = KubernetesCalls.update(
            objects.key(kind, node), to: isDeletion ? nil : objects.value(kind, scheduledAt: time),
            ifAt: objects[revisionOf: kind, node])
        call(request, on: node) { [unowned self] response in
            guard case .success(let response) = response else { return writes.record(timeout) }
            writes.record(UInt64((Clock.now() - time).nanoseconds))
            let outcome: KubernetesCalls.Outcome = KubernetesCalls.outcome(
                ofUpdate: response, isDeletion: isDeletion)
            // Deleting a pod that an overloaded round has left absent changes nothing.
            if outcome.hasSucceeded, !isDeletion || objects[revisionOf: kind, node] != 0 {
                appliedWrites += 1
                lastWriteRevision = max(lastWriteRevision, outcome.storeRevision)
            }
            objects[revisionOf: kind, node] = outcome.keyRevision
            next()
        }
    }

    private func listPage() {
        if listedPods >= nodes {
            listedPods = 0
            listRevision = 0
        }
        let request: BenchRequest = KubernetesCalls.list(
            from: objects.key(.pod, listedPods), to: cluster.data.end, limit: Self.pageSize, at: listRevision)
        listedPods += Self.pageSize
        call(request, on: 0) { [unowned self] response in
            switch response {
            case .success(let page):
                if listRevision == 0 { listRevision = KubernetesCalls.revision(of: page) }
            case .failure(let error) where error.isCompacted: listRevision = 0
            case .failure(let error): failure = "a list has failed: \(error.message)"
            }
        }
    }

    /// Discards the history from before the previous round, like Kubernetes' compactor.
    private func compact() {
        let revision: UInt64 = exchange(&objects.compactionRevision, with: lastWriteRevision)
        call(KubernetesCalls.compact(to: revision), on: 0) { [unowned self] response in
            guard case .failure(let error) = response, !error.isCompacted else { return }
            failure = "the compaction has failed: \(error.message)"
        }
    }

    private func receive(on number: Int, using buffer: inout [UInt8]) throws {
        let connection: BenchConnection = connections[number]
        guard try !connection.isComplete(connection.receive(using: &buffer)) else {
            throw connection.failure("the server ended a watch")
        }
        let now: Instant = Clock.now()
        try EtcdStoreAPI().forEachEvent(on: connection) { event in
            let (value, revision) = KubernetesCalls.change(in: event)
            watched[number] = (revision, watched[number].count + 1)
            guard let time = KubernetesObjects.scheduledTime(in: value) else { return }
            deliveries.record(UInt64(clamping: (now - time).nanoseconds))
        }
    }

    /// Describes the workload for the report.
    static func method(_ load: ReportCommand.Load) -> [String] {
        [
            """
            \(apiServers) API servers have one multiplexed gRPC connection each, and watch all keys with \
            their previous values.
            """,
            """
            Each node has a lease of \(KubernetesObjects.leaseBytes) bytes, which is updated every \
            \(leaseSeconds) s, and a pod of \(KubernetesObjects.podBytes) bytes, which is deleted and \
            created every \(podSeconds) s. All writes are compare-and-swap transactions.
            """,
            "The pods are listed every \(listSeconds) s, in pages of \(pageSize).",
            "Each round compacts the history.",
            """
            A step is passed if the p99 of writes and of watch events are both under \
            \(Int(maxLatencyMilliseconds)) ms, as the median of \(formatCount(load.rounds, "round")) of \
            \(load.duration.defaultValueDescription). Both are measured from the write's scheduled time. A \
            rejected write counts as timed out.
            """,
            "CPU is per write, summed over the endpoints. Memory is the resident size of the largest node.",
        ]
    }
}
