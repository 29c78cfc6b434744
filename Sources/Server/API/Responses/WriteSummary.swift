// Predicts the responses to frequent writes, so that they can be counted and audited before they are
// rendered.

package import Store

/// The approximate size of a result's fixed fields.
private let resultBytes: Int = 100

extension WritePlan {
    /// Returns the status and the approximate size of the response; nil if only rendering it would tell.
    package func summary(of outcome: Outcome) -> (status: Int, bodyBytes: Int)? {
        switch (responseKind, outcome) {
        case (.put(let key), .put(let put)): (put.status, key.count + bytes(of: put.previous))
        case (.delete, .deleted(_, _, let previous)): (200, bytes(of: previous))
        case (.deleteRange, .deleted), (.increment, .incremented): (200, resultBytes)
        case (.transaction(let transaction), .transaction(let result, _)) where result.succeeded:
            bytes(of: result.results, to: transaction.then).map { (200, $0) }
        case (.lease, .coordinated(.lease(.granted))): (201, resultBytes)
        case (.lease, .coordinated(.lease)), (.lock, .coordinated(.lock(.released))): (200, resultBytes)
        case (.lock, .coordinated(.lock(.granted(let grant)))),
            (.lock, .coordinated(.lock(.renewed(let grant)))):
            (200, resultBytes + grant.owner.utf8.count + grant.value.utf8.count)
        case (.task, .coordinated(.task(.added(_, _, let isNew)))): (isNew ? 201 : 200, resultBytes)
        case (.task, .coordinated(.task(.extended))), (.task, .coordinated(.task(.completed))):
            (200, resultBytes)
        case (.act, .coordinated(.done(let result))): summary(ofAction: result.value)
        default: nil
        }
    }

    private func summary(ofAction result: any ActionResult) -> (status: Int, bodyBytes: Int)? {
        switch result {
        case let message as EnqueuedMessage: (message.isNew ? 201 : 200, resultBytes)
        case is PublishedMessage: (201, resultBytes)
        case is AcknowledgedMessage: (200, resultBytes)
        case let messages as ReceiveMessages.Output where !messages.isEmpty:
            (200, messages.items.reduce(0) { $0 + 2 * resultBytes + $1.body.count })
        default: nil
        }
    }

    private func bytes(of results: [TransactionOutcome.Result], to steps: [Transaction.Step]) -> Int? {
        var total: Int = resultBytes
        for (step, result) in zip(steps, results) {
            switch (step, result) {
            case (.put(let key, _, _), .wrote(.put(let put))),
                (.leasedPut(let key, _, _, _), .wrote(.put(let put))):
                total += key.count + bytes(of: put.previous)
            case (.increment(let key, _), _): total += key.count + resultBytes
            case (_, .item(let item)), (_, .wrote(.deleted(_, _, let item))): total += bytes(of: item)
            default: return nil
            }
        }
        return total
    }

    private func bytes(of item: Item?) -> Int {
        resultBytes + (item.map { $0.key.count + $0.value.count } ?? 0)
    }
}

extension PutOutcome {
    var status: Int { created ? 201 : 200 }
}
