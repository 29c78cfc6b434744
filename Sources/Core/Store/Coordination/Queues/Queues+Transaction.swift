import Primitives

// Queue steps in transactions. Like all steps, they are validated before anything changes, so acknowledging
// and enqueueing are atomic with the transaction's writes.

extension Transaction.Step {
    /// Whether the step changes a queue instead of a key.
    var isAboutQueue: Bool {
        switch self {
        case .enqueue, .acknowledge: true
        default: false
        }
    }
}

extension Keyspace {
    /// Returns the index and rejection of the first queue step that would fail after the steps before it.
    func queueRefusal(of steps: [Transaction.Step]) -> (place: Int, StepRefusal)? {
        var (receipts, added): (Set<Receipt>, [String: Int]) = ([], [:])
        for (place, step) in steps.enumerated() {
            switch step {
            case .acknowledge(let name, let receipt):
                if !receipts.insert(receipt).inserted { return (place, .queue(.receiptExpired(receipt))) }
                guard let queue = coordination.queue(name) else { return (place, .queue(.notFound(name))) }
                if coordination.message(receipt, in: queue) == nil {
                    return (place, .queue(.receiptExpired(receipt)))
                }
            case .enqueue(let name, let message):
                if let refusal = refusal(of: message, in: name, after: added[name, default: 0]) {
                    guard case .coordination(.queue(let refusal)) = refusal else { return (place, .full) }
                    return (place, .queue(refusal))
                }
                added[name, default: 0] += 1
            default: break
            }
        }
        return nil
    }

    /// Applies the queue steps in order. They have already been validated.
    mutating func carryOutQueues(
        _ steps: [Transaction.Step], into results: inout [TransactionOutcome.Result?]
    ) {
        for (place, step) in steps.enumerated() {
            switch step {
            case .enqueue(let name, let message):
                results[place] = .wrote(.done(add(message, to: name)))
            case .acknowledge(let name, let receipt):
                let acknowledge = AcknowledgeMessage { ($0.queue, $0.receipt) = (name, receipt) }
                results[place] = .wrote(carryOut(acknowledge, for: .none))
            default: continue
            }
        }
    }
}
