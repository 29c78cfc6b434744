// Audit records of mutating and rejected requests. They never contain values, passwords or tokens.

package import Admission
public import HTTP
import JSON
public import Primitives
public import Store
public import Watches

/// What a route affects, where the audit log treats it specially.
enum AuditSubject: Sendable {
    /// The key in the path.
    case key
    /// The keys that `prefix`, or `start` and `end`, select.
    case range
    case importedKeys, transaction
    /// All keys of the namespace in the path, which the route creates or replaces.
    case newNamespace
    case deletedNamespace
    /// An inbox, whose messages even a GET can consume.
    case inbox
    /// The token in the path, where a client may have put its secret by mistake.
    case token
}

/// The parts of a request that the audit log keeps.
public struct AuditedRequest: Sendable {
    /// The HTTP method.
    public let method: HTTP.Method
    /// The matched route; nil if none matched or the request was rejected before routing.
    public let route: RouteIndex?
    /// Whether the request can change state. Renewals of leases, locks and claims do not count.
    public let isMutating: Bool
    let path: [UInt8]
    let query: [UInt8]
    /// The keys and other resources that the request body names.
    package var details: AuditDetails

    /// Captures a request that was rejected before it was parsed.
    public init(_ request: HTTP.Request) {
        self.init(request.method, nil, isMutating: false, request.path, request.query, AuditDetails())
    }

    /// Describes a call of another API.
    package init(_ method: HTTP.Method, path: [UInt8], of ticket: Ticket) {
        self.init(method, nil, isMutating: ticket.isMutating, path, [], ticket.auditDetails)
    }

    private init(
        _ method: HTTP.Method, _ route: RouteIndex?, isMutating: Bool, _ path: [UInt8], _ query: [UInt8],
        _ details: AuditDetails
    ) {
        (self.method, self.route, self.isMutating) = (method, route, isMutating)
        self.path = path
        self.query = query
        self.details = details
    }

    /// Captures the audited parts of a request and its parsed form (`plan`). This is a static function,
    /// because an initializer would copy both arguments.
    public static func of(_ request: HTTP.Request, _ plan: Plan, on route: RouteIndex?) -> AuditedRequest {
        // Requests with safe methods are not mutating, so they return here. The exception is a GET of an
        // inbox, which can consume messages.
        let isSafe = request.method == .get || request.method == .head || request.method == .options
        guard let route, !isSafe || route != .getKey && route.entry.properties.auditSubject == .inbox,
            plan.isMutating, !route.entry.properties.isRenewal
        else {
            return AuditedRequest(
                request.method, route, isMutating: false, request.path, request.query, AuditDetails())
        }
        return AuditedRequest(
            request.method, route, isMutating: true, request.path, request.query,
            route.entry.hasCapture ? AuditDetails() : plan.auditDetails)
    }

    fileprivate var withoutNames: AuditedRequest {
        var kept: AuditDetails = AuditDetails()
        kept.conditionFailed = details.conditionFailed
        kept.isUnchanged = details.isUnchanged
        kept.revision = details.revision
        return AuditedRequest(method, route, isMutating: isMutating, [], [], kept)
    }

    fileprivate var subject: AuditSubject? { route?.entry.properties.auditSubject }

    /// The number of bytes that this value retains.
    public var byteCount: Int { path.count + query.count + details.byteCount }

    /// The key in the path, or the first one in the body of a transaction.
    package var firstKey: [UInt8]? {
        let prefix: String.UTF8View = "/kv/".utf8
        if path.starts(with: prefix) { return PercentEncoding.decode(path.dropFirst(prefix.count)) }
        return subject == .transaction ? details.names.first : nil
    }
}

extension AuditedRequest {
    /// Adds what a transaction has changed.
    package mutating func record(_ result: TransactionOutcome, of plan: WritePlan, at revision: Revision) {
        guard case .transaction(let transaction) = plan.responseKind else { return }
        details.record(result, of: transaction, at: revision.rawValue)
    }

