import CLISupport
import Glibc
import Platform

/// Measures scenarios on the clusters in turns, saves the report after each, and cleans up.
struct ReportRunner {
    let clusters: [MeasuredCluster]
    let load: ReportCommand.Load
    let directory: String
    let interruption: Interruption

    func run(_ scenarios: [Scenario]) throws {
        let outcome = Result { try makeReport(scenarios) }
        let isClean = cleanUp()
        let report = try outcome.get()
        Terminal.line(ReportDocument(report: report).summary + "wrote \(directory)/report.md")
        if let first = report.failures.first {
            throw CommandFailure(
                .unavailable, "\(formatCount(report.failures.count, "measurement")) failed: \(first)")
        }
        guard isClean else { throw CommandFailure(.unavailable, "cleaning up failed") }
    }

    private func makeReport(_ scenarios: [Scenario]) throws -> Report {
        var report = Report(
            started: Clock.wallTime(), machine: Machine(), load: load, systems: clusters.map { $0.describe() }
        )
        for cluster in clusters {
            do {
                try cluster.prepare(keys: scenarios.first?.keys ?? 0, interruption)
            } catch {
                try interruption.check()
                throw CommandFailure(.unavailable, "\(cluster.name): \(reason(error))")
            }
        }
        for (index, scenario) in scenarios.enumerated() {
            // A cluster that has missed the latency limit takes no further Kubernetes steps.
            let previous: [Report.Cell]? = scenario.workload == .kubernetes ? report.rows.last?.cells : nil
            let takesPart: [Bool] =
                previous?.map(\.meetsLatencyLimit) ?? clusters.map { !$0.isEtcd || scenario.kind != .tasks }
            guard takesPart.contains(true) else { break }
            let cells = try measure(scenario, takesPart: takesPart)
            report.rows.append(Report.Row(scenario: scenario, cells: cells))
            try ReportDocument(report: report).write(to: directory)
            let rates = zip(clusters, cells).map { "\($0.name) \($1.text(.rate))" }
            log("[\(index + 1)/\(scenarios.count)] \(scenario.title): \(rates.joined(separator: ", "))")
        }
        return report
    }

    private func measure(_ scenario: Scenario, takesPart: [Bool]) throws -> [Report.Cell] {
        var cells: [Report.Cell] = takesPart.map { $0 ? .measured([]) : .unsupported }
        let order = Array(clusters.enumerated())
        for round in 0..<load.rounds {
            // One cluster's background work can reach into the next measurement, so the order alternates.
            for (index, cluster) in round % 2 == 0 ? order : order.reversed() {
                guard case .measured(let samples) = cells[index] else { continue }
                let measurement = Measurement(
                    scenario: scenario, cluster: cluster, load: load, interruption: interruption)
                do {
                    cells[index] = .measured(samples + [try measurement.run()])
                } catch {
                    cells[index] = .failed(reason(error))
                }
                try interruption.check()
            }
        }
        return cells
    }

    private func cleanUp() -> Bool {
        var isClean = true
        for cluster in clusters {
            do {
                try cluster.cleanUp()
            } catch {
                isClean = false
                log("\(cluster.name): cannot clean up the prefix \(cluster.data.prefix): \(reason(error))")
            }
        }
        return isClean
    }

    private func reason(_ error: any Error) -> String {
        Terminal.printable(Array(((error as? CommandFailure)?.message ?? "\(error)").utf8))
    }

    private func log(_ line: String) { Terminal.write(line + "\n", to: STDERR_FILENO) }
}
