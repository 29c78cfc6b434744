package import Primitives

/// Finds the sources of an event loop's load, for `parley top`, the doctor, the metrics and the log.
package final class LoadMonitor {
    /// A period in which requests were shed, or waited for long.
    package struct Episode {
        package let start: Instant
        package var end: Instant
        package var source: Flow
        package var prefix: [UInt8]?
        package var rejected: Int = 0
        package var longestWait: Instant.TimeAmount = .zero
        /// A limit on requests per second that would end the overload.
        package var suggestedRate: Int = 0
    }

    static let slowCost: Instant.TimeAmount = .milliseconds(100)
    private static let longWait: Instant.TimeAmount = .milliseconds(250)
    /// A shorter episode with fewer rejections is a burst.
    private static let minDuration: Instant.TimeAmount = .seconds(3)
    private static let minRejections: Int = 10
    private static let maxGap: Instant.TimeAmount = .seconds(2)
    private static let retention: Instant.TimeAmount = .seconds(60)
    private static let slowLogInterval: Instant.TimeAmount = .seconds(1)
    private static let overloadLogInterval: Instant.TimeAmount = .seconds(10)
    /// A flow is heavy from this part of a core.
    private static let heavyDivisor: Int = 20
    /// A waiting flow is a victim if another uses this many times its resources.
    private static let victimFactor: Int = 4

    package let flows: FlowTable
    package var log: (String) -> Void = { _ in }
    package var onRejections: (Int) -> Void = { _ in }
    package private(set) var rejections: [Overload: UInt64] = [:]
    package private(set) var slowCount: UInt64 = 0
    /// The last overload, for a minute after its end.
    package private(set) var overload: Episode?
    private var candidate: Episode?
    private var unreviewed: (flow: Flow, count: Int)?
    private var loggedSlowCount: UInt64 = 0
    private var nextSlowLog: Instant = .zero
    private var nextOverloadLog: Instant = .zero

    init(at now: Instant) { flows = FlowTable(at: now) }

    func busiestFlow(at now: Instant) -> Flow? {
        let busiest: Flow? = flows.all.max { $0.recentCost < $1.recentCost }
        return busiest.flatMap { $0.recentCost * Self.heavyDivisor >= flows.window(at: now) ? $0 : nil }
    }

    func recordRejection(of flow: Flow, _ reason: Overload, count: Int = 1, isOverload: Bool = true) {
        flow.current.rejected += count
        rejections[reason, default: 0] += UInt64(count)
        if isOverload { unreviewed = (flow, (unreviewed?.count ?? 0) + count) }
    }

    func recordSlow(_ ticket: Ticket, of flow: Flow, cost: Instant.TimeAmount, at now: Instant) {
        slowCount += 1
        guard nextSlowLog <= now else { return }
        nextSlowLog = now + Self.slowLogInterval
        let omitted: UInt64 = slowCount - loggedSlowCount - 1
        loggedSlowCount = slowCount
        log(
            "slow request: \(ticket.operationName)\(Self.clause(ticket.firstKey.map(Flow.prefix))) from "
                + "\(flow) took \(cost.milliseconds) ms of CPU time"
                + (omitted > 0 ? " (\(omitted) others were not logged)" : ""))
    }

    /// `heaviest` has the oldest job of each queue's heaviest flow.
    func review(_ heaviest: [Job], at now: Instant) {
        flows.advance(to: now)
        if let end = overload?.end, now - end > Self.retention { overload = nil }
        if let end = candidate?.end, now - end > Self.maxGap { candidate = nil }
        let rejected: (flow: Flow, count: Int)? = unreviewed.take()
        if let rejected { onRejections(rejected.count) }
        let job: Job? = heaviest.filter { now - $0.queuedAt >= Self.longWait }
            .max { $0.flow.waiting < $1.flow.waiting }
        guard let delayed = job?.flow ?? rejected?.flow else { return }
        let source: Flow = cause(ofDelaying: delayed, at: now)
        let usage: Flow.Usage = source.usage
        var episode: Episode = candidate ?? Episode(start: now, end: now, source: source)
        episode.end = now
        episode.source = source
        episode.prefix = usage.prefixes.first?.prefix
        episode.rejected += rejected?.count ?? 0
        episode.longestWait = max(episode.longestWait, job.map { now - $0.queuedAt } ?? usage.longestWait)
        episode.suggestedRate = suggestedRate(for: source, at: now)
        candidate = episode
        guard episode.rejected >= Self.minRejections || now - episode.start >= Self.minDuration else {
            return
        }
        overload = episode
        guard nextOverloadLog <= now else { return }
        nextOverloadLog = now + Self.overloadLogInterval
        log(
            "overloaded by \(source)\(Self.clause(episode.prefix)): requests waited up to "
                + "\(episode.longestWait.milliseconds) ms, and \(episode.rejected) were rejected"
        )
    }

    private func cause(ofDelaying flow: Flow, at now: Instant) -> Flow {
        guard let busiest = busiestFlow(at: now), busiest.recentCost > flow.recentCost * Self.victimFactor,
            busiest.waiting >= flow.waiting / Self.victimFactor
        else { return flow }
        return busiest
    }

    private func suggestedRate(for source: Flow, at now: Instant) -> Int {
        let usage: Flow.Usage = source.usage
        let counted: Int =
            usage.requests > usage.unmetered ? usage.requests - usage.unmetered : usage.requests
        var requests: Int = counted * max(0, usage.requests - usage.rejected) / max(1, usage.requests) / 2
        // An address has only the default limit, which must leave room for all other clients.
        if case .address = source.source {
            for flow in flows.all where flow.source != source.source {
                requests = max(requests, 2 * flow.recentRequests)
            }
        }
        return max(1, requests * 1_000 / Int(flows.window(at: now).milliseconds))
    }

    private static func clause(_ prefix: [UInt8]?) -> String {
        prefix.map { " on " + String(decoding: $0, as: UTF8.self).debugDescription } ?? ""
    }
}
