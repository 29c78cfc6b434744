// Responses to transactions.

import HTTP
import JSON
import Primitives
import Store

extension HTTPAPI {
    /// Writes `succeeded`, `revision` and `results`.
    func write(
        _ outcome: TransactionOutcome, of transaction: Transaction, revision: Revision?,
        to json: inout JSONWriter
    ) {
        json.field("succeeded", outcome.succeeded)
        if let revision { json.field("revision", revision.rawValue) }
        if !outcome.failed.isEmpty {
            json.name("failed_guards")
            Self.write(outcome.failed, of: transaction, to: &json)
        }
        json.name("results")
        json.beginArray()
        let steps = outcome.succeeded ? transaction.then : transaction.otherwise ?? []
        for (step, result) in zip(steps, outcome.results) {
            json.beginObject()
            write(result, of: step, to: &json)
            json.endObject()
        }
        json.endArray()
    }

    private func write(
        _ result: TransactionOutcome.Result, of step: Transaction.Step, to json: inout JSONWriter
    ) {
        switch (step, result) {
        case (.put(let key, _, _), .wrote(.put(let put))),
            (.leasedPut(let key, _, _, _), .wrote(.put(let put))):
            json.name("put")
            json.beginObject()
            json.bytesField("key", key)
            json.field("revision", put.revision.rawValue)
            json.field("create_revision", put.createRevision.rawValue)
            json.field("version", put.version)
            if let lease = put.lease { json.field("lease", lease) }
            if let previous = put.previous { write(previous, named: "prev", to: &json) }
            json.endObject()
        case (_, .wrote(.deleted(let count, _, let previous))):
            json.name("delete")
            json.beginObject()
            json.field("deleted", count)
            if let previous { write(previous, named: "prev", to: &json) }
            json.endObject()
        case (.increment(let key, _), .wrote(.incremented(let value, let revision, let version))):
            json.name("incr")
            json.beginObject()
            json.bytesField("key", key)
            json.field("value", String(value))
            json.field("revision", revision.rawValue)
            json.field("version", version)
            json.endObject()
        case (_, .item(let item)):
            guard let item else {
                json.name("get")
                return json.null()
            }
            write(item, named: "get", to: &json)
        case (_, .items(let items, let more)):
            json.name("get")
            json.beginObject()
            json.name("items")
            json.beginArray()
            for item in items { write(item, to: &json) }
            json.endArray()
            json.field("more", more)
            json.endObject()
        case (.enqueue, .wrote(.coordinated(.done(let result)))),
            (.acknowledge, .wrote(.coordinated(.done(let result)))):
            if let message = result.value as? AcknowledgedMessage {
                json.name("ack")
                json.object(message)
            } else if let message = result.value as? EnqueuedMessage {
                json.name("enqueue")
                json.beginObject()
                json.field("id", message.id.description)
                if !message.isNew { json.field("duplicate", true) }
                json.endObject()
            }
        case (.topic, .wrote(let outcome)):
            if let message: PublishedMessage = outcome.output() {
                json.name("publish")
                json.object(message)
            } else if let cursor: SubscriberCursor = outcome.output() {
                json.name("advance")
                json.object(cursor)
            }
        case (.transaction(let nested), .transaction(let outcome)):
            json.name("txn")
            json.beginObject()
            write(outcome, of: nested, revision: nil, to: &json)
            json.endObject()
        default: preconditionFailure("\(result) is not a result of \(step)")
        }
    }

    private static func write(
        _ failed: [FailedCondition], of transaction: Transaction, to json: inout JSONWriter
    ) {
        json.beginArray()
        for failure in failed {
            json.beginObject()
            json.field("index", failure.index)
            let condition = transaction.conditions[failure.index]
            if let key = condition.key { json.bytesField("key", key) }
            if case .count(let range, _, _) = condition {
                json.bytesField("start", range.start)
                if let end = range.end { json.bytesField("end", end) }
            }
            write(what: condition, found: failure, to: &json)
            if let revision = failure.revision { json.field("actual_revision", revision) }
            if let found = failure.found, let name = condition.actualName { json.field(name, found) }
            json.endObject()
        }
        json.endArray()
    }

    /// Writes the expected and actual values of a failed lease or lock guard.
    private static func write(
        what condition: Transaction.Condition, found: FailedCondition, to json: inout JSONWriter
    ) {
        switch condition {
        case .lease:
            if let lease = found.lease { return json.field("actual_lease", lease) }
            json.name("actual_lease")
            json.null()
        case .leaseExists(let id, let expected):
            json.field("lease", id)
            json.field("actual_exists", !expected)
        case .held(let fence, _):
            json.field("\(fence.lock.kind)", fence.lock.name)
            json.field("token", fence.token)
            if let token = found.found { return json.field("actual_token", token) }
            json.name("actual_token")
            json.null()
        case .value, .revision, .createRevision, .version, .count: break
        }
    }

