package import API
import Consensus
package import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Store

/// Serves queries about a replica, such as its status, metrics and log.
package final class ReplicaQueryHandler: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let delegates: ReplicaDelegates
    private let core: ReplicaCore
    private let waiters: Waiters
    private let trail: TransitionLog
    private let diskQueue: WorkQueue<LogCommand>
    private let quorum: QuorumMonitor
    private let responder: Responder
    private let longPolls: LongPollManager
    private let consistency: ConsistencyChecker
    private let statusReporter: StatusReporter
    private let downloads: BackupDownloads
    private let exporter: MetricsExporter
    private let sampler: MetricsSampler
    /// The reads of the Raft log that the disk thread has not returned yet.
    private var pendingLogReads = 0
    /// Each read may hold more than 1 MiB of entries, which no memory budget counts.
    private static let maxPendingLogReads = 16

    /// The components that produce the answers.
    struct Reports {
        let trail: TransitionLog
        let quorum: QuorumMonitor
        let consistency: ConsistencyChecker
        let statusReporter: StatusReporter
        let downloads: BackupDownloads
        let exporter: MetricsExporter
        let sampler: MetricsSampler
    }

    init(
        core: ReplicaCore, delegates: ReplicaDelegates, queues: ReplicaQueues, responder: Responder,
        longPolls: LongPollManager, reports: Reports
    ) {
        environment = core.environment
        self.delegates = delegates
        self.core = core
        waiters = longPolls.waiters
        trail = reports.trail
        diskQueue = queues.disk
        quorum = reports.quorum
        self.responder = responder
        self.longPolls = longPolls
        consistency = reports.consistency
        statusReporter = reports.statusReporter
        downloads = reports.downloads
        exporter = reports.exporter
        sampler = reports.sampler
    }

    /// Resumes a request that waits for a Raft transition after the one numbered `known`.
    func resume(_ waiter: Waiter, plan: LocalPlan, after known: UInt64, isOver: Bool) {
        guard trail.last(of: .raft) > known || isOver else { return waiters.insert(waiter) }
        respond(plan, on: waiter.handle)
    }

    func serve(_ plan: LocalPlan, on handle: RequestHandle) {
        switch plan.freshness.level {
        case .linearizable:
            let token = core.pending.insert(.local(handle, plan))
            core.requestReadIndex(token: token, deadline: now + plan.freshness.timeout)
        case .stale:
            attempt(plan, on: handle)
        }
    }

    /// Responds to a request that this node serves from its own state, or makes it wait for the event that it
    /// asks for.
    func attempt(_ plan: LocalPlan, on handle: RequestHandle) {
        let known = plan.freshness.minRevision ?? .zero
        let isAhead = known > core.keyspace.revision
        if isAhead, plan.freshness.level == .linearizable {
            let detail = HTTPAPI.otherHistory(than: known, core.keyspace.revision)
            return responder.reject(handle, .futureRevision, plan.traits, detail: detail)
        }
        if isAhead { return retryLinearizable(plan, on: handle) }
        guard delegates.requests?.attempt(plan, on: handle) != true else { return }
        switch plan.view {
        case .transitions(_, let wait?):
            longPolls.park(
                handle, .transition(plan, known: trail.last(of: .raft)), until: now + wait, plan.traits)
        case .backup(let query): downloads.serve(query, plan, on: handle)
        case .verify: consistency.verify(plan, on: handle)
        case .raftLog(let from, let limit): readLog(from: from, limit: limit, plan, on: handle)
        default:
            respond(plan, on: handle)
        }
    }

    /// Repeats a query for something that may be so new that this replica has not applied it yet.
    package func retryLinearizable(_ plan: LocalPlan, on handle: RequestHandle) {
        invariant(plan.freshness.level != .linearizable, "the query would be repeated without end")
        var plan: LocalPlan = plan
        plan.freshness.level = .linearizable
        serve(plan, on: handle)
    }

    private func respond(_ plan: LocalPlan, on handle: RequestHandle) {
        var status = statusReporter.status()
        switch plan.view {
        // The cached leader is out of date, which can happen briefly after the term changes. Report no leader
        // rather than the old one.
        case .leader where core.leaderHint?.name != core.raft.leader.map(memberList.name(of:)):
            return responder.reject(handle, .noLeader, plan.traits, isExpected: true)
        // Also report no leader if there is no quorum. A learner never campaigns, so it may still remember a
        // leader that is long gone.
        case .leader where core.leaderHint == nil || quorum.failureReason != nil || core.isRemovedFromCluster:
            return responder.reject(handle, .noLeader, plan.traits, isExpected: true)
        case .transitions(let limit, _): status.transitions = trail.newest(limit, of: .raft)
        case .metricsHistory: status.metricsHistory = sampler.history
        case .metrics(let openMetrics):
            status.metrics = exporter.exposition(of: status, openMetrics: openMetrics)
        default: break
        }
        responder.send(
            handle, responder.api.render(local: plan, status: status, context: core.responseContext()))
    }

    private func readLog(from: LogIndex?, limit: Int, _ plan: LocalPlan, on handle: RequestHandle) {
        let first = max(from ?? .zero, core.raft.firstIndex)
        let end = core.raft.durableIndex.next
        guard first < end else { return respond(plan, with: [], on: handle) }
        guard pendingLogReads < Self.maxPendingLogReads else {
            return responder.reject(
                handle, .overloaded, plan.traits, detail: "too many reads of the Raft log are in progress")
        }
        pendingLogReads += 1
        let token = core.pending.insert(.log(handle, plan))
        diskQueue.deliver(.inspect(token: token, first..<min(first + UInt64(limit), end)))
    }

    /// Handles the log entries that the disk thread has read.
    func finishLogRead(_ token: UInt64, _ entries: [Entry]) {
        invariant(pendingLogReads > 0, "the worker returned entries that nobody requested")
        pendingLogReads -= 1
        guard case .log(let handle, let plan) = core.pending.remove(token) else { return }
        respond(plan, with: entries, on: handle)
    }

    private func respond(_ plan: LocalPlan, with entries: [Entry], on handle: RequestHandle) {
        var status = statusReporter.status()
        status.logEntries = entries.map { entry in
            NodeStatus.LogEntry(
                index: entry.index, term: entry.term, kind: "\(entry.kind)", size: entry.payload.count,
                summary: summary(of: entry),
                requestID: entry.kind == .command ? Command.requestID(of: entry.payload) : nil)
        }
        responder.send(
            handle, responder.api.render(local: plan, status: status, context: core.responseContext()))
    }

    private func summary(of entry: Entry) -> String? {
        switch entry.kind {
        case .noop: return nil
        case .configuration: return (try? Configuration(decoding: entry.payload))?.description
        case .command: return (try? Command(decoding: entry.payload))?.summary
        }
    }
}
