import API
package import Diagnostics
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Store

/// Runs the hashing threads that compare the replicas' states, and serves `GET /verify`.
package final class ConsistencyChecker: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let mailbox: Mailbox<ReplicaInput>
    private let responder: Responder
    private let serviceState: OutOfServiceHandler
    private let pool: WorkerPool
    private let pacer: BulkPacer
    /// The maximum number of waiting `/verify` requests. Further ones are rejected.
    private static let maxRequests = 64
    /// How long a `/verify` request waits while the node has not caught up with a leader.
    private static let leaderTimeout = Instant.TimeAmount.seconds(3)

    /// A `/verify` request that waits for the result of a state comparison round later than `after`.
    private struct Request {
        let handle: RequestHandle
        let traits: RequestTraits
        let after: DigestRound
        let deadline: Instant
        var leaderDeadline: Instant
    }

    private var job: DigestJob?
    private var waiting: [Request] = []
    private(set) var deadline = Instant.never
    /// Whether the current mismatch has already been logged.
    private var hasLoggedMismatch = false

    init(
        core: ReplicaCore, queues: ReplicaQueues, responder: Responder, workers: NodeWorkers,
        serviceState: OutOfServiceHandler
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        mailbox = queues.mailbox
        self.responder = responder
        self.serviceState = serviceState
        pool = workers.maintenance
        pacer = workers.bulkPacer
    }

    func perform(_ effect: ConsistencyEffect) {
        job.take()?.cancel()
        switch effect {
        case .hash(let keyspace, let round):
            job = DigestJob(
                keyspace, round: round, budget: environment.memoryBudget, reports: mailbox, on: pool,
                pacer: pacer)
        case .cancel: break
        case .compared(let comparison): finish(comparison)
        }
    }

    private func finish(_ comparison: DigestComparison) {
        serviceState.writeMarker()
        let verification = Verification(comparison) { name(of: $0) }
        if comparison.hasMismatch, comparison.majority != nil || !hasLoggedMismatch {
            report(.warning("the replicas' states differ: \(verification.detail)"))
        }
        hasLoggedMismatch = core.node.consistency.undecided != nil
        let served = waiting.filter { $0.after < comparison.round }
        waiting.removeAll { $0.after < comparison.round }
        for request in served {
            responder.send(
                request.handle,
                responder.api.render(
                    verification, traits: request.traits, context: core.responseContext()))
        }
    }

    /// Handles `GET /verify`.
    func verify(_ plan: LocalPlan, on handle: RequestHandle) {
        guard !core.isRemoved else {
            return responder.reject(
                handle, .noLeader, plan.traits,
                detail: policy.removalDetail)
        }
        guard waiting.count < Self.maxRequests else {
            return responder.reject(
                handle, .overloaded, plan.traits, detail: "too many verifications are waiting")
        }
        waiting.append(
            .init(
                handle: handle, traits: plan.traits, after: core.node.requestComparison(),
                deadline: now + plan.freshness.timeout, leaderDeadline: now + Self.leaderTimeout
            ))
        deadline = min(deadline, now + .milliseconds(100))
    }

    /// Ends the requests that can't be served.
    func expireRequests() {
        guard deadline <= now else { return }
        deadline = .never
        let open = waiting.filter { transport.isWaiting($0.handle) }
        waiting = []
        let isCurrent = core.leaderHint != nil && core.lagMilliseconds.map { $0 < 1_000 } == true
        for var request in open {
            if isCurrent { request.leaderDeadline = now + Self.leaderTimeout }
            if environment.isDraining {
                responder.reject(request.handle, .shuttingDown, request.traits)
            } else if now >= request.leaderDeadline {
                let detail = core.leaderHint == nil ? nil : "this node has not caught up with a leader"
                responder.reject(request.handle, .noLeader, request.traits, detail: detail)
            } else if now >= request.deadline {
                let detail = "the comparison did not finish in time: allow a longer timeout"
                responder.reject(request.handle, .overloaded, request.traits, detail: detail)
            } else {
                waiting.append(request)
                deadline = now + .milliseconds(100)
            }
        }
    }

    /// The consistency statistics for `parley doctor` and the metrics.
    package var stats: ConsistencyStats {
        let state = core.node.consistency
        var stats = ConsistencyStats()
        if let mismatch = state.undecided {
            stats.mismatchIndex = mismatch.round.index
            stats.digests = mismatch.reports.compactMap { report in
                report.countedDigest.map { (name(of: report.node), $0) }
            }
        }
        if core.isServing, !memberList.peers.isEmpty, !core.isRemoved,
            core.outOfService == nil
        {
            stats.age = now - (state.comparedAt ?? environment.startedAt)
        }
        return stats
    }
}

extension Verification {
    init(_ comparison: DigestComparison, name: (NodeID) -> String) {
        let members = comparison.reports.map { report in
            var index: LogIndex?
            var status: Status
            switch report.status {
            case .unreachable: status = .unreachable
            case .behind(let applied): (status, index) = (.behind, applied)
            case .hashing, .missed, .aborted: status = .skipped
            case .digest(let digest):
                index = comparison.round.index
                if let majority = comparison.majority {
                    status = digest == majority ? .agrees : .diverged
                } else {
                    status = comparison.hasMismatch ? .undecided : .agrees
                }
            }
            if report.isOutOfService { status = .outOfService }
            return Member(name: name(report.node), status: status, index: index, digest: report.digest)
        }
        self.init(index: comparison.round.index, members: members)
    }
}
