package import Primitives

/// The load on all of a node's event loops.
package struct NodeLoad {
    private let schedulers: [NodeScheduler]

    init(_ schedulers: [NodeScheduler]) { self.schedulers = schedulers }

    package var queuedCount: Int { schedulers.reduce(0) { $0 + $1.jobCount } }
    package var slowCount: UInt64 { schedulers.reduce(0) { $0 + $1.monitor.slowCount } }
    package var sharedReadCount: UInt64 { schedulers.reduce(0) { $0 + $1.reads.sharedCount } }

    package func rejections(_ reason: Overload) -> UInt64 {
        schedulers.reduce(0) { $0 + $1.monitor.rejections[reason, default: 0] }
    }

    /// The worst overload of the last minute.
    package var overload: LoadMonitor.Episode? {
        schedulers.compactMap(\.monitor.overload).max {
            ($0.rejected, $0.longestWait) < ($1.rejected, $1.longestWait)
        }
    }

    /// Returns the source of the overload, or else the heaviest flow if it uses 5 % of a core.
    package func heaviestFlow(at now: Instant) -> Flow? {
        overload?.source
            ?? schedulers.compactMap { $0.monitor.busiestFlow(at: now) }.max { $0.recentCost < $1.recentCost }
    }

    /// Returns each flow once, with its usage on all loops, and the time that the usage covers.
    package func flows(at now: Instant) -> (all: [Flow], window: Instant.TimeAmount) {
        var sums: [Flow] = []
        var indexes: [FlowTable.Key: Int] = [:]
        for scheduler in schedulers {
            scheduler.monitor.flows.advance(to: now)
            for flow in scheduler.monitor.flows.all {
                let index: Int = indexes[flow.key] ?? sums.count
                indexes[flow.key] = index
                if index == sums.count { sums.append(Flow(namespace: flow.namespace, source: flow.source)) }
                sums[index].current.add(flow.usage)
                sums[index].waiting += flow.waiting
            }
        }
        return (sums, schedulers[0].monitor.flows.window(at: now))
    }
}
