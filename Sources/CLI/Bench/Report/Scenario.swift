import ArgumentParser
import CLISupport

/// A group of rows that can be selected on the command line, in the order in which they run.
enum ReportWorkload: String, CaseIterable, ExpressibleByArgument {
    case put, get, stale, cas, mixed, range, latency, watch, tasks
    // The series over keys is last, because its keys stay until the end.
    case growConnections = "grow-connections"
    case growWatches = "grow-watches"
    case growKeys = "grow-keys"

    /// The quantity that grows; nil if the workload is not a growth series.
    var growingQuantity: String? { rawValue.hasPrefix("grow-") ? String(rawValue.dropFirst(5)) : nil }

    func scenarios(_ load: ReportCommand.Load) -> [Scenario] {
        func row(_ name: String, _ kind: Scenario.Kind, _ connections: Int = 64) -> Scenario {
            let title = "\(name), \(counted(connections, "connection"))"
            return Scenario(
                workload: self, title: title, kind: kind, connections: connections, keys: load.keys)
        }
        func get(_ connections: Int) -> Scenario { row("linearizable get", .keys(.get), connections) }
        switch self {
        case .put: return [1, 64, 256].map { row("put", .keys(.put), $0) }
        case .get: return [64, 256].map(get)
        case .stale: return [row("stale get", .keys(.stale))]
        case .cas: return [row("compare-and-swap", .swap)]
        case .mixed: return [row("90 % get and 10 % put", .keys(.mixed))]
        case .range: return [row("range of \(KeyScript.rangeSize) keys", .keys(.range))]
        case .latency: return [row("put at half of the peak rate", .halfRate, 256)]
        case .watch: return [row("watch fan-out (events)", .fanOut, load.watchers)]
        case .tasks: return [row("task claimed and completed", .tasks)]
        case .growConnections: return steps(from: 10, to: load.maxConnections).map(get)
        case .growWatches:
            return ([0] + steps(from: 1000, to: load.maxWatches)).map { count in
                Scenario(
                    workload: self, title: "put, idle watches: \(ProgressReporter.grouped(count))",
                    kind: .keys(.put), keys: load.keys, idleWatches: count)
            }
        case .growKeys:
            return steps(from: load.keys, to: load.maxKeys).flatMap { keys in
                [("put", BenchOperation.put), ("linearizable get", .get)].map { name, operation in
                    Scenario(
                        workload: self, title: "\(name), \(counted(keys, "key"))", kind: .keys(operation),
                        keys: keys)
                }
            }
        }
    }

    private func steps(from first: Int, to last: Int) -> [Int] {
        Array(sequence(first: first) { $0 * 10 }.prefix { $0 < last }) + [last]
    }

    private func counted(_ count: Int, _ noun: String) -> String {
        "\(ProgressReporter.grouped(count)) \(noun)\(count == 1 ? "" : "s")"
    }
}

/// The load of one row of a report.
struct Scenario {
    enum Kind: Equatable {
        case keys(BenchOperation)
        case swap, halfRate, fanOut, tasks
    }

    var workload: ReportWorkload
    var title: String
    var kind: Kind
    var connections = 64
    var keys: Int
    var idleWatches = 0
}