    /// Whether the request changes the key if it succeeds. The path and query are parsed only here, so that
    /// writes do not pay for it.
    fileprivate func mayChange(_ key: [UInt8]) -> Bool {
        guard isMutating else { return false }
        guard let route else {
            let consulPrefix: String.UTF8View = "/v1/kv/".utf8
            return path.starts(with: consulPrefix) && path.dropFirst(consulPrefix.count).elementsEqual(key)
                || details.mayChange(key)
        }
        if subject == .key {
            let decoded: [UInt8] = PercentEncoding.decode(path[...]) ?? []
            return ["/kv/", "/api/v1/kv/"].contains {
                decoded.starts(with: $0.utf8) && decoded.dropFirst($0.utf8.count).elementsEqual(key)
            }
        }
        if subject == .range, let parameters = try? Parameters(query, of: route.entry) {
            if let prefix = parameters[.prefix] { return key.starts(with: prefix) }
            return KeyRange(start: parameters[.start] ?? [], end: parameters[.end]).contains(key)
        }
        // An import whose client has left goes on with keys that are not known yet.
        return subject == .importedKeys && details.changedKeys == nil || details.mayChange(key)
    }
}

/// The audit record of a mutating or rejected request.
public struct AuditRecord: Sendable {
    /// The audited request.
    public private(set) var request: AuditedRequest
    /// Whether the names have been dropped to save memory.
    package private(set) var isAbridged: Bool = false
    /// The record's ID, unique within this node process.
    public var id = TransitionID(process: 0, number: 0)
    /// The node's wall-clock time when it responded.
    public var time = WallTime(milliseconds: 0)
    /// The authenticated principal. For a 401 response, it is the user that the request claimed to be, if
    /// that user exists. Otherwise nil.
    public var principal: Principal?
    /// The namespace that served the request; nil for the default one.
    public var namespace: String?
    /// The name in the client's TLS certificate.
    public var certificate: String?
    /// The client's address.
    public var address = ""
    /// The response status; nil if the client disconnected first.
    public var status: Int?
    /// The error code, if the request was rejected.
    public var problem: ProblemCode?
    /// The ID for looking up the outcome of a write.
    public var requestID: RequestID?
    /// The number of additional requests from the same address that this record stands for, because they were
    /// denied in the same second, or changed nothing in the same minute.
    public var suppressedCount = 0
    private let addressOnly = AddressOnlyMarker()

    /// Creates a record for `request`.
    public init(_ request: AuditedRequest) { self.request = request }

    /// Whether the request had no effect: its target was missing, taken or already as requested.
    package var changedNothing: Bool {
        request.details.isUnchanged || status == 404 || status == 409 || status == 412
    }

    package func matches(_ query: AuditQuery) -> Bool {
        func base(_ name: String?) -> String { Namespace.split(name ?? Namespace.defaultName).namespace }
        let replaced: String? = query.key == nil ? nil : replacedNamespace
        guard query.user == nil || query.user == principal?.user,
            query.namespace == nil || base(query.namespace) == base(replaced ?? namespace)
        else { return false }
        guard let key = query.key else { return true }
        let hasFailed: Bool = 300..<500 ~= status ?? 0 || problem?.entry.applied == .no
        return !hasFailed && !changedNothing && !isAbridged && (replaced != nil || request.mayChange(key))
    }

    /// The namespace that the request creates, deletes, restores or recovers, which affects all its keys.
    private var replacedNamespace: String? {
        switch request.subject {
        case .deletedNamespace: break
        // 200 is the response to a dry run, and to a change of settings.
        case .newNamespace: if status == 200 { return nil }
        default: return nil
        }
        let parts: [ArraySlice<UInt8>] = request.path.split(separator: UInt8(ascii: "/"))
        return parts.drop { !$0.elementsEqual("ns".utf8) }.dropFirst().first
            .flatMap { PercentEncoding.decode($0) }.map { String(decoding: $0, as: UTF8.self) }
    }

    package mutating func abridge() {
        request = request.withoutNames
        isAbridged = true
    }
}

extension ProblemCode {
    /// Whether the code is an authentication, authorization or rate limit failure.
    public var isAccessDenial: Bool { status == 401 || status == 403 || status == 429 }
}

// MARK: - Affected resources

extension Plan {
    /// Whether executing the parsed request can change state. The caller has already excluded safe HTTP
    /// methods such as GET.
    fileprivate var isMutating: Bool {
        switch self {
        case .response, .read: false
        case .local(let plan): if case .inbox(let query) = plan.view { query.consumes } else { true }
        default: true
        }
    }

