// A node's fault injection state.
package import API
package import Messaging
package import NodeSettings
package import Primitives
package import Replication
package import Telemetry

/// A node's injected faults, the transfers that they delay, and the changes being propagated to peers.
package final class FaultControl {
    /// A delayed transfer.
    package enum DelayedTransfer: Sendable {
        /// An outbound batch of peer messages.
        case batch(Envelope)
        /// An inbound snapshot chunk.
        case part(id: UInt64, offset: UInt64, bytes: [UInt8], isLast: Bool)
    }

    /// A fault command (inject or heal) that is being sent to the peers while its client waits.
    package struct Change {
        package var handle: RequestHandle
        package var plan: FaultPlan
        package var action: FaultCommand.Action
        package var status: FaultStatus
        /// The peers that have not responded, keyed by the number of the request sent to each.
        package var pending: [UInt64: NodeID] = [:]

        package init(handle: RequestHandle, plan: FaultPlan, action: FaultCommand.Action, status: FaultStatus)
        {
            self.handle = handle
            self.plan = plan
            self.action = action
            self.status = status
        }
    }

    /// The maximum number of fault commands that may be waiting for the peers' responses.
    package static let maxChanges = 64
    /// Peer requests numbered from this value on carry fault commands. Ordinary message batches never reach
    /// such numbers.
    package static let firstBatch: UInt64 = 1 << 63

    package var table = FaultTable()
    package var delayed = DelayQueue<DelayedTransfer>()
    /// The snapshot being fetched, and its source.
    package var fetch: (id: UInt64, source: NodeID)?
    package var changes: [UInt64: Change] = [:]
    /// The injected delay of log writes, shared with the disk thread.
    package let diskDelay = InjectedDiskDelay()
    /// How long the node pauses at the end of this event loop iteration.
    package var pause: Instant.TimeAmount?
    private var lastBatch = firstBatch
    private var lastFault = 0
    private var lastChange: UInt64 = 0

    init() {}

    /// When the next fault expires or the next delayed transfer is due.
    package var deadline: Instant { min(table.deadline, delayed.deadline) }

    package func nextBatch() -> UInt64 {
        lastBatch += 1
        return lastBatch
    }

    /// Returns a fault ID that is unique in the cluster.
    package func nextID(_ node: String) -> String {
        lastFault += 1
        return "\(node)-\(lastFault)"
    }

    package func add(_ change: Change) -> UInt64 {
        lastChange += 1
        changes[lastChange] = change
        return lastChange
    }

    /// Returns the number of the fault change that the peer request numbered `batch` carries.
    package func change(of batch: UInt64) -> UInt64? { changes.first { $0.value.pending[batch] != nil }?.key }
}

/// The fault injection metrics.
package struct FaultMetrics {
    private let active: Metrics.Gauge
    private let hits: [Metrics.Counter]

    package init(_ metrics: inout Metrics) {
        active = metrics.gauge("parley_faults_active", help: "Injected faults that are active.")
        let family = metrics.family(
            "parley_fault_hits_total", .counter,
            help: "Messages affected by injected faults, by kind of effect.",
            labels: ["kind"])
        var hits: [Metrics.Counter] = []
        for (kind, _) in FaultHits().byKind { hits.append(metrics.counter(in: family, [kind])) }
        self.hits = hits
    }

    package func set(_ table: FaultTable, in metrics: inout Metrics) {
        metrics.set(active, to: table.count)
        for (counter, hit) in zip(hits, table.total.byKind) { metrics.set(counter, to: hit.count) }
    }
}

// MARK: - Names

extension MemberList {
    private func name(_ node: NodeID) -> String { member(node)?.name ?? "\(node)" }
    private func name(_ node: NodeID?) -> String { node.map { name($0) } ?? "*" }
    private func names(_ nodes: [NodeID]) -> [String] { nodes.map { name($0) } }

    /// Returns a short description of a fault for the log.
    package func describe(_ kind: Fault.Kind) -> String {
        func list(_ nodes: [NodeID]) -> String { names(nodes).joined(separator: ",") }
        switch kind {
        case .link(let from, let to, let effect):
            return "\(name(from)) to \(name(to))" + (effect.blocks ? ", blocked" : "")
        case .partition(.groups(let groups, let bridge)):
            let sides = groups.map { list($0) }.joined(separator: " / ")
            return "partition \(sides)" + (bridge.isEmpty ? "" : ", bridge \(list(bridge))")
        case .partition(.oneWay(let from, let to)): return "\(list(from)) to \(list(to)), blocked"
        case .pause(let node): return "pause of \(name(node))"
        case .slowDisk(let node, let delay):
            return "disk of \(name(node)), \(delay.milliseconds) ms slower"
        }
    }

    /// Returns a fault's API representation.
    func view(_ kind: Fault.Kind) -> FaultStatus.Item.Kind {
        switch kind {
        case .link(let from, let to, let effect): .link(from: name(from), to: name(to), effect)
        case .partition(.groups(let groups, let bridge)):
            .groups(groups.map { names($0) }, bridge: names(bridge))
        case .partition(.oneWay(let from, let to)): .oneWay(from: names(from), to: names(to))
        case .pause(let node): .pause(name(node))
        case .slowDisk(let node, let delay): .slowDisk(name(node), delay)
        }
    }
}

extension FaultControl {
    /// Returns the active faults.
    package func status(_ memberList: MemberList, at now: Instant, wall: WallTime) -> FaultStatus {
        let acting = table.faults.filter { $0.fault.expires > now }
        return FaultStatus(
            items: acting.map { Self.item($0.fault, $0.hits, memberList, at: now, wall: wall) },
            total: table.total)
    }

    /// Returns a fault's API representation.
    package static func item(
        _ fault: Fault, _ hits: FaultHits, _ memberList: MemberList, at now: Instant, wall: WallTime
    ) -> FaultStatus.Item {
        let left = fault.expires - now
        return FaultStatus.Item(
            id: fault.id, kind: memberList.view(fault.kind),
            expires: WallTime(milliseconds: wall.milliseconds + left.milliseconds),
            remaining: left, hits: hits)
    }
}
