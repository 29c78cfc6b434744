import Consensus
import Primitives
import Replication
import Store

extension CoverageMark {
    static let transactions: [CoverageMark: String] = [
        .transactionThen: "transaction whose conditions held and that changed the state",
        .transactionElse: "transaction ran its else branch",
        .transactionRefused: "transaction rejected because its conditions did not hold",
        .transactionStepRefused: "transaction rejected because one of several steps failed",
        .transactionOverlapRefused: "transaction rejected because two steps write the same key",
        .transactionUnchanged: "transaction went through the log and changed nothing",
        .transactionNestedHeld: "nested transaction whose conditions held",
        .transactionNestedElse: "nested transaction ran its else branch",
        .transactionNestedIdle: "nested transaction's conditions did not hold, and it has no else branch",
        .transactionNestedOnWritten: "nested condition on a key that an earlier step writes",
        .transactionReadsOwnWrite: "transaction read a key that one of its earlier steps wrote",
        .transactionListsOwnWrites: "range read after a write in the same transaction",
        .transactionRangeDeleted: "range deletion in a transaction with other steps",
        .transactionCountFailed: "condition on a key count failed",
        .transactionEvaluated: "transaction evaluated without being applied",
        .transactionEvaluatedOnFollower: "transaction evaluated by a follower",
        .transactionEvaluationRefused: "transaction that was only evaluated had conditions that did not hold",
        .transactionUnknownApplied: "transaction with unknown outcome took effect",
        .transactionUnknownRefused: "transaction with unknown outcome was rejected by the store",
        .transactionUnknownNotApplied: "transaction with unknown outcome never reached the log",
        .transactionResent: "transaction forwarded a second time",
        .transactionByAnotherTerm: "transaction committed in a later term than it was forwarded in",
    ]
}

/// Counts coverage marks for transactions.
final class TransactionCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [.sentPeerMessage, .returned, .ended]
    private let coverage: CoverageCounts
    /// The term in which each request was first forwarded.
    private var sent: [RequestID: Term] = [:]
    private var resent: Set<RequestID> = []
    private var unknown: [RequestID] = []

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) {
        switch event {
        case .sentPeerMessage(_, .forward(let forward), _):
            for request in forward.requests {
                if sent[request] == nil { sent[request] = forward.term } else { resent.insert(request) }
            }
        case .returned(let operation): recordReturned(operation, observations)
        case .ended:
            for request in unknown {
                guard let index = observations.requests[request] else {
                    coverage.hit(.transactionUnknownNotApplied)
                    continue
                }
                let isRefused =
                    if case .rejected? = observations.store.applied(at: index)?.outcome { true } else {
                        false
                    }
                coverage.hit(isRefused ? .transactionUnknownRefused : .transactionUnknownApplied)
            }
        default: break
        }
    }

    private func recordReturned(_ operation: OperationRecord, _ observations: ClusterObservations) {
        switch (operation.action, operation.outcome) {
        case (.evaluate, .evaluated(let outcome, _)?):
            coverage.hit(.transactionEvaluated)
            let isLeader = observations.nodes[operation.node].now.role == .leader
            coverage.hit(.transactionEvaluatedOnFollower, if: !isLeader)
            if case .rejected(.transaction(.conditionsFailed)) = outcome {
                coverage.hit(.transactionEvaluationRefused)
            }
        case (.write(.transaction(let transaction), _), .written(let outcome)?):
            recordForwarding(operation.requestID, observations)
            recordOutcome(transaction, outcome)
        case (.write(.transaction, _), .unknown?):
            if operation.requestID != .none { unknown.append(operation.requestID) }
            recordForwarding(operation.requestID, observations)
        default: break
        }
    }

    private func recordForwarding(_ request: RequestID, _ observations: ClusterObservations) {
        coverage.hit(.transactionResent, if: resent.contains(request))
        guard let index = observations.requests[request], let term = sent[request],
            let committed = observations.committedLog.term(at: index)
        else { return }
        coverage.hit(.transactionByAnotherTerm, if: committed != term)
    }

    private func recordOutcome(_ transaction: Transaction, _ outcome: Outcome) {
        switch outcome {
        case .transaction(let outcome, _):
            let hasChanged = outcome.results.contains(where: \.hasChanged)
            coverage.hit(
                .transactionThen, if: outcome.succeeded && hasChanged && !transaction.conditions.isEmpty)
            coverage.hit(.transactionElse, if: !outcome.succeeded)
            coverage.hit(.transactionUnchanged, if: !hasChanged)
            recordFailedConditions(outcome.failed, transaction)
            var written: [[UInt8]] = []
            recordSteps(transaction, outcome, &written)
        case .rejected(.transaction(.conditionsFailed(let failed))):
            coverage.hit(.transactionRefused)
            recordFailedConditions(failed, transaction)
        case .rejected(.transaction(.step)):
            coverage.hit(.transactionStepRefused, if: transaction.then.count > 1)
        case .rejected(.transaction(.overlap)): coverage.hit(.transactionOverlapRefused)
        default: break
        }
    }

    private func recordFailedConditions(_ failed: [FailedCondition], _ transaction: Transaction) {
        for condition in failed {
            if case .count = transaction.conditions[condition.index] { coverage.hit(.transactionCountFailed) }
        }
    }

    /// Counts coverage marks for the transaction steps that ran. `written` holds the keys that earlier steps
    /// wrote.
    private func recordSteps(
        _ transaction: Transaction, _ outcome: TransactionOutcome, _ written: inout [[UInt8]]
    ) {
        let steps = outcome.succeeded ? transaction.then : transaction.otherwise ?? []
        for (step, result) in zip(steps, outcome.results) {
            switch (step, result) {
            case (.get(let key), _): coverage.hit(.transactionReadsOwnWrite, if: written.contains(key))
            case (.list, _): coverage.hit(.transactionListsOwnWrites, if: !written.isEmpty)
            case (.deleteRange, .wrote(.deleted(let count, _, _))):
                coverage.hit(.transactionRangeDeleted, if: count > 0 && steps.count > 1)
            case (.transaction(let nested), .transaction(let outcome)):
                let isAboutWritten = nested.conditions.contains { condition in
                    condition.key.map { written.contains($0) } ?? false
                }
                coverage.hit(.transactionNestedOnWritten, if: isAboutWritten)
                coverage.hit(.transactionNestedHeld, if: outcome.succeeded && !nested.conditions.isEmpty)
                coverage.hit(.transactionNestedElse, if: !outcome.succeeded && nested.otherwise != nil)
                coverage.hit(.transactionNestedIdle, if: !outcome.succeeded && nested.otherwise == nil)
                recordFailedConditions(outcome.failed, nested)
                recordSteps(nested, outcome, &written)
            default: break
            }
            if let key = step.writtenKey { written.append(key) }
        }
    }
}