    fileprivate var auditDetails: AuditDetails {
        var details: AuditDetails = AuditDetails()
        details.setNames(items)
        if case .write(let plan) = self, case .operation(let operation) = plan.change {
            operation.collectDeletions(into: &details)
            if case .transaction = plan.responseKind { details.namesKeys = true }
        }
        return details
    }

    /// The keys and other resources that the request body names.
    private var items: [[UInt8]] {
        var items: [[UInt8]] = []
        switch self {
        case .write(let plan):
            if case .participant = plan.responseKind, let messages = plan.sending?.messages {
                return messages.prefix(AuditDetails.maxNames).flatMap { $0.names.map { Array($0.utf8) } }
            }
            guard case .operation(let operation) = plan.change else { return [] }
            operation.collectNames(into: &items, limit: AuditDetails.maxNames)
        case .importLines(let plan):
            for batch in plan.batches {
                batch.operation.collectNames(into: &items, limit: AuditDetails.maxNames)
            }
        case .message(let plan): items = plan.names.map { Array($0.utf8) }
        case .messages(let plans, _):
            items = plans.prefix(AuditDetails.maxNames).flatMap { $0.names.map { Array($0.utf8) } }
        default: break
        }
        return items
    }
}

extension Store.Operation {
    fileprivate func collectDeletions(into details: inout AuditDetails) {
        switch self {
        case .transaction(let transaction): transaction.collectDeletions(into: &details)
        case .typed(_, let operation), .fenced(_, let operation): operation.collectDeletions(into: &details)
        default: break
        }
    }

    fileprivate func collectNames(into items: inout [[UInt8]], limit maximum: Int) {
        guard items.count < maximum else { return }
        switch self {
        case .batch(let puts, _): items += puts.prefix(maximum).map(\.key)
        case .transaction(let transaction): transaction.collectNames(into: &items, limit: maximum)
        case .coordinate: if let add = action as? AddTask { items.append(Array(add.task.kind.utf8)) }
        case .typed(_, let operation), .fenced(_, let operation):
            operation.collectNames(into: &items, limit: maximum)
        default: break
        }
    }
}

extension Transaction {
    fileprivate func collectDeletions(into details: inout AuditDetails) {
        for step in then + (otherwise ?? []) {
            if case .deleteRange(let range) = step { details.addDeletion(of: range) }
            if case .transaction(let nested) = step { nested.collectDeletions(into: &details) }
        }
    }

    /// Collects the keys, queues, topics and inboxes that either branch may change.
    fileprivate func collectNames(into items: inout [[UInt8]], limit maximum: Int) {
        for step in then + (otherwise ?? []) where items.count < maximum {
            switch step {
            case .put(let key, _, _), .leasedPut(let key, _, _, _), .delete(let key, _),
                .increment(let key, _):
                items.append(key)
            case .deleteRange(let range): items.append(range.start)
            case .enqueue(let queue, _), .acknowledge(let queue, _): items.append(Array(queue.utf8))
            case .topic(let step): items.append(Array(step.topic.utf8))
            case .participant(let step): items += step.messages.flatMap(\.to).map { Array($0.inbox.utf8) }
            case .transaction(let nested): nested.collectNames(into: &items, limit: maximum)
            case .get, .list: break
            }
        }
    }
}

extension Parameter {
    /// The query parameters that the audit log records. They identify resources and never contain values or
    /// secrets.
    fileprivate static let audited: [Parameter] = [
        .prefix, .start, .end, .all, .op, .revision, .keep, .enabled, .to, .id, .name, .lease, .owner,
        .candidate, .member, .worker, .ack, .kind, .state,
    ]
}

// MARK: - Rendering

extension HTTPAPI {
    /// Renders a record as a stream item or as a line of the audit file.
    public func line(of record: AuditRecord, _ format: WatchFormat) -> [UInt8] {
        watchLine("request", format) { write(record, to: &$0) }
    }

    /// Renders an audit file line that reports that `count` records were dropped.
    public func lostRecordsLine(_ count: UInt64, at time: WallTime) -> [UInt8] {
        watchLine("lost", .lines) { json in
            json.field("lost", count)
            json.field("node", settings.nodeName)
            json.field("time", time.rfc3339)
        }
    }

