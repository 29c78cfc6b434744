import CLISupport
import Platform
import Primitives

/// Lays out a report as Markdown with charts.
struct ReportDocument {
    private struct Section {
        var title: String
        var rows: [Report.Row]
        /// The figures that the table shows beside the rate and the CPU time.
        var extras: [(name: String, metric: Metric)]
        var charts: [BarChart]
    }

    private static let cpuTitle = "Server CPU time per operation (lower is better)"

    let report: Report

    func write(to directory: String) throws(CommandFailure) {
        let charts = sections.flatMap(\.charts).map { ($0.file, Array($0.svg(systems: report.systems).utf8)) }
        try withSystemErrors("cannot write the report to \(directory)") { () throws(SystemError) in
            try Files.createDirectory(directory)
            for (name, content) in charts + [
                ("report.json", report.json), ("report.md", Array(markdown.utf8)),
            ] {
                var file = try OutputFile("\(directory)/\(name)")
                try file.write(content)
                try file.finish()
            }
        }
    }

    /// The tables as plain text.
    var summary: String {
        sections.map { Terminal.table(table($0)) + "\n" }.joined() + limits.map { $0 + "\n" }.joined()
    }

    /// The results of the Kubernetes workload.
    private var limits: [String] {
        report.systems.enumerated().compactMap { index, system in
            guard let nodes = report.maxKubernetesNodes(of: index) else { return nil }
            let count: String = ProgressReporter.grouped(nodes)
            return switch nodes {
            case 0: "\(system.name) did not pass the first step."
            case report.load.maxNodes: "\(system.name) sustains at least \(count) nodes, the last step."
            default: "\(system.name) sustains \(count) nodes."
            }
        }
    }

    private var sections: [Section] {
        let rows = report.rows.filter { $0.scenario.workload.isDefault }
        // Events are so much cheaper than requests that they need their own scale.
        let events = rows.filter { $0.scenario.kind == .fanOut }
        let requests = rows.filter { $0.scenario.kind != .fanOut }
        let peaks = requests.filter { $0.scenario.kind != .halfRate }
        let charts = [
            BarChart(
                file: "throughput.svg", title: "Throughput (higher is better)", metric: .rate, rows: peaks),
            BarChart(file: "cpu.svg", title: Self.cpuTitle, metric: .cpu, rows: peaks),
            BarChart(
                file: "latency.svg", title: "p99 latency (lower is better)", metric: .p99, rows: requests),
            BarChart(
                file: "watch.svg", title: "Watch events (higher is better)", metric: .rate, rows: events),
        ]
        let main = Section(
            title: "Results", rows: rows, extras: [("p99", .p99)], charts: charts.filter { !$0.rows.isEmpty })
        return ([main, kubernetesSection] + ReportWorkload.allCases.compactMap(growthSection)).filter {
            !$0.rows.isEmpty
        }
    }

    private var kubernetesSection: Section {
        let rows: [Report.Row] = report.rows.filter { $0.scenario.workload == .kubernetes }
        return Section(
            title: "Writes of a Kubernetes cluster", rows: rows,
            extras: [("p99", .p99), ("watch p99", .watchP99), ("memory", .memory)],
            charts: [
                BarChart(
                    file: "kubernetes-latency.svg", title: "p99 of watch delivery (lower is better)",
                    metric: .watchP99, rows: rows)
            ])
    }

    private func growthSection(_ workload: ReportWorkload) -> Section? {
        guard let quantity = workload.growingQuantity else { return nil }
        let all = report.rows.filter { $0.scenario.workload == workload }
        let rows = [BenchOperation.put, .get].flatMap { kind in all.filter { $0.scenario.kind == .keys(kind) }
        }
        return Section(
            title: "Growth with the number of \(quantity)", rows: rows, extras: [("memory", .memory)],
            charts: [
                BarChart(file: "\(quantity)-cpu.svg", title: Self.cpuTitle, metric: .cpu, rows: rows),
                BarChart(
                    file: "\(quantity)-memory.svg", title: "Memory per node (lower is better)",
                    metric: .memory,
                    rows: rows),
            ])
    }

