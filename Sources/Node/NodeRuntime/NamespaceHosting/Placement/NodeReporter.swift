import Backups
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Reports this node's zone, ports, resources and replica sizes to the root group. A report is a log entry,
/// so only changes that could matter for placement are reported.
final class NodeReporter: EnvironmentAccess {
    private static let checkInterval: Instant.TimeAmount = .milliseconds(500)
    /// Quiescent replicas do not change.
    private static let idleInterval: Instant.TimeAmount = .seconds(5)
    /// Larger clusters report less often, so that all nodes together add at most 20 entries a second.
    private static let intervalPerMember: Instant.TimeAmount = .milliseconds(50)
    private static let retryInterval: Instant.TimeAmount = .seconds(2)
    private static let maxLagMilliseconds: Int64 = 1_000
    /// The changes that are reported: a twentieth of the memory limit, and an eighth of other sizes.
    private static let memorySteps: Int = 20
    private static let sizeSteps: Int = 8
    private static let minSizeChange: Int = 1 << 20
    /// What an empty replica costs. Its log shrinks to this size when space is low.
    private static let replicaMemory: Int = 512 << 10
    private static let replicaDisk: Int = 512 << 10

    let environment: NodeEnvironment
    private let root: RootReplica
    private let resources: ResourceLimitEnforcer
    private let host: NamespaceHost
    private var nextCheck: Instant = .zero
    private var idle: (until: Instant, appliedIndex: LogIndex)?
    /// The groups that lacked a replica at the last report. A report lets them add one on this node.
    private var offeredGroups: Set<GroupID> = []
    private var pending: (report: NodeReport, retryAt: Instant)?

    init(root: RootReplica, resources: ResourceLimitEnforcer, host: NamespaceHost) {
        self.resources = resources
        environment = root.environment
        self.root = root
        self.host = host
    }

    /// Needs no deadline, because a node with a leader wakes for its heartbeats. The first report is made in
    /// the turn in which it becomes possible, so that it precedes the first namespace.
    func advance() {
        guard nextCheck <= now, root.core.leaderHint != nil,
            root.core.lagMilliseconds.map({ $0 < Self.maxLagMilliseconds }) == true,
            !root.core.isRemoved, root.core.keyspace.memberList.version > 0
        else { return }
        nextCheck = now + Self.checkInterval
        let appliedIndex: LogIndex = root.core.keyspace.appliedIndex
        if let idle, now < idle.until, idle.appliedIndex == appliedIndex, host.loops.isQuiescent { return }
        let stored: NodeReport = root.core.keyspace.placement(of: memberList.localID).report
        if let pending, pending.report != stored, now < pending.retryAt { return }
        var action: ReportCapacity = ReportCapacity()
        action.base.node = memberList.localID
        action.base.report = makeReport()
        action.capacity = measureCapacity()
        let incomplete: Set<GroupID> = incompleteGroups
        let hasNewGroups: Bool = !incomplete.isSubset(of: exchange(&offeredGroups, with: incomplete))
        guard
            differs(action.base.report, from: stored) || hasNewGroups || differsFromStored(action.capacity)
        else {
            idle = (now + Self.idleInterval, appliedIndex)
            return
        }
        root.submit(action)
        pending = (action.base.report, now + Self.retryInterval)
        nextCheck = max(nextCheck, now + Self.intervalPerMember * memberList.members.count)
    }

    /// A restore or a recovery leaves out the nodes that it can't reach.
    private var incompleteGroups: Set<GroupID> {
        Set(
            host.groups.values.lazy.filter { [localID = memberList.localID] in
                $0.isSettled && $0.replicas.count < $0.replicaCount && $0.replica(on: localID) == nil
            }.map(\.group))
    }

    private func makeReport() -> NodeReport {
        var report: NodeReport = NodeReport()
        report.zone = configuration.zone
        report.ports = configuration.namespacePorts
        report.replicas = memorySizes(of: host.loops.all)
        // The last measurement may predate a replica that has just been loaded.
        report.memoryUsed = max(resources.usedMemory, report.replicas.reduce(0) { $0 + $1.bytes })
        report.memoryLimit = environment.memoryBudget.limit
        return report
    }

    private func measureCapacity() -> NodeCapacity {
        var capacity: NodeCapacity = NodeCapacity()
        capacity.maxMemory = environment.memoryBudget.warning
        capacity.diskFree = account.ledger.disk?.space.free ?? 0
        capacity.diskReserve = HostingCapacity.minFreeDisk + root.core.keyspace.checkpointBytes
        capacity.maxReplicas = DescriptorBudget.maxReplicas(
            descriptors: ProcessLimits.raiseDescriptorLimit(0) - configuration.threadDescriptors)
        capacity.replicaMemory = Self.replicaMemory
        capacity.replicaDisk = Self.replicaDisk
        capacity.usage = host.limitedSizes(in: root.core.keyspace)
        return capacity
    }

    private func memorySizes(of replicas: [OpenReplica]) -> [NodeReport.ReplicaSize] {
        replicas.map { replica in
            NodeReport.ReplicaSize {
                $0.group = replica.directory.group
                $0.bytes = replica.statistics.memoryBytes
            }
        }
        .sorted { $0.group < $1.group }
    }

    private func differs(_ new: NodeReport, from old: NodeReport) -> Bool {
        new.zone != old.zone || new.ports != old.ports || new.memoryLimit != old.memoryLimit
            || abs(new.memoryUsed - old.memoryUsed) > new.memoryLimit / Self.memorySteps
            || !new.replicas.elementsEqual(old.replicas) {
                $0.group == $1.group && Self.isNear($0.bytes, $1.bytes)
            }
            || !Self.isNear(
                new.replicas.reduce(0) { $0 + $1.bytes }, old.replicas.reduce(0) { $0 + $1.bytes })
    }

    private func differsFromStored(_ new: NodeCapacity) -> Bool {
        guard let old = root.core.keyspace.capacity(of: memberList.localID) else { return true }
        let hasSameUsage: Bool = new.usage.elementsEqual(old.usage) { new, old in
            let tolerance: Int = host.shard(withID: new.group)?.sizeTolerance ?? 0
            return new.group == old.group && abs(new.bytes - old.bytes) <= tolerance
        }
        return !hasSameUsage || new.maxReplicas != old.maxReplicas
            || !Self.isNear(new.diskFree - new.diskReserve, old.diskFree - old.diskReserve)
    }

    private static func isNear(_ new: Int, _ old: Int) -> Bool {
        abs(new - old) <= max(minSizeChange, abs(old) / sizeSteps)
    }
}
