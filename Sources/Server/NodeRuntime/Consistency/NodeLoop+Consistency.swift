// The comparison of the replicas' states: hashing threads, the marker on disk, GET /verify and the figures.
import API
import Consensus
import Diagnostics
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store

/// What the node's thread keeps for the comparison.
final class ConsistencyRuntime {
    /// More requests for `/verify` are rejected.
    static let maxRequests = 64
    /// How long such a request waits while the node is not current with a leader.
    static let leaderTimeout = Instant.Span.seconds(3)

    /// A client that waits for the first result of a round later than `after`.
    struct Request {
        let connection: ConnectionID
        let traits: RequestTraits
        let after: DigestRound
        let deadline: Instant
        var leaderDeadline: Instant
    }

    var job: DigestJob?
    var requests: [Request] = []
    /// Whether the data directory has the marker of a node that is out of service.
    var isMarked = false
    /// When the requests and the marker are looked at next.
    var deadline = Instant.never
    /// Whether the log has a line on the present mismatch, and on the marker that can't be written.
    var hasLoggedMismatch = false, hasLoggedMarker = false
}

extension NodeLoop {
    func carryOut(_ effect: ConsistencyEffect) {
        consistency.job.take()?.cancel()
        switch effect {
        case .hash(let keyspace, let round):
            do throws(SystemError) {
                consistency.job = try DigestJob(keyspace, round: round, budget: room.budget, reports: mailbox)
            } catch {
                report(.warning("the state can't be hashed: \(error)"))
                _ = mailbox.post(.hashed(round, nil))
            }
        case .cancel: break
        case .compared(let comparison): finish(comparison)
        }
    }

    private func finish(_ comparison: DigestComparison) {
        markOutOfService()
        let verification = Verification(comparison) { name(of: $0) }
        if comparison.hasMismatch, comparison.majority != nil || !consistency.hasLoggedMismatch {
            report(.warning("the replicas' states differ: \(verification.detail)"))
        }
        consistency.hasLoggedMismatch = node.consistency.undecided != nil
        let served = consistency.requests.filter { $0.after < comparison.round }
        consistency.requests.removeAll { $0.after < comparison.round }
        for request in served {
            answer(request.connection, api.render(verification, traits: request.traits, context: context()))
        }
    }

    /// Handles `GET /verify`.
    func verify(_ plan: LocalPlan, on connection: ConnectionID) {
        guard !isRemoved else {
            return refuse(
                connection, .noLeader, plan.traits, detail: "this node \(Self.removal): ask another one")
        }
        // A node that has not caught up may not know the cluster's level yet.
        guard node.canCompareStates || node.replica.currentAsOf == nil else {
            return rejectForLevel(connection, plan.traits)
        }
        guard consistency.requests.count < ConsistencyRuntime.maxRequests else {
            return refuse(connection, .overloaded, plan.traits, detail: "too many verifications are waiting")
        }
        consistency.requests.append(
            .init(
                connection: connection, traits: plan.traits, after: node.requestComparison(),
                deadline: now + plan.freshness.timeout, leaderDeadline: now + ConsistencyRuntime.leaderTimeout
            ))
        consistency.deadline = min(consistency.deadline, now + .milliseconds(100))
    }

    private func rejectForLevel(_ connection: ConnectionID, _ traits: RequestTraits) {
        let waitsFor = holdingLevelBack.joined(separator: ", ")
        let detail =
            "replicas compare their states from format level \(FormatLevel.stateDigests) on, and the cluster "
            + "is at level \(node.replica.keyspace.agreedLevel)"
            + (waitsFor.isEmpty ? "; try again" : ": upgrade \(waitsFor), or start without --max-level")
        refuse(connection, .upgradeUnfinished, traits, detail: detail)
    }

    /// Ends the requests that can't be served, and retries the marker.
    func progressConsistency() {
        consistency.deadline = .never
        markOutOfService()
        let waiting = consistency.requests.filter { server.isWaiting($0.connection) }
        consistency.requests = []
        let isCurrent = leaderHint != nil && lagMilliseconds.map { $0 < 1_000 } == true
        for var request in waiting {
            if isCurrent { request.leaderDeadline = now + ConsistencyRuntime.leaderTimeout }
            if drain?.handedOver == true {
                refuse(request.connection, .shuttingDown, request.traits)
            } else if !node.canCompareStates, node.replica.currentAsOf != nil {
                rejectForLevel(request.connection, request.traits)
            } else if now >= request.leaderDeadline {
                let detail = leaderHint == nil ? nil : "this node has not caught up with a leader"
                refuse(request.connection, .noLeader, request.traits, detail: detail)
            } else if now >= request.deadline {
                let detail = "the comparison did not finish in time: allow a longer timeout"
                refuse(request.connection, .overloaded, request.traits, detail: detail)
            } else {
                consistency.requests.append(request)
                consistency.deadline = now + .milliseconds(100)
            }
        }
    }

    /// The figures for the doctor and the metrics.
    var consistencyFigures: ConsistencyFigures {
        let state = node.consistency
        var figures = ConsistencyFigures()
        if let mismatch = state.undecided {
            figures.mismatchIndex = mismatch.round.index
            figures.digests = mismatch.reports.compactMap { report in
                report.countedDigest.map { (name(of: report.node), $0) }
            }
        }
        if node.canCompareStates, !roster.peers.isEmpty, !isRemoved, outOfService == nil {
            figures.age = now - (state.comparedAt ?? startedAt)
        }
        return figures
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
