import ArgumentParser
import CLISupport

/// A group of rows that can be selected on the command line, in the order in which they run.
enum ReportWorkload: String, CaseIterable, ExpressibleByArgument {
    case put, get, stale, cas, mixed, range, latency, watch, tasks, kubernetes
    // The series over keys is last, because its keys stay until the end.
    case growConnections = "grow-connections"
    case growWatches = "grow-watches"
    case growKeys = "grow-keys"

    /// The quantity that grows; nil if the workload is not a growth series.
    var growingQuantity: String? { rawValue.hasPrefix("grow-") ? String(rawValue.dropFirst(5)) : nil }

    /// Whether it runs if no workload is named.
    var isDefault: Bool { growingQuantity == nil && self != .kubernetes }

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
        case .kubernetes:
            return Self.nodeCounts(from: load.minNodes, to: load.maxNodes).map { nodes in
                Scenario(
                    workload: self, title: "Kubernetes, \(counted(nodes, "node"))",
                    kind: .kubernetes(nodes: nodes),
                    connections: KubernetesLoad.apiServers, keys: 0)
            }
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

    /// Returns the steps of the Kubernetes workload: the R10 preferred numbers, which are a quarter apart.
    static func nodeCounts(from first: Int, to last: Int) -> [Int] {
        let series: [Int] = [1, 10, 100, 1_000].flatMap { scale in
            [100, 125, 160, 200, 250, 320, 400, 500, 630, 800].map { $0 * scale }
        }
        return [first] + (series.filter { $0 < last } + [last]).filter { $0 > first }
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
        case kubernetes(nodes: Int)
    }

    var workload: ReportWorkload
    var title: String
    var kind: Kind
    var connections = 64
    var keys: Int
    var idleWatches = 0

    var kubernetesNodes: Int? { if case .kubernetes(let nodes) = kind { nodes } else { nil } }
}
