package import HTTP
package import Primitives
package import Store

/// A plain read, put or deletion of one key, in the form in which a node relays it to a replica.
package struct KeyCommand: Sendable, Equatable {
    enum Kind: UInt8 { case get, put, delete }

    /// Larger values need the HTTP relay, which reserves their memory.
    package static let maxValueBytes: Int = 4 << 10

    let kind: Kind
    package let key: [UInt8]
    package let timeout: Instant.TimeAmount
    package fileprivate(set) var value: [UInt8] = []
    package fileprivate(set) var idempotencyKey: IdempotencyKey?
    fileprivate var type: String?
    fileprivate var precondition: Precondition?
    fileprivate var condition: WritePlan.Condition?
    fileprivate var mustExist: Bool = false
    /// Only the relaying node needs this, so it is not encoded.
    var wantsMetadata: Bool = false

    package var isWrite: Bool { kind != .get }

    package var permission: RequiredPermission {
        RequiredPermission(isWrite ? .write : .read, .kv, .name(key))
    }

    /// The change that a write makes.
    package var operation: Store.Operation {
        guard kind == .put else {
            return .delete(key: key, guard: precondition, returnPrevious: false, mustExist: mustExist)
        }
        let put: Store.Operation = .put(key: key, value: value, guard: precondition, returnPrevious: false)
        return type.map { .typed($0, put) } ?? put
    }

    var writePlan: WritePlan {
        WritePlan(
            change: .operation(operation), timeout: timeout, routing: .forward, traits: RequestTraits(),
            target: [], responseKind: kind == .put ? .put(key: key) : .delete(key: key), condition: condition,
            hold: nil, idempotencyKey: idempotencyKey, fences: [])
    }

    /// What the metrics and the audit log keep. They need no path for a read, which is never denied.
    package var audited: AuditedRequest {
        let (method, route): (HTTP.Method, RouteIndex) =
            switch kind {
            case .get: (.get, .getKey)
            case .put: (.put, .putKey)
            case .delete: (.delete, .deleteKey)
            }
        var path: [UInt8] = []
        if isWrite {
            path.reserveCapacity(key.count + 4)
            path += "/kv/".utf8
            PercentEncoding.encode(key, keepingSlashes: true, into: &path)
        }
        let request: HTTP.Request = HTTP.Request(method: method, path: path, query: [], fields: [], body: [])
        return .of(request, .deferred(route), on: route)
    }
}

// MARK: - Parsing

extension HTTPAPI {
    /// Returns nil if the request is invalid, or has an option that a command can't express.
    package func keyCommand(of request: HTTP.Request) -> KeyCommand? {
        guard request.body.count <= KeyCommand.maxValueBytes, request.field("traceparent") == nil,
            request.field("parley-clock") == nil
        else { return nil }
        switch plan(for: request) {
        case .write(let plan): return KeyCommand(plan)
        case .read(let plan): return KeyCommand(plan)
        default: return nil
        }
    }
}

extension KeyCommand {
    fileprivate init?(_ plan: ReadPlan) {
        guard case .key(let query) = plan.target, case .linearizable = plan.freshness.level,
            plan.freshness.minRevision == nil, plan.wait == nil, !plan.needsHistory,
            query.ifMatch == nil, query.ifNoneMatch == nil, plan.traits == RequestTraits()
        else { return nil }
        self.init(kind: .get, key: query.key, timeout: plan.freshness.timeout)
        wantsMetadata = query.meta
    }

    fileprivate init?(_ plan: WritePlan) {
        guard case .operation(let operation) = plan.change, plan.routing == .forward, plan.fences.isEmpty,
            plan.traits == RequestTraits()
        else { return nil }
        switch operation.withoutContentTypes {
        case .put(let key, let value, let precondition, false):
            self.init(kind: .put, key: key, timeout: plan.timeout)
            self.value = value
            self.precondition = precondition
            if case .typed(let type, _) = operation { self.type = type }
        case .delete(let key, let precondition, false, let mustExist):
            self.init(kind: .delete, key: key, timeout: plan.timeout)
            self.precondition = precondition
            self.mustExist = mustExist
        default: return nil
        }
        condition = plan.condition
        idempotencyKey = plan.idempotencyKey
    }
}

// MARK: - Encoding

// Not `fields`: most relayed requests pass through here.
extension KeyCommand {
    private struct Options: OptionSet {
        static let typed: Options = Options(rawValue: 1)
        static let conditional: Options = Options(rawValue: 2)
        static let mustExist: Options = Options(rawValue: 4)
        static let idempotent: Options = Options(rawValue: 8)
        let rawValue: UInt8
    }

    package func encode(into writer: inout ByteWriter) {
        var options: Options = mustExist ? .mustExist : []
        if type != nil { options.insert(.typed) }
        if precondition != nil { options.insert(.conditional) }
        if idempotencyKey != nil { options.insert(.idempotent) }
        writer.write(atMost: 2 + ByteBuilder.maxVarintCount) {
            $0.byte(kind.rawValue)
            $0.byte(options.rawValue)
            $0.varint(UInt64(clamping: timeout.nanoseconds))
        }
        writer.sized(key)
        if kind == .put { writer.sized(value) }
        if let type { writer.string(type) }
        switch precondition {
        case nil: break
        case .absent: writer.byte(0)
        case .exists: writer.byte(1)
        case .revision(let revision):
            writer.byte(2)
            writer.counter(revision)
        }
        if precondition != nil { writer.string(condition?.rawValue ?? "") }
        if let idempotencyKey {
            writer.string(idempotencyKey.key)
            writer.fixed(idempotencyKey.fingerprint)
        }
    }

    /// The store checks a write's limits when it applies the write.
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let kind = Kind(rawValue: try reader.byte()) else { throw .malformed }
        let options: Options = Options(rawValue: try reader.byte())
        let timeout: Instant.TimeAmount = Instant.TimeAmount(nanoseconds: Int64(try reader.count()))
        guard timeout <= HTTPAPI.Limits().maximumTimeout else { throw .malformed }
        self.init(kind: kind, key: Array(try reader.sized()), timeout: timeout)
        mustExist = options.contains(.mustExist)
        if kind == .put { value = Array(try reader.sized()) }
        if options.contains(.typed) { type = try reader.string() }
        if options.contains(.conditional) {
            switch try reader.byte() {
            case 0: precondition = .absent
            case 1: precondition = .exists
            case 2: precondition = .revision(Revision(try reader.varint()))
            default: throw .malformed
            }
            condition = WritePlan.Condition(rawValue: try reader.string())
        }
        if options.contains(.idempotent) {
            idempotencyKey = IdempotencyKey(key: try reader.string(), fingerprint: try reader.fixed())
        }
    }
}