    private func table(_ section: Section) -> [[String]] {
        let names = report.systems.map(\.name)
        let details: [(name: String, metric: Metric)] = [("CPU", .cpu)] + section.extras
        var header = ["workload"] + names
        if names.count > 1 { header.append("ratio") }
        for detail in details { header += names.map { "\($0) \(detail.name)" } }
        let body: [[String]] = section.rows.map { row in
            var line = [row.scenario.title] + row.cells.map { $0.text(.rate) }
            let rates = row.cells.compactMap { $0.median(.rate) }
            if names.count > 1 { line.append(rates.count == 2 ? formatFigure(rates[0] / rates[1]) : "n/a") }
            for detail in details { line += row.cells.map { $0.text(detail.metric) } }
            return line
        }
        return [header] + body
    }

    private var markdown: String {
        var blocks = ["# Benchmark report", list(setup)]
        for section in sections {
            var lines = table(section)
            lines.insert(["---"] + lines[0].dropFirst().map { _ in "--:" }, at: 1)
            blocks.append("## \(section.title)")
            blocks.append(lines.map { "| \($0.joined(separator: " | ")) |" }.joined(separator: "\n"))
            blocks += section.charts.map { "![\($0.title)](\($0.file))" }
        }
        let lists: [(String, [String])] = [
            ("Largest cluster", limits), ("Failures", report.failures), ("Caveats", caveats),
            ("Method", kubernetesSection.rows.isEmpty ? method : KubernetesLoad.method(report.load)),
        ]
        for (title, items) in lists {
            if !items.isEmpty { blocks += ["## \(title)", list(items)] }
        }
        return blocks.joined(separator: "\n\n") + "\n"
    }

    private func list(_ items: [String]) -> String {
        items.map { "- " + escapeMarkup($0) }.joined(separator: "\n")
    }

    private var setup: [String] {
        let systems = report.systems.map { system in
            "\(system.title): \(system.api) \(system.usesTLS ? "with" : "without") TLS, "
                + "\(formatCount(system.nodes.count, "endpoint")) (\(system.nodes.joined(separator: ", ")))"
        }
        return ["Started: \(report.started.rfc3339)", "Load generator: \(report.machine)"] + systems
    }

    private var caveats: [String] {
        var caveats: [String] = []
        for row in report.rows {
            for (system, cell) in zip(report.systems, row.cells) {
                let (subject, rates) = ("\(row.scenario.title), \(system.name)", cell.values(.rate))
                if let cores = cell.median(.clientCores), cores > 0.9 {
                    caveats.append("\(subject): the load generator was CPU-bound.")
                }
                if let low = rates.min(), let high = rates.max(), high > 1.5 * low {
                    caveats.append(
                        "\(subject): rounds ranged from \(formatFigure(low)) to \(formatFigure(high))/s.")
                }
            }
        }
        return caveats
    }

    private var method: [String] {
        let load = report.load
        return [
            """
            Each figure is the median of \(formatCount(load.rounds, "round")) of \
            \(load.duration.defaultValueDescription), each after a warm-up. Clusters take turns. A round of \
            the task workload lasts for \(ProgressReporter.grouped(load.tasks)) tasks, and has no warm-up.
            """,
            """
            Unless a row says otherwise, there are 64 connections and \
            \(ProgressReporter.grouped(load.keys)) keys. Values have \(load.valueSize.bytes) bytes.
            """,
            "Connections are spread over the endpoints, and each has one outstanding request.",
            "At half of a cluster's own peak rate, latency is measured from each request's scheduled time.",
            """
            CPU is per operation, summed over the endpoints. Memory is the resident size of the largest \
            node, and includes what earlier workloads left. Both come from the servers' metrics.
            """,
            "Values need no escaping in JSON, and gRPC calls are not multiplexed. Both favour Parley.",
            "A workload in which any request failed has no figures.",
        ]
    }
}
