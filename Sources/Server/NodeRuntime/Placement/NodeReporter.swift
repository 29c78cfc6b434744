import NodeCore
import Primitives
import Replication
import Store

/// Reports this node's zone, ports and memory to the root group. A report is a log entry, so only changes
/// that could matter for placement are reported.
final class NodeReporter: EnvironmentAccess {
    private static let checkInterval = Instant.TimeAmount.milliseconds(500)
    private static let reportInterval = Instant.TimeAmount.seconds(5)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private var nextCheck = Instant.zero

    init(root: RootReplica, host: NamespaceHost) {
        (environment, self.root, self.host) = (root.environment, root, host)
    }

    /// Needs no deadline, because a node with a leader wakes for its heartbeats.
    func advance() {
        guard nextCheck <= now else { return }
        nextCheck = now + Self.checkInterval
        guard root.core.node.replica.keyspace.agreedLevel >= .namespaces, root.core.leaderHint != nil,
            root.core.lagMilliseconds.map({ $0 < 1_000 }) == true, !root.core.node.isRemoved,
            root.core.node.replica.keyspace.memberList.version > 0
        else { return }
        let stored = root.core.node.replica.keyspace.placement(of: memberList.localID).report
        var report = NodeReport { ($0.zone, $0.ports) = (configuration.zone, configuration.namespacePorts) }
        if !host.catalogue.isEmpty {
            (report.memoryUsed, report.memoryLimit) = (root.usedMemory(), environment.memoryBudget.limit)
        }
        let groups = host.replicas.map(\.directory.group).sorted()
        guard
            stored.zone != report.zone || stored.memoryLimit != report.memoryLimit
                || abs(stored.memoryUsed - report.memoryUsed) > report.memoryLimit / 20
                || stored.replicas.map(\.group) != groups || stored.ports != report.ports
        else { return }
        report.replicas = groups.map { group in
            .init { ($0.group, $0.bytes) = (group, host.replica(of: group)?.memoryBytes ?? 0) }
        }
        root.submit(ReportNode { ($0.node, $0.report) = (memberList.localID, report) })
        nextCheck = now + Self.reportInterval
    }
}
