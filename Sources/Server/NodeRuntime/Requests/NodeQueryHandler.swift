import API
import Consensus
import HTTP
import NodeCore
import Platform
import Primitives
import Replication
import Store
import Workers

/// Serves requests that this node answers from its own state, such as its status, metrics, log and inboxes.
final class NodeQueryHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let waiters: Waiters
    private let trail: TransitionLog
    private let datagrams: DatagramTransport
    private let diskQueue: WorkQueue<LogCommand>
    private let quorum: QuorumMonitor
    private let clocks: ClockService
    private let responder: Responder
    private let longPolls: LongPollManager
    private let directory: ParticipantDirectory
    private let inboxReader: InboxReader
    private let participants: ParticipantHandler
    private let consistency: ConsistencyChecker
    private let statusReporter: StatusReporter
    private let downloads: BackupDownloads
    private let diagnostics: DiagnosticsEndpoint
    private let exporter: MetricsExporter
    private let sampler: MetricsSampler
    /// The reads of the Raft log that the disk thread has not returned yet.
    private var pendingLogReads = 0
    /// Each read may hold more than 1 MiB of entries, which no memory budget counts.
    private static let maxPendingLogReads = 16
    /// Set only in the root replica, which serves all stop checks.
    weak var stopChecks: StopCheckHandler?

    init(
        environment: NodeEnvironment, core: ReplicaCore, waiters: Waiters, trail: TransitionLog,
        datagrams: DatagramTransport, diskQueue: WorkQueue<LogCommand>, quorum: QuorumMonitor,
        clocks: ClockService,
        responder: Responder, longPolls: LongPollManager, directory: ParticipantDirectory,
        inboxReader: InboxReader, participants: ParticipantHandler, consistency: ConsistencyChecker,
        statusReporter: StatusReporter, downloads: BackupDownloads, diagnostics: DiagnosticsEndpoint,
        exporter: MetricsExporter, sampler: MetricsSampler
    ) {
        self.environment = environment
        self.core = core
        self.waiters = waiters
        self.trail = trail
        self.datagrams = datagrams
        self.diskQueue = diskQueue
        self.quorum = quorum
        self.clocks = clocks
        self.responder = responder
        self.longPolls = longPolls
        self.directory = directory
        self.inboxReader = inboxReader
        self.participants = participants
        self.consistency = consistency
        self.statusReporter = statusReporter
        self.downloads = downloads
        self.diagnostics = diagnostics
        self.exporter = exporter
        self.sampler = sampler
    }

    /// Resumes a request that waits for a Raft transition after the one numbered `known`.
    func resume(_ waiter: Waiter, plan: LocalPlan, after known: UInt64, isOver: Bool) {
        guard trail.last(of: .raft) > known || isOver else { return waiters.insert(waiter) }
        respond(plan, on: waiter.handle)
    }

    /// Resumes a request that waits for a message.
    func resume(_ waiter: Waiter, plan: LocalPlan, isOver: Bool) {
        guard inboxReader.isReady(for: plan) || isOver else { return waiters.insert(waiter) }
        if !longPolls.dropIfSilent(waiter.handle) { respond(plan, on: waiter.handle) }
    }

    func serve(_ plan: LocalPlan, on handle: RequestHandle) {
        switch plan.freshness.level {
        case .linearizable:
            let token = core.pending.insert(.local(handle, plan))
            core.step(.read(token: token, deadline: now + plan.freshness.timeout))
        case .stale:
            attempt(plan, on: handle)
        }
    }

    /// Responds to a request that this node serves from its own state, or makes it wait for the event that it
    /// asks for.
    func attempt(_ plan: LocalPlan, on handle: RequestHandle) {
        let known = plan.freshness.minRevision ?? .zero
        let isAhead = known > core.node.replica.keyspace.revision
        if isAhead, plan.freshness.level == .linearizable {
            let detail = HTTPAPI.otherHistory(than: known, core.node.replica.keyspace.revision)
            return responder.reject(handle, .futureRevision, plan.traits, detail: detail)
        }
        let isUnsure = isAhead || plan.view.names.contains { directory.home(of: $0) == nil }
        if isUnsure, plan.freshness.level != .linearizable {
            // The requested revision or participant may be so new that this node has not applied it yet.
            // Retry as a linearizable read.
            var plan = plan
            plan.freshness.level = .linearizable
            return serve(plan, on: handle)
        }
        switch plan.view {
        case .transitions(_, let wait?):
            longPolls.park(
                handle, .transition(plan, known: trail.last(of: .raft)), until: now + wait, plan.traits)
        case .snapshot:
            longPolls.park(handle, .snapshot(plan, nil), until: now + plan.freshness.timeout, plan.traits)
            waiters.needsRecheck = true
        case .backup(let query): downloads.serve(query, plan, on: handle)
        case .doctor: diagnostics.serve(plan.traits, on: handle)
        case .stopCheck(let name): stopChecks?.serve(name, plan.traits, on: handle)
        case .verify: consistency.verify(plan, on: handle)
        case .inbox(let query) where query.wait != nil && !inboxReader.isReady(for: plan):
            longPolls.park(handle, .message(plan), until: now + (query.wait ?? .zero), plan.traits)
        case .raftLog(let from, let limit): readLog(from: from, limit: limit, plan, on: handle)
        default:
            respond(plan, on: handle)
        }
    }

    private func respond(_ plan: LocalPlan, on handle: RequestHandle) {
        var status = statusReporter.status()
        if let name = plan.view.participant {
            status.participantLocation = directory.location(of: name)
            if status.participantLocation == .local, !participants.serve(plan, &status, on: handle) { return }
        }
        switch plan.view {
        // The cached leader is out of date, which can happen briefly after the term changes. Report no leader
        // rather than the old one.
        case .leader where core.leaderHint?.name != core.node.replica.raft.leader.map(memberList.name(of:)):
            return responder.reject(handle, .noLeader, plan.traits, isExpected: true)
        // Also report no leader if there is no quorum. A learner never campaigns, so it may still remember a
        // leader that is long gone.
        case .leader where core.leaderHint == nil || quorum.failureReason != nil:
            return responder.reject(handle, .noLeader, plan.traits, isExpected: true)
        case .transitions(let limit, _): status.transitions = trail.newest(limit, of: .raft)
        case .state:
            status.clock = clocks.status(after: .read)
            datagrams.links.addStats(in: &status, memberList)
        case .clock(let question): status.clock = clocks.status(after: question)
        case .gossip, .detector: status.gossip = datagrams.status(memberList, at: now)
        case .metricsHistory: status.metricsHistory = sampler.history
        case .metrics(let openMetrics):
            status.metrics = exporter.exposition(of: status, openMetrics: openMetrics)
        default: break
        }
        responder.send(
            handle, responder.api.render(local: plan, status: status, context: core.responseContext()))
    }

    private func readLog(from: LogIndex?, limit: Int, _ plan: LocalPlan, on handle: RequestHandle) {
        let first = max(from ?? .zero, core.node.replica.raft.firstIndex)
        let end = core.node.replica.raft.durableIndex.next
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
