import Admission
import HTTP
import JSON
import Primitives
import Store

/// Serves `/v1/txn`.
struct TransactionEndpoint {
    private static let verbs: [String: KeyOperation.Verb] = [
        "set": .set, "cas": .cas, "lock": .lock, "unlock": .unlock, "delete": .delete,
        "delete-tree": .deleteTree,
        "delete-cas": .deleteCAS, "get": .get, "get-or-empty": .getOrEmpty, "get-tree": .getTree,
        "check-index": .checkIndex, "check-session": .checkSession, "check-not-exists": .checkNotExists,
    ]

    let executor: CallExecutor

    func serve(_ call: ConsulCall) throws(ConsulError) {
        let operations = try call.bodyOperations()
        let written = operations.filter(\.verb.isWrite)
        guard !written.isEmpty else { return read(operations, call) }
        call.audit(keys: written.map(\.key))
        if !call.auditDetails.namesExactly(writes: written.count) {
            call.auditDetails.changedKeys = written.reduce(into: ChangedKeys()) {
                if $1.verb == .deleteTree { $0.addDeletion(of: .prefix($1.key)) } else { $0.add($1.key) }
            }
        }
        for operation in written where operation.verb == .deleteTree {
            call.auditDetails.addDeletion(of: .prefix(operation.key))
        }
        // The result of `set` shows the key's session, and whether it already had the value.
        let revealed = written.filter { $0.verb == .set }.map {
            RequiredPermission(.read, .kv, .name($0.key))
        }
        executor.authorize(call, revealed + operations.flatMap(\.keyPermissions)) { write(operations, call) }
    }

    private func write(_ operations: [KeyOperation], _ call: ConsulCall) {
        executor.write(call, ApplyKeyOperations(operations)) { results in
            call.auditDetails.conditionFailed = !results.failures.isEmpty
            call.auditDetails.isUnchanged = !results.failures.isEmpty
            let bytes: Int = Self.bytes(of: results)
            if results.failures.isEmpty, bytes <= CallExecutor.smallResponseBytes {
                return call.finish(bytes: bytes) { Self.response(results, operations) }
            }
            let lost = ConsulError.unavailable(
                "the transaction was applied, but \(ConsulError.responseTooLarge.message)")
            guard results.entries.count > KeyOperation.maxCount || bytes > CallExecutor.maxInlineBytes else {
                return call.finish(Self.response(results, operations))
            }
            executor.offload(
                call, { bytes > $1 ? lost.response : Self.response(results, operations) },
                refusal: lost, needsMore: { $0.status >= 500 }, then: call.finish)
        }
    }

    private func read(_ operations: [KeyOperation], _ call: ConsulCall) {
        let work: @Sendable (Keyspace, Int) -> Response = { state, maxBytes in
            do throws(Rejection) {
                let results = try ApplyKeyOperations(operations).evaluate(in: state)
                guard Self.bytes(of: results) <= maxBytes else {
                    return ConsulError.responseTooLarge.response
                }
                var response = Self.response(results, operations)
                response.addQueryFields(index: state.revision.rawValue)
                return response
            } catch { return ConsulError(error).response }
        }
        let required: [RequiredPermission] = operations.flatMap(\.keyPermissions)
        let isStillAllowed: () -> Bool = {
            if let refusal = executor.admission.denial(of: call, required) { call.refuse(refusal) }
            return call.isOpen
        }
        executor.catchUp(call) {
            executor.authorize(call, required) {
                executor.offload(
                    call, work, isNeeded: isStillAllowed, needsMore: { $0.status >= 500 }, then: call.finish)
            }
        }
    }

    static func operations(in body: [UInt8]) throws(ConsulError) -> [KeyOperation] {
        // Parsing millions of tiny values would stall the event loop. Base 64 has none of these characters.
        let punctuation = body.count {
            $0 == UInt8(ascii: ",") || $0 == UInt8(ascii: "[") || $0 == UInt8(ascii: "{")
        }
        guard punctuation <= 64 * KeyOperation.maxCount else {
            throw ConsulError(413, "Transaction contains too many operations or fields")
        }
        guard let elements = try RequestObject.parse(body).elements else {
            throw .badRequest("Request decode failed: the body must be an array of operations")
        }
        guard elements.count <= KeyOperation.maxCount else {
            throw ConsulError(
                413, "Transaction contains too many operations (\(elements.count) > \(KeyOperation.maxCount))"
            )
        }
        return try elements.map(operation)
    }

    private static func operation(_ element: JSONValue) throws(ConsulError) -> KeyOperation {
        let wrapper = try RequestObject(element, named: "an operation")
        try wrapper.allowOnly(["KV"])
        let fields = try wrapper.object("KV")
        try fields.allowOnly(["Verb", "Key", "Value", "Flags", "Index", "Session"])
        let name = try fields.string("Verb") ?? ""
        guard let verb = verbs[name] else { throw .badRequest("unknown KV verb \(quoted(name.utf8))") }
        var operation = KeyOperation(verb, Array((try fields.string("Key") ?? "").utf8))
        operation.value =
            try fields.value("Value", "base 64") { $0.string.flatMap { Base64.decode($0.utf8) } } ?? []
        operation.flags = try fields.number("Flags") ?? 0
        operation.index = Revision(try fields.number("Index") ?? 0)
        operation.session = try fields.string("Session") ?? ""
        try operation.validate()
        return operation
    }

    private static func bytes(of results: KeyOperationResults) -> Int {
        results.entries.reduce(64) { $0 + $1.row.entryBytes(withValue: $1.hasValue) }
    }

    private static func response(_ results: KeyOperationResults, _ operations: [KeyOperation]) -> Response {
        .json(status: results.failures.isEmpty ? 200 : 409, capacity: bytes(of: results)) { json in
            json.beginObject()
            if results.failures.isEmpty {
                json.objects("Results", of: results.entries) { json, entry in
                    json.object("KV") { $0.entry(entry.row, withValue: entry.hasValue) }
                }
                json.null("Errors")
            } else {
                json.null("Results")
                json.objects("Errors", of: results.failures) { json, failure in
                    json.field("OpIndex", failure.position)
                    json.field("What", operations[failure.position].describe(failure.reason))
                }
            }
            json.endObject()
        }
    }
}
