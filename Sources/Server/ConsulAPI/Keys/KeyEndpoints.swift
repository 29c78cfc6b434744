import Admission
import HTTP
import JSON
import Primitives
import Store

/// Serves `/v1/kv`.
struct KeyEndpoints {
    /// A prefix with more keys is read on another thread.
    private static let maxInlineKeys = 256

    let executor: CallExecutor
    let queries: QueryRunner

    func serve(_ call: ConsulCall) throws(ConsulError) {
        guard call.request.method != .get else { return try read(call) }
        let operation: KeyOperation = try Self.operation(of: call)
        call.audit()
        switch operation.verb {
        case .deleteTree: call.auditDetails.addDeletion(of: .prefix(operation.key))
        case .lock: call.auditDetails.setParameter("acquire", to: operation.session)
        case .unlock: call.auditDetails.setParameter("release", to: operation.session)
        default: break
        }
        // An allowed write needs no closure. A denied one must not reach the log.
        if executor.admission.denial(of: call, operation.keyPermissions) == nil {
            return write(operation, call)
        }
        executor.authorize(call, operation.keyPermissions) { write(operation, call) }
    }

    /// Parses a put or a deletion.
    static func operation(of call: ConsulCall) throws(ConsulError) -> KeyOperation {
        let operation: KeyOperation = try call.request.method == .put ? put(call) : deletion(call)
        try operation.validate()
        return operation
    }

    private func write(_ operation: KeyOperation, _ call: ConsulCall) {
        executor.write(call, ApplyKeyOperations([operation])) { results in
            call.auditDetails.conditionFailed = !results.failures.isEmpty
            call.auditDetails.isUnchanged = !results.failures.isEmpty
            call.auditDetails.revision = results.entries.first?.row.modRevision.rawValue ?? 0
            switch results.failures.first?.reason {
            case nil: call.finish(.yes)
            case .invalidSession: call.fail(.unavailable(operation.describe(.invalidSession)))
            default: call.finish(.no)
            }
        }
    }

    private static func put(_ call: ConsulCall) throws(ConsulError) -> KeyOperation {
        var operation = KeyOperation(.set, call.argument)
        operation.value = call.request.body
        guard !call.query.parameters.isEmpty else { return operation }
        try rejectConflict(among: ["acquire", "cas", "release"], call)
        operation.flags = try call.number("flags") ?? 0
        if let index = try call.number("cas") { (operation.verb, operation.index) = (.cas, Revision(index)) }
        if let id = call.texts("acquire").first { (operation.verb, operation.session) = (.lock, id) }
        if let id = call.texts("release").first { (operation.verb, operation.session) = (.unlock, id) }
        return operation
    }

    private static func deletion(_ call: ConsulCall) throws(ConsulError) -> KeyOperation {
        try rejectConflict(among: ["cas", "recurse"], call)
        var operation = KeyOperation(call.has("recurse") ? .deleteTree : .delete, call.argument)
        if let index = try call.number("cas") {
            (operation.verb, operation.index) = (.deleteCAS, Revision(index))
        }
        return operation
    }

    private static func rejectConflict(among parameters: [String], _ call: ConsulCall) throws(ConsulError) {
        let given = parameters.filter(call.has)
        if given.count > 1 { throw .badRequest("Conflicting flags: \(given.joined(separator: ", "))") }
    }

    // MARK: Reads

    /// The most common request, a plain read of a small value, needs no query and no copy of the state.
    private func read(_ call: ConsulCall) throws(ConsulError) {
        guard call.request.query.isEmpty else { return try queries.run(query(of: call), for: call) }
        executor.catchUp(call) {
            if executor.admission.denial(of: call, [RequiredPermission(.read, .kv, .name(call.argument))])
                == nil,
                let row = executor.backend.row(call.argument),
                row.entryBytes() <= CallExecutor.smallResponseBytes
            {
                return call.finish(bytes: row.entryBytes()) {
                    var response: Response = Self.entries([row])
                    response.addQueryFields(index: row.modRevision.rawValue)
                    return response
                }
            }
            do throws(ConsulError) { try queries.run(query(of: call), for: call, isCaughtUp: true) } catch {
                call.fail(error)
            }
        }
    }

    private func query(of call: ConsulCall) throws(ConsulError) -> ConsulQuery {
        let (key, listsKeys) = (call.argument, call.has("keys"))
        if listsKeys || call.has("recurse") {
            // Consul still accepts its old misspelling.
            let separator = (call.query["separator"] ?? call.query["seperator"])?.value ?? []
            let rows: @Sendable (Keyspace) -> [Row] = { (try? $0.range(.prefix(key)).get().rows) ?? [] }
            return ConsulQuery(
                topic: .prefix(key), permissions: [RequiredPermission(.read, .kv, .some)],
                isSlow: { Self.isLarge(.prefix(key), in: $0) }, rows: listsKeys ? nil : rows,
                render: { state, maxBytes in
                    if listsKeys { return Self.names(below: key, separator, in: state, maxBytes) }
                    return Self.entries(rows(state), maxBytes)
                })
        }
        guard !key.isEmpty else { throw .badRequest("Missing key name") }
        let isRaw = call.has("raw")
        let rows: @Sendable (Keyspace) -> [Row] = { (try? $0.row(key).get()).map { [$0] } ?? [] }
        return ConsulQuery(
            topic: .key(key), permissions: [RequiredPermission(.read, .kv, .name(key))],
            isSlow: { !isRaw && (try? $0.row(key).get())?.valueCount ?? 0 > CallExecutor.maxInlineBytes },
            rows: isRaw ? nil : rows,
            render: { state, maxBytes in
                guard let row = try? state.row(key).get() else { return Response(status: 404) }
                return isRaw ? Self.raw(row) : Self.entries([row], maxBytes)
            })
    }

    private static func isLarge(_ range: KeyRange, in state: Keyspace) -> Bool {
        state.countKeys(in: range, upTo: maxInlineKeys + 1)
            + state.countTombstones(in: range, upTo: maxInlineKeys + 1)
            > maxInlineKeys
            || (try? state.range(range).get().rows.responseBytes()) ?? 0 > CallExecutor.maxInlineBytes
    }

    private static func raw(_ row: Row) -> Response {
        var response = Response(status: 200, contentType: "text/plain", body: row.value)
        response.addField("X-Content-Type-Options", "nosniff" as StaticString)
        response.addField("Content-Security-Policy", "sandbox" as StaticString)
        return response
    }

    private static func entries(_ rows: [Row], _ maxBytes: Int) -> Response? {
        guard !rows.isEmpty else { return Response(status: 404) }
        return rows.entryBytes > maxBytes ? nil : entries(rows)
    }

    static func entries(_ rows: [Row]) -> Response {
        .json(capacity: rows.entryBytes) { $0.objects(of: rows) { $0.entry($1) } }
    }

    private static func names(
        below prefix: [UInt8], _ separator: [UInt8], in state: Keyspace, _ maxBytes: Int
    )
        -> Response?
    {
        let page =
            separator.isEmpty
            ? nil : try? state.listDelimited(.prefix(prefix), by: separator, skipping: prefix.count).get()
        let rows = page?.rows ?? (try? state.range(.prefix(prefix)).get().rows) ?? []
        guard rows.responseBytes(withValues: false) <= maxBytes else { return nil }
        let names = (rows.map(\.key) + (page?.commonPrefixes ?? [])).sorted {
            $0.lexicographicallyPrecedes($1)
        }
        guard !names.isEmpty || prefix.isEmpty else { return Response(status: 404) }
        return .json { $0.strings(of: names.map { String(decoding: $0, as: UTF8.self) }) }
    }
}