    /// Converts a rejected transaction to an HTTP error (`Problem`).
    static func problem(_ rejection: TransactionRejection, of transaction: Transaction) -> Problem {
        switch rejection {
        case .conditionsFailed(let failed):
            var json = JSONWriter()
            write(failed, of: transaction, to: &json)
            let indexes = failed.map { "\($0.index)" }.joined(separator: ", ")
            let guards = failed.count == 1 ? "guard \(indexes) does" : "guards \(indexes) do"
            return Problem(.txnFailed, "\(guards) not hold, and there is no else")
                .with("failed_guards", .json(json.take()))
        case .overlap(let key):
            return Problem(.invalid, "two operations write '\(readable(key))'").with("key", .bytes(key))
        case .step(let indexPath, let reason):
            let field = Self.field(indexPath, of: transaction)
            let description: String
            switch reason {
            case .notAnInteger: description = "the value is not a decimal 64-bit integer"
            case .overflow: description = "the value would overflow a 64-bit integer"
            case .queue(let rejection): return Self.problem(rejection).with("field", .text(field))
            case .topic(let rejection): return Self.problem(rejection).with("field", .text(field))
            case .inbox(let rejection): return Self.problem(rejection)
            case .full: return Self.problem(CoordinationRejection.full).with("field", .text(field))
            case .lockedBySession:
                return Self.problem(CoordinationRejection.lockedBySession).with("field", .text(field))
            case .leaseNotFound(let id):
                return Self.problem(CoordinationRejection.leaseNotFound(id)).with("field", .text(field))
            }
            return Problem(.invalid, "\(field) failed: \(description); nothing was changed")
                .with("errors", .errors([.init(field: field, message: description)]))
        case .readLimitExceeded:
            return Problem(
                .invalid,
                "the operations read more than \(Transaction.maxReadBytes >> 20) MiB; nothing was changed")
        }
    }

    /// Returns the JSON path of a transaction's operation, such as `then[1].txn.then[0]`. Where the rejection
    /// does not show whether `then` or `else` ran, the path uses `ops` instead.
    private static func field(_ indexPath: [Int], of transaction: Transaction) -> String {
        var components: [String] = []
        var current: Transaction? = transaction
        for (depth, index) in indexPath.enumerated() {
            let branch = current?.otherwise == nil ? "then" : "ops"
            components.append("\(branch)[\(index)]" + (depth + 1 < indexPath.count ? ".txn" : ""))
            let nested = [current?.then, current?.otherwise].compactMap { steps -> Transaction? in
                guard let steps, index < steps.count, case .transaction(let nested) = steps[index] else {
                    return nil
                }
                return nested
            }
            current = nested.count == 1 ? nested[0] : nil
        }
        return components.joined(separator: ".")
    }

    /// Renders a transaction that is evaluated but not committed.
    func render(
        _ transaction: Transaction, keyspace: Keyspace, traits: RequestTraits,
        context: ResponseContext
    ) -> ReadResult {
        switch keyspace.evaluate(transaction) {
        case .transaction(let outcome, let revision):
            let render: @Sendable () -> HTTP.Response = { [current = keyspace.revision] in
                json(revision: current, traits: traits, context: context) { json in
                    json.beginObject()
                    write(outcome, of: transaction, revision: revision, to: &json)
                    json.endObject()
                }
            }
            guard let bytes = largeResponseBytes(of: outcome) else { return .response(render()) }
            return .large(bytes: bytes, render: render)
        case .rejected(.transaction(let rejection)):
            return .response(
                problem(Self.problem(rejection, of: transaction), traits: traits, context: context))
        case .rejected(.coordination(let rejection)):
            return .response(problem(Self.problem(rejection), traits: traits, context: context))
        default:
            return .response(problem(.internal, traits: traits, context: context))
        }
    }
}

extension Transaction.Condition {
    /// The name of the JSON field that reports what a failed condition found. Nil for a condition on a key's
    /// value, which may be large, and for conditions whose details are written separately.
    fileprivate var actualName: String? {
        switch self {
        case .value, .revision, .lease, .leaseExists, .held: nil
        case .createRevision: "actual_create_revision"
        case .version: "actual_version"
        case .count: "actual_count"
        }
    }
}
