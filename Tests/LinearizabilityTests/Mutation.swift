import Linearizability
import Primitives

/// Applies at most one random change to a history.
enum Mutation {
    static func mutated(_ history: History, _ random: inout SeededRandom) -> History {
        var operations = history.operations
        guard !operations.isEmpty, random.next(below: 4) > 0 else { return history }
        for _ in 0...random.next(below: 2) {
            let index = Int(random.next(below: UInt64(operations.count)))
            mutate(&operations, index, &random)
        }
        return History(
            operations, isExclusive: history.isExclusive, startRevision: history.startRevision)
    }

    private static func mutate(
        _ operations: inout [HistoryOperation], _ index: Int, _ random: inout SeededRandom
    ) {
        var operation = operations[index]
        switch random.next(below: 8) {
        case 0:
            // Use another operation's response.
            let other = operations[Int(random.next(below: UInt64(operations.count)))]
            if other.action.name == operation.action.name, case .ok = operation.outcome,
                case .ok = other.outcome
            {
                operation.outcome = other.outcome
            }
        case 1:
            // Change the outcome to failed or unknown.
            operation.outcome = random.next(below: 2) == 0 ? .failed("") : .unknown("")
        case 2:
            // Move the operation to a random time.
            let length = (operation.returned ?? operation.invoked) - operation.invoked
            operation.invoked = Int64(random.next(below: 300))
            operation.returned = operation.returned.map { _ in operation.invoked + length }
        case 3:
            // Remove the reported revisions.
            guard case .ok(let response, let seen) = operation.outcome else { break }
            operation.outcome = .ok(response.withoutRevisions, at: random.next(below: 2) == 0 ? seen : nil)
        case 4:
            // Shift the operation slightly in time.
            let shift = Int64(random.next(below: 60)) - 30
            operation.invoked += shift
            operation.returned = operation.returned.map { $0 + shift }
        default:
            guard case .ok(let response, let seen) = operation.outcome else { break }
            operation.outcome = .ok(mutated(response, &random), at: mutated(seen, &random))
        }
        operations[index] = operation
    }

    private static func mutated(_ revision: Revision?, _ random: inout SeededRandom) -> Revision? {
        guard let revision, random.next(below: 4) == 0 else { return revision }
        switch random.next(below: 3) {
        case 0: return Revision(revision.rawValue + 1)
        case 1: return Revision(max(2, revision.rawValue) - 1)
        default: return Revision(2 + random.next(below: 6))
        }
    }

    private static func mutated(
        _ response: HistoryOperation.Response, _ random: inout SeededRandom
    ) -> HistoryOperation.Response {
        switch response {
        case .absent:
            return .found(HistoryOperation.ObservedValue(value: Array("\(1 + random.next(below: 4))".utf8)))
        case .found(var observed):
            if random.next(below: 5) == 0 { return .absent }
            if random.next(below: 3) == 0 { observed.value = Array("\(1 + random.next(below: 4))".utf8) }
            observed.revision = mutated(observed.revision, &random)
            if random.next(below: 4) == 0 { observed.version = nil }
            if random.next(below: 4) == 0 { observed.createRevision = nil }
            if random.next(below: 6) == 0 { observed.version = observed.version.map { $0 + 1 } }
            return .found(observed)
        case .items(var items):
            if !items.isEmpty, random.next(below: 2) == 0 {
                items.remove(at: Int(random.next(below: UInt64(items.count))))
            } else if !items.isEmpty {
                items[0].observed.value = Array("\(1 + random.next(below: 4))".utf8)
            }
            return .items(items)
        case .written(let revision, let created, let version):
            if random.next(below: 5) == 0, revision != nil { return .rejected(.condition(.absent)) }
            return .written(
                revision: mutated(revision, &random),
                createRevision: random.next(below: 3) == 0 ? nil : created,
                version: random.next(below: 3) == 0 ? nil : version)
        case .deleted(let count, let revision):
            if random.next(below: 3) == 0 {
                return count > 0 ? .deleted(0) : .deleted(1, revision: Revision(2 + random.next(below: 6)))
            }
            return .deleted(count, revision: mutated(revision, &random))
        case .incremented(let sum, let revision, let version):
            return .incremented(
                sum + Int64(random.next(below: 3)) - 1, revision: mutated(revision, &random), version: version
            )
        case .batch(let results): return .batch(results.reversed())
        case .transaction(let response, let revision): return mutated(response, revision, &random)
        case .rejected(.conditions(var failed)):
            guard !failed.isEmpty else { return response }
            let index = Int(random.next(below: UInt64(failed.count)))
            mutate(&failed[index], &random)
            return .rejected(.conditions(failed))
        case .rejected(.condition):
            return random.next(below: 2) == 0
                ? .rejected(.condition(.unreported)) : .rejected(.condition(.absent))
        case .rejected: return response
        }
    }
}

extension Mutation {
    private static func mutated(
        _ response: HistoryOperation.TransactionResponse, _ revision: Revision?, _ random: inout SeededRandom
    ) -> HistoryOperation.Response {
        var response = response
        switch random.next(below: 8) {
        case 0: response.succeeded.toggle()
        case 1: return .transaction(response, revision: mutated(revision, &random))
        case 2 where !response.failed.isEmpty:
            mutate(&response.failed[Int(random.next(below: UInt64(response.failed.count)))], &random)
        case 3: response.results.reverse()
        case 4:
            response.failed = []
            return .transaction(response, revision: nil)
        default:
            guard !response.results.isEmpty else { break }
            let index = Int(random.next(below: UInt64(response.results.count)))
            response.results[index] = mutated(response.results[index], &random)
        }
        return .transaction(response, revision: revision)
    }

    private static func mutate(
        _ failed: inout HistoryOperation.FailedCondition, _ random: inout SeededRandom
    ) {
        switch random.next(below: 4) {
        case 0: failed.found = failed.found.map { $0 + 1 }
        case 1: failed.revision = failed.revision.map { $0 == 0 ? 2 : $0 - 1 }
        case 2: failed.found = nil
        default: failed.revision = nil
        }
    }
}

extension HistoryOperation.Action {
    fileprivate var name: String {
        switch self {
        case .get: "get"
        case .list: "list"
        case .put: "put"
        case .delete: "delete"
        case .deleteRange: "delete range"
        case .increment: "increment"
        case .batch: "batch"
        case .transaction: "transaction"
        }
    }
}
