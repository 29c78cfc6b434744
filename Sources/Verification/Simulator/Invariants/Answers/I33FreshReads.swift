import Consensus
import NodeCore
import Primitives
import Replication
import Store

/// Thesis 6.4: a linearizable read returns "the results of all operations that were acknowledged before it
/// began". This is checked twice. A node must serve a read from a state that includes every entry committed
/// when the read arrived, and a client must see a revision at least as high as any reported before its
/// request.
final class FreshReads: Invariant {
    static let name = "I33"
    static let promise =
        "A linearizable read reflects every write that was committed or acknowledged before it began."
    let facts: FactKinds = [.event, .client, .died, .invoked, .returned]
    private var begun: [Int: [UInt64: LogIndex]] = [:]
    /// The highest revision reported to any client.
    private var told = Revision(1)
    private var toldBefore: [Int: Revision] = [:]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .event(let place, .read(let token, _)):
            begun[place, default: [:]][token] = chronicle.ledger.lastIndex
        case .client(let place, .readRefused(let token, _)):
            begun[place]?[token] = nil
        case .client(let place, .readable(let token)):
            let node = chronicle.nodes[place]
            guard let known = begun[place]?.removeValue(forKey: token) else {
                throw violation("\(node.name) served read \(token), which is not pending")
            }
            try demand(
                node.now.applied >= known,
                "\(node.name) served a read at applied index \(node.now.applied), but \(known) entries "
                    + "were committed when it began")
        case .died(let place, _): begun[place] = nil
        case .invoked(let operation): toldBefore[operation.number] = told
        case .returned(let operation): try finish(operation)
        default: break
        }
    }

    private func finish(_ operation: OperationRecord) throws(Violation) {
        guard let before = toldBefore.removeValue(forKey: operation.number),
            let outcome = operation.outcome
        else { return }
        switch outcome {
        case .written(let outcome): if let revision = outcome.revision { told = max(told, revision) }
        case .item(_, let revision), .items(_, _, let revision), .evaluated(_, let revision):
            defer { told = max(told, revision) }
            guard !operation.action.isStale else { return }
            try demand(
                revision >= before,
                "operation \(operation.number) read at revision \(revision) of n\(operation.node + 1), "
                    + "but \(before) was reported before it began")
        case .refused, .unknown: break
        }
    }
}
