import Primitives

// Queue steps in transactions. Like all steps, they are validated before anything changes, so acknowledging
// and enqueueing are atomic with the transaction's writes.

extension Transaction.Step {
    /// Whether the step changes a queue, a topic or inboxes instead of a key.
    var isAboutMessages: Bool {
        switch self {
        case .enqueue, .acknowledge, .topic, .participant: true
        default: false
        }
    }
}

extension Keyspace {
    /// Simulates the queue steps in order. Returns the index and rejection of the first one that would fail,
    /// or nil if all would succeed.
    func queueRejection(of steps: [Transaction.Step]) -> (place: Int, StepRejection)? {
        var (receipts, added): (Set<Receipt>, [String: Int]) = ([], [:])
        for (index, step) in steps.enumerated() {
            switch step {
            case .acknowledge(let name, let receipt):
                if !receipts.insert(receipt).inserted { return (index, .queue(.receiptExpired(receipt))) }
                guard let queue = coordination.queue(name) else { return (index, .queue(.notFound(name))) }
                if coordination.message(receipt, in: queue) == nil {
                    return (index, .queue(.receiptExpired(receipt)))
                }
            case .enqueue(let name, let message):
                if let rejection = rejection(of: message, in: name, after: added[name, default: 0]) {
                    guard case .coordination(.queue(let rejection)) = rejection else { return (index, .full) }
                    return (index, .queue(rejection))
                }
                added[name, default: 0] += 1
            default: break
            }
        }
        return nil
    }

    /// Applies the queue steps in order. They have already been validated.
    mutating func applyQueueSteps(
        _ steps: [Transaction.Step], into results: inout [TransactionOutcome.Result?]
    ) {
        for (index, step) in steps.enumerated() {
            switch step {
            case .enqueue(let name, let message):
                results[index] = .wrote(.done(add(message, to: name)))
            case .acknowledge(let name, let receipt):
                let acknowledge = AcknowledgeMessage { ($0.queue, $0.receipt) = (name, receipt) }
                results[index] = .wrote(apply(acknowledge, for: .none))
            default: continue
            }
        }
    }
}
