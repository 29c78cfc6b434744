import Consensus
import Primitives
import Replication
import Store

/// Thesis 6.4: a linearizable read returns "the results of all operations that were acknowledged before it
/// began". This is checked twice. A node must serve a read from a state that includes every entry committed
/// when the read arrived, and a client must see a revision at least as high as any reported before its
/// request.
final class FreshReads: Invariant {
    static let name = "I33"
    static let summary =
        "A linearizable read reflects every write that was committed or acknowledged before it began."
    let eventKinds: SimulationEventKinds = [.event, .client, .died, .invoked, .returned]
    private var begun: [Int: [UInt64: LogIndex]] = [:]
    /// The highest revision reported to any client.
    private var highestReported = Revision(1)
    private var reportedAtInvocation: [Int: Revision] = [:]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .event(let index, .read(let token, _)):
            begun[index, default: [:]][token] = observations.committedLog.lastIndex
        case .client(let index, .readRejected(let token, _)):
            begun[index]?[token] = nil
        case .client(let index, .readable(let token)):
            let node = observations.nodes[index]
            guard let known = begun[index]?.removeValue(forKey: token) else {
                throw violation("\(node.name) served read \(token), but no read with that id was pending")
            }
            try require(
                node.now.applied >= known,
                "\(node.name) served a read at applied index \(node.now.applied), but \(known) entries "
                    + "were committed when it began")
        case .died(let index, _): begun[index] = nil
        case .invoked(let operation): reportedAtInvocation[operation.number] = highestReported
        case .returned(let operation): try finish(operation)
        default: break
        }
    }

    private func finish(_ operation: OperationRecord) throws(Violation) {
        guard let before = reportedAtInvocation.removeValue(forKey: operation.number),
            let outcome = operation.outcome
        else { return }
        switch outcome {
        case .written(let outcome):
            if let revision = outcome.revision { highestReported = max(highestReported, revision) }
        case .item(_, let revision), .items(_, _, let revision), .evaluated(_, let revision):
            defer { highestReported = max(highestReported, revision) }
            guard !operation.action.isStale else { return }
            try require(
                revision >= before,
                "operation \(operation.number) read revision \(revision) from n\(operation.node + 1), "
                    + "but a client had already seen revision \(before) before the read began")
        case .refused, .unknown: break
        }
    }
}