    func write(_ record: AuditRecord, to json: inout JSONWriter) {
        let request = record.request
        json.field("id", record.id.description)
        json.field("time", record.time.rfc3339)
        json.field("node", settings.nodeName)
        json.field("user", record.principal?.user)
        if let token = record.principal?.token { json.field("token", token) }
        if let name = record.certificate { json.field("certificate", name) }
        json.field("address", record.address)
        json.field("method", request.method.name.description)
        if let namespace = record.namespace { json.field("namespace", namespace) }
        json.field("route", request.route?.entry.pattern)
        if let name = name(in: request) { json.bytesField("name", name) }
        writeParameters(of: request, to: &json)
        if !request.details.names.isEmpty {
            json.name("items")
            json.beginArray()
            for item in request.details.names { json.string(readable(item)) }
            json.endArray()
        }
        write(request.details, to: &json)
        json.field("status", record.status.map { UInt64($0) })
        if let problem = record.problem { json.field("problem", problem.name) }
        if let id = record.requestID { json.field("request_id", id.description) }
        if record.isAbridged { json.field("abridged", true) }
        if record.suppressedCount > 0 { json.field("more", record.suppressedCount) }
    }

    private func write(_ details: AuditDetails, to json: inout JSONWriter) {
        if !details.parameters.isEmpty {
            json.name("parameters")
            json.beginObject()
            for (name, value) in details.parameters { json.bytesField(name, Array(value.utf8)) }
            json.endObject()
        }
        if !details.deletedRanges.isEmpty {
            json.name("ranges")
            json.beginArray()
            for range in details.deletedRanges {
                json.beginObject()
                json.bytesField("start", range.start)
                if let end = range.end { json.bytesField("end", end) }
                json.endObject()
            }
            json.endArray()
        }
        if let count = details.changedKeys?.count, count > details.names.count {
            json.field("key_count", count)
        }
        if details.changedKeys?.isPartial == true { json.field("keys_unknown", true) }
        if details.revision > 0 { json.field("revision", details.revision) }
        if details.conditionFailed { json.field("succeeded", false) }
        if details.isUnchanged { json.field("changed", false) }
        if !details.access.isEmpty {
            json.name("access")
            write(details.access, to: &json)
        }
    }

    private func write(_ access: [AuditedAccess], to json: inout JSONWriter) {
        json.beginObject()
        for field in access {
            switch field {
            case .text(let name, let text): json.field(name, text)
            case .list(let name, let texts): json.field(name, texts)
            case .grants(let grants): RouteEntry.write(grants, to: &json)
            case .expiry(let time): json.field("expires_at", time?.rfc3339)
            case .writes(let writes):
                json.name("writes")
                json.beginArray()
                for fields in writes { write(fields, to: &json) }
                json.endArray()
            case .maxTokenLifetime(let limit):
                json.field("max_token_ttl", limit > 0 ? exactDuration(limit) : nil)
            }
        }
        json.endObject()
    }

    /// Returns the resource name in the path, or the whole path if no route matched. The name is
    /// percent-decoded, so that an unusual encoding cannot hide it from searches.
    private func name(in request: AuditedRequest) -> [UInt8]? {
        guard !request.path.isEmpty else { return nil }
        guard let entry = request.route?.entry else { return request.path }
        guard entry.hasCapture else { return nil }
        guard let captures = captures(of: request.path, on: entry) else { return request.path }
        if request.subject == .token, containsTokenSecret(captures.first) { return nil }
        return captures.first + (captures.second.map { [UInt8(ascii: "/")] + $0 } ?? [])
    }

    private func writeParameters(of request: AuditedRequest, to json: inout JSONWriter) {
        guard !request.query.isEmpty, let entry = request.route?.entry,
            let parameters = try? Parameters(request.query, of: entry)
        else { return }
        let audited = Parameter.audited.compactMap { name in parameters[name].map { (name, $0) } }
        guard !audited.isEmpty else { return }
        json.name("parameters")
        json.beginObject()
        for (name, value) in audited { json.bytesField(name.rawValue, value) }
        json.endObject()
    }
}
