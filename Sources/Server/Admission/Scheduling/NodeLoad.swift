package import Primitives

/// A copy of one event loop's load. Its flows never change, so any thread may read them.
package struct LoopLoad: @unchecked Sendable {
    package let flows: [Flow]
    fileprivate let window: Instant.TimeAmount
    fileprivate let queuedCount: Int
    fileprivate let slowCount: UInt64
    fileprivate let sharedReadCount: UInt64
    fileprivate let rejections: [Overload: UInt64]
    fileprivate let busiestFlow: Flow?
    fileprivate var overload: LoadMonitor.Episode?

    package init(of scheduler: NodeScheduler) {
        let monitor: LoadMonitor = scheduler.monitor
        monitor.flows.advance(to: scheduler.now)
        flows = monitor.flows.all.filter { !$0.isIdle || $0.waiting > 0 }.map { Flow(sumOf: [$0]) }
        window = monitor.flows.window(at: scheduler.now)
        queuedCount = scheduler.jobCount
        slowCount = monitor.slowCount
        sharedReadCount = scheduler.reads.sharedCount
        rejections = monitor.rejections
        busiestFlow = monitor.busiestFlow(at: scheduler.now).map { Flow(sumOf: [$0]) }
        overload = monitor.overload
        if let source = overload?.source { overload?.source = Flow(sumOf: [source]) }
    }

    /// Whether the copy stays current while the loop does nothing.
    package var isIdle: Bool { flows.isEmpty && overload == nil }
}

/// The load on all of a node's event loops.
package struct NodeLoad: Sendable {
    private let loops: [LoopLoad]

    init(_ loops: [LoopLoad]) { self.loops = loops }

    package var queuedCount: Int { loops.reduce(0) { $0 + $1.queuedCount } }
    package var slowCount: UInt64 { loops.reduce(0) { $0 + $1.slowCount } }
    package var sharedReadCount: UInt64 { loops.reduce(0) { $0 + $1.sharedReadCount } }

    package func rejections(_ reason: Overload) -> UInt64 {
        loops.reduce(0) { $0 + $1.rejections[reason, default: 0] }
    }

    /// The worst overload of the last minute.
    package var overload: LoadMonitor.Episode? {
        loops.compactMap(\.overload).max { ($0.rejected, $0.longestWait) < ($1.rejected, $1.longestWait) }
    }

    /// The source of the overload, or else the heaviest flow if it uses 5 % of a core.
    package var heaviestFlow: Flow? {
        overload?.source ?? loops.compactMap(\.busiestFlow).max { $0.recentCost < $1.recentCost }
    }

    /// Each flow once, with its usage on all loops, and the time that the usage covers.
    package var flows: (all: [Flow], window: Instant.TimeAmount) {
        let all: [Flow] = loops.flatMap(\.flows)
        var parts: [FlowKey: [Flow]] = Dictionary(grouping: all, by: \.key)
        return (all.compactMap { parts.removeValue(forKey: $0.key).map(Flow.init(sumOf:)) }, loops[0].window)
    }
}

extension Flow {
    fileprivate convenience init(sumOf parts: [Flow]) {
        self.init(namespace: parts[0].namespace, source: parts[0].source)
        for part in parts {
            current.add(part.usage)
            waiting += part.waiting
        }
    }
}
