// A small workload that obtains every kind of number that the cluster issues, such as revisions, fencing
// tokens and lease ids.

import Consensus
import NodeCore
import Primitives
import Replication
import Store

extension ProcessSimulation {
    /// Sends a random read or write to a node.
    func sendClientRequest(to process: NodeProcess) {
        statistics.operations += 1
        guard random.happens(150_000) else { return write(drawOperation(), at: process) { _ in } }
        read(at: process)
    }

    func read(at process: NodeProcess) {
        lastToken += 1
        process.reads[lastToken] = ledger.acknowledgedRevision(in: process.stamp)
        deliver(.read(token: lastToken, deadline: now + .seconds(2)), to: process)
    }

    private func drawOperation() -> Store.Operation {
        switch random.below(12) {
        case 0...2:
            let lock = LockID(.lock, "lock\(random.below(3))")
            return .act(AcquireLock(LockRequest(lock, owner: "c\(lastToken)", timeToLive: 500)))
        case 3: return .act(GrantLease(LeaseSettings(id: nil, timeToLive: 500, end: .delete)))
        case 4: return .act(AddTask(NewTask(kind: "a", payload: [])))
        case 5: return .act(ClaimTasks(worker: "w\(lastToken)", kinds: [], maximum: 1))
        case 6: return .act(Enqueue { $0.queue = "q" })
        case 7: return .act(ReceiveMessages { ($0.queue, $0.visibility) = ("q", 1_000) })
        default: return drawPut()
        }
    }

    func drawPut() -> Store.Operation {
        .put(
            key: Array("k\(random.below(4))".utf8), value: Array("\(lastToken)".utf8), guard: nil,
            returnPrevious: false)
    }

    func makeWrite(_ operation: Store.Operation, _ process: NodeProcess) -> Write {
        lastToken += 1
        let id = RequestID(high: UInt64(wall(process.machine).milliseconds) << 16, low: random.next())
        return Write(token: lastToken, requestID: id, operation: operation, deadline: now + .seconds(2))
    }

    /// Submits a write. `completion` gets nil if it was rejected or its outcome is unknown.
    func write(
        _ operation: Store.Operation, at process: NodeProcess, completion: @escaping (Outcome?) -> Void
    ) {
        let request = makeWrite(operation, process)
        process.writes[request.token] = completion
        deliver(.write(request), to: process)
    }

    func respond(_ effect: ReplicaEffect, _ process: NodeProcess) {
        switch effect {
        case .applied(let token, _, let outcome):
            guard let completion = process.writes.removeValue(forKey: token) else { return }
            guard process.node.outOfService == nil else { return completion(nil) }
            statistics.completed += 1
            for (kind, value) in numbers(in: outcome) {
                fail(ledger.checkNumber(value, kind, in: process.stamp))
                if kind == .fencingToken { observe(.fencingTokenIssued, in: process) }
            }
            completion(outcome)
        case .rejected(let token, _, let rejection):
            guard let completion = process.writes.removeValue(forKey: token) else { return }
            if rejection.isDefinite { statistics.rejected += 1 } else { statistics.unknown += 1 }
            completion(nil)
        case .readable(let token):
            guard let minRevision = process.reads.removeValue(forKey: token), process.isServing else {
                return
            }
            statistics.completed += 1
            guard process.node.replica.keyspace.revision < minRevision else { return }
            fail(
                Violation(
                    invariant: "H4",
                    details:
                        """
                        a read on \(process.summary) did not see revision \(minRevision), which had already \
                        been acknowledged
                        """
                ))
        case .readRejected(let token, _):
            if process.reads.removeValue(forKey: token) != nil { statistics.rejected += 1 }
        case .transition(let transition) where transition.to == .leader:
            statistics.elections += 1
            trace("\(process.summary) becomes leader")
        default: break
        }
    }

    private func numbers(in outcome: Outcome) -> [(HistoryLedger.NumberKind, UInt64)] {
        switch outcome {
        case .put(let put): return [(.revision, put.revision.rawValue)]
        case .coordinated(.lock(.granted(let grant))): return [(.fencingToken, grant.token)]
        case .coordinated(.lease(.granted(let lease))):
            // Map an unparsable lease id to `.max`, so that it fails the check that issued numbers are below
            // 2^53 (invariant N3).
            return [(.lease, UInt64(lease.id.dropFirst(2), radix: 36) ?? .max)]
        case .coordinated(.task(.added(let id, _, _))): return [(.task, id.number)]
        case .coordinated(.task(.claimed(let tasks))): return tasks.map { (.claim, $0.token) }
        default:
            if let message = outcome.output(EnqueuedMessage.self) { return [(.message, message.id.number)] }
            let received = outcome.output(ReceivedMessages.self)?.items ?? []
            return received.compactMap(\.receipt).map { (.receipt, $0.number) }
        }
    }
}
