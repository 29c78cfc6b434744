import CLISupport
import JSON
import Primitives

/// The figures of one round.
struct Sample {
    var operations: Int
    var elapsed: Instant.TimeAmount
    /// Latencies in milliseconds.
    var p50: Double?, p99: Double?
    /// The time from a write's schedule to its watch event, in milliseconds.
    var watchP99: Double?
    /// The microseconds of CPU time per operation, summed over the nodes.
    var cpu: Double?
    /// The resident MiB of the largest node.
    var memory: Double?
    var clientCores: Double?

    var rate: Double { Double(operations) * 1e9 / Double(elapsed.nanoseconds) }
}

/// A figure of a sample. The raw value is its name in JSON.
enum Metric: String, CaseIterable {
    case rate = "per_second"
    case p50 = "p50_ms"
    case p99 = "p99_ms"
    case watchP99 = "watch_p99_ms"
    case cpu = "server_cpu_us"
    case memory = "node_memory_mib"
    case clientCores = "client_cores"

    func value(in sample: Sample) -> Double? {
        switch self {
        case .rate: sample.rate
        case .p50: sample.p50
        case .p99: sample.p99
        case .watchP99: sample.watchP99
        case .cpu: sample.cpu
        case .memory: sample.memory
        case .clientCores: sample.clientCores
        }
    }

    func format(_ value: Double) -> String {
        let unit =
            switch self {
            case .rate: "/s"
            case .p50, .p99, .watchP99: " ms"
            case .cpu: " µs"
            case .memory: " MiB"
            case .clientCores: " cores"
            }
        return formatFigure(value) + unit
    }
}

/// Formats a number with at most three significant digits, such as `0.91`, `4.2` or `15,600`.
func formatFigure(_ value: Double) -> String {
    if value < 9.95 {
        let scale: Double = value < 2 ? 100 : 10
        return "\((value * scale).rounded() / scale)"
    }
    var step: Double = 1
    while value / step >= 1000 { step *= 10 }
    return ProgressReporter.grouped(Int(min((value / step).rounded() * step, 1e18)))
}

/// The results of `parley bench report`.
struct Report {
    struct System {
        var name: String
        var version: String?
        var api: String
        var nodes: [String]
        var usesTLS: Bool

        var title: String { version.map { "\(name) \($0)" } ?? name }
    }

    /// The rounds of one scenario on one system. One failed round discards all of them.
    enum Cell {
        case measured([Sample])
        case failed(String)
        case unsupported

        var failure: String? { if case .failed(let reason) = self { reason } else { nil } }

        /// The figures in the order of the rounds.
        func values(_ metric: Metric) -> [Double] {
            if case .measured(let samples) = self { samples.compactMap(metric.value) } else { [] }
        }

        func median(_ metric: Metric) -> Double? {
            let sorted = values(metric).sorted()
            return sorted.isEmpty ? nil : (sorted[sorted.count / 2] + sorted[(sorted.count - 1) / 2]) / 2
        }

        /// Whether a step of the Kubernetes workload was passed.
        var meetsLatencyLimit: Bool {
            [Metric.p99, .watchP99].allSatisfy {
                median($0) ?? .infinity < KubernetesLoad.maxLatencyMilliseconds
            }
        }

        func text(_ metric: Metric) -> String {
            median(metric).map(metric.format) ?? (failure == nil ? "n/a" : "failed")
        }
    }

    struct Row {
        var scenario: Scenario
        /// One cell for each system.
        var cells: [Cell]
    }

    var started: WallTime
    var machine: Machine
    var load: ReportCommand.Load
    var systems: [System]
    var rows: [Row] = []

    var failures: [String] {
        rows.flatMap { row in
            zip(systems, row.cells).compactMap { system, cell in
                cell.failure.map { "\(row.scenario.title), \(system.name): \($0)" }
            }
        }
    }

    /// Returns the largest Kubernetes cluster that a system has sustained, or 0. It is nil without that
    /// workload, and if an error has ended the series.
    func maxKubernetesNodes(of system: Int) -> Int? {
        let steps: [Row] = rows.filter { $0.scenario.workload == .kubernetes }
        guard !steps.isEmpty, steps.allSatisfy({ $0.cells[system].failure == nil }) else { return nil }
        return steps.last { $0.cells[system].meetsLatencyLimit }?.scenario.kubernetesNodes ?? 0
    }

    var json: [UInt8] {
        var writer = JSONWriter(pretty: true)
        writer.beginObject()
        writer.field("started", started.rfc3339)
        writer.name("machine")
        machine.write(to: &writer)
        writer.field("rounds", load.rounds)
        writer.field("duration_ms", load.duration.span.milliseconds)
        writer.field("value_bytes", load.valueSize.bytes)
        writer.name("systems")
        writer.beginArray()
        for (index, system) in systems.enumerated() {
            writer.beginObject()
            writer.field("name", system.name)
            if let version = system.version { writer.field("version", version) }
            writer.field("api", system.api)
            writer.field("tls", system.usesTLS)
            if let nodes = maxKubernetesNodes(of: index) { writer.field("max_kubernetes_nodes", nodes) }
            writer.name("nodes")
            writer.value(.array(system.nodes.map(JSONValue.string)))
            writer.endObject()
        }
        writer.endArray()
        writer.name("results")
        writer.beginArray()
        for row in rows {
            for (system, cell) in zip(systems, row.cells) { write(cell, row.scenario, system, to: &writer) }
        }
        writer.endArray()
        writer.endObject()
        writer.lineEnd()
        return writer.take()
    }

    private func write(_ cell: Cell, _ scenario: Scenario, _ system: System, to writer: inout JSONWriter) {
        if case .unsupported = cell { return }
        func number(_ value: Double) -> JSONValue { .double((value * 1000).rounded() / 1000) }
        writer.beginObject()
        writer.field("workload", scenario.workload.rawValue)
        writer.field("title", scenario.title)
        writer.field("system", system.name)
        writer.field("connections", scenario.connections)
        writer.field("keys", scenario.keys)
        writer.field("idle_watches", scenario.idleWatches)
        if let nodes = scenario.kubernetesNodes { writer.field("kubernetes_nodes", nodes) }
        if let failure = cell.failure { writer.field("error", failure) }
        if case .measured(let samples) = cell {
            writer.field("operations", samples.map(\.operations).reduce(0, +))
        }
        for metric in Metric.allCases {
            guard let median = cell.median(metric) else { continue }
            writer.name(metric.rawValue)
            writer.value(
                .object([
                    .init("median", number(median)), .init("rounds", .array(cell.values(metric).map(number))),
                ]))
        }
        writer.endObject()
    }
}
