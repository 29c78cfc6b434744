import CLISupport
import Platform
import Primitives
import Telemetry

/// One round of one scenario on one cluster. It fails if any request does.
struct Measurement {
    static let watchesPerConnection = 100

    let scenario: Scenario
    let cluster: MeasuredCluster
    let load: ReportCommand.Load
    let interruption: Interruption

    private var warmUp: Instant.TimeAmount { .init(nanoseconds: load.duration.span.nanoseconds / 4) }

    func run() throws -> Sample {
        try cluster.prepare(keys: scenario.keys, interruption)
        let connections = scenario.connections
        switch scenario.kind {
        case .keys(let operation):
            return try measure(KeyScript(operation, on: cluster, connections: connections))
        case .halfRate: return try measure(KeyScript(.put, on: cluster, connections: connections))
        case .swap: return try measure(SwapScript(on: cluster, connections: connections))
        case .fanOut:
            var fanOut = try FanOut(on: cluster, watchers: connections)
            _ = try fanOut.run(for: warmUp, interruption)
            return try withMetrics { try fanOut.run(for: load.duration.span, interruption) }
        case .kubernetes(let nodes):
            let objects: KubernetesObjects = try cluster.prepare(kubernetesNodes: nodes, interruption)
            let round: KubernetesLoad = try KubernetesLoad(nodes: nodes, objects, on: cluster)
            _ = try round.run(for: warmUp, compacts: false, interruption)
            return try withMetrics { try round.run(for: load.duration.span, compacts: true, interruption) }
        case .tasks:
            try cluster.addTasks(load.tasks, interruption)
            var run = try cluster.makeRun(connections: connections, interruption)
            let script = TaskScript(count: load.tasks, kind: cluster.data.taskKind)
            return try withMetrics { try sample(run.complete(script)) }
        }
    }

    private func measure(_ script: any RequestScript) throws -> Sample {
        let watchers = try openIdleWatches()
        var run = try cluster.makeRun(connections: scenario.connections, interruption)
        // The warm-up is a run of its own, so that the metrics are read while no request is in flight.
        _ = try sample(run.measureAll(script, for: warmUp))
        let duration = load.duration.span
        var rate: Double?
        if scenario.kind == .halfRate {
            rate = try sample(run.measureAll(script, for: duration)).rate / 2
        }
        let result = try withMetrics { try sample(run.measureAll(script, rate: rate, for: duration)) }
        var buffer = [UInt8](repeating: 0, count: 32 << 10)
        for watcher in watchers where try watcher.isComplete(watcher.receive(using: &buffer)) {
            throw watcher.failure("the server ended an idle watch")
        }
        return result
    }

    private func openIdleWatches() throws -> [BenchConnection] {
        let size = Self.watchesPerConnection
        return try stride(from: 0, to: scenario.idleWatches, by: size).map { first in
            try interruption.check()
            let connection = try cluster.connect(first / size)
            let keys = (first..<min(first + size, scenario.idleWatches)).map { _ in cluster.unusedKey() }
            try cluster.api.watch(keys, on: connection)
            return connection
        }
    }

    private func sample(_ result: BenchResult) throws -> Sample {
        try interruption.check()
        if let reason = result.firstError { throw CommandFailure(.unavailable, reason) }
        guard result.unsent == 0, result.latency.count > 0 else {
            throw CommandFailure(.unavailable, "the requests could not be sent in time")
        }
        return Sample(
            operations: Int(result.latency.count), elapsed: result.elapsed,
            p50: Double(result.latency.quantile(0.5)) / 1e6, p99: Double(result.latency.quantile(0.99)) / 1e6)
    }

    private func withMetrics(_ body: () throws -> Sample) throws -> Sample {
        let before = cluster.metrics()
        let start = Clock.threadTime()
        var sample = try body()
        sample.clientCores =
            Double((Clock.threadTime() - start).nanoseconds) / Double(sample.elapsed.nanoseconds)
        let after = cluster.metrics()
        let used: [Double] = zip(before, after).compactMap { before, after in
            guard let first = before.cpuSeconds, let last = after.cpuSeconds, last >= first else {
                return nil
            }
            return last - first
        }
        if used.count == after.count { sample.cpu = used.reduce(0, +) * 1e6 / Double(sample.operations) }
        sample.memory = after.compactMap(\.residentBytes).max().map { $0 / 1_048_576 }
        return sample
    }
}
