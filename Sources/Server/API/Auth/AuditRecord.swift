// What a node writes down of each request that was to change something, or was refused. Values, passwords and
// tokens are no part of it.

public import HTTP
import JSON
public import Primitives
public import Store
public import WatchProtocol

/// A request as far as the record tells what it was about.
public struct AuditedRequest: Sendable {
    /// What was to be done.
    public let method: HTTP.Method
    /// Where it leads; nil: nowhere, or it was refused before that was looked at.
    public let route: RoutePlace?
    /// Whether it was to change something. To renew what one has is no change.
    public let isChange: Bool
    let path: [UInt8]
    let query: [UInt8]
    /// What its body names.
    let items: [[UInt8]]

    /// What is to be kept of a request that was refused before it was understood.
    public init(_ request: HTTP.Request) {
        self.init(request.method, nil, isChange: false, request.path, request.query, [])
    }

    private init(
        _ method: HTTP.Method, _ route: RoutePlace?, isChange: Bool, _ path: [UInt8], _ query: [UInt8],
        _ items: [[UInt8]]
    ) {
        (self.method, self.route, self.isChange) = (method, route, isChange)
        (self.path, self.query, self.items) = (path, query, items)
    }

    /// What is to be kept of a request with this plan. No initializer: that would be given copies of both.
    public static func of(_ request: HTTP.Request, _ plan: Plan, on route: RoutePlace?) -> AuditedRequest {
        // Nearly all that read end here; but messages are taken out by a GET, too.
        let isSafe = request.method == .get || request.method == .head || request.method == .options
        guard let route, !isSafe || route == RouteID.readInbox.place || route == RouteID.streamInbox.place,
            plan.isChange, !route.entry.renews
        else {
            return AuditedRequest(request.method, route, isChange: false, request.path, request.query, [])
        }
        return AuditedRequest(
            request.method, route, isChange: true, request.path, request.query,
            route.entry.hasCapture ? [] : plan.items)
    }

    /// How many bytes are kept for it alone.
    public var byteCount: Int { path.count + query.count + items.reduce(0) { $0 + $1.count } }
}

/// A request that was to change something, or was refused.
public struct AuditRecord: Sendable {
    /// What was asked.
    public let request: AuditedRequest
    /// Which record it is of this process of the node.
    public var id = TransitionID(process: 0, number: 0)
    /// When it was answered, as the node takes civil time.
    public var time = WallTime(milliseconds: 0)
    /// Who asked; with 401 who he said he was, if there is such a user. Nil: that is not known.
    public var who: Principal?
    /// The name in the certificate that the client has shown.
    public var certificate: String?
    /// From where.
    public var address = ""
    /// The answer's status; nil: the client had gone before it.
    public var status: Int?
    /// Why it was refused.
    public var problem: ProblemCode?
    /// By what it can be asked what became of a write.
    public var requestID: RequestID?
    /// So many more were refused to the same address within that second, and have no records of their own.
    public var more = 0

    /// A record of this request.
    public init(_ request: AuditedRequest) { self.request = request }
}

extension ProblemCode {
    /// Whether somebody was refused for who he is, or for how much he asks.
    public var isRefusal: Bool { status == 401 || status == 403 || status == 429 }
}

// MARK: - What a request is about

extension Plan {
    /// So many things are named of a request that changes many.
    private static let mostItems = 20

    /// Whether it is to change something, unless it is that of a GET.
    fileprivate var isChange: Bool {
        switch self {
        case .answer, .read: false
        case .local(let plan): if case .inbox(let query) = plan.view { query.takes } else { true }
        default: true
        }
    }

    /// What its body names.
    fileprivate var items: [[UInt8]] {
        var items: [[UInt8]] = []
        switch self {
        case .write(let plan):
            if let message = plan.message { return message.names.map { Array($0.utf8) } }
            guard case .operation(let operation) = plan.change else { return [] }
            operation.name(in: &items, most: Self.mostItems)
        case .importLines(let plan):
            for batch in plan.batches { batch.operation.name(in: &items, most: Self.mostItems) }
        case .message(let plan): items = plan.names.map { Array($0.utf8) }
        case .messages(let plans, _):
            items = plans.prefix(Self.mostItems).flatMap { $0.names.map { Array($0.utf8) } }
        default: break
        }
        return Array(items.prefix(Self.mostItems))
    }
}

extension Store.Operation {
    fileprivate func name(in items: inout [[UInt8]], most: Int) {
        guard items.count < most else { return }
        switch self {
        case .batch(let puts, _): items += puts.prefix(most).map(\.key)
        case .transaction(let transaction): transaction.name(in: &items, most: most)
        case .coordinate: if let add = action as? AddTask { items.append(Array(add.task.kind.utf8)) }
        case .typed(_, let operation), .fenced(_, let operation): operation.name(in: &items, most: most)
        default: break
        }
    }
}

extension Transaction {
    /// What it may change, whichever branch is taken.
    fileprivate func name(in items: inout [[UInt8]], most: Int) {
        for step in then + (otherwise ?? []) where items.count < most {
            switch step {
            case .put(let key, _, _), .leasedPut(let key, _, _, _), .delete(let key, _),
                .increment(let key, _):
                items.append(key)
            case .deleteRange(let range): items.append(range.start)
            case .enqueue(let queue, _), .acknowledge(let queue, _): items.append(Array(queue.utf8))
            case .transaction(let nested): nested.name(in: &items, most: most)
            case .get, .list: break
            }
        }
    }
}

extension Parameter {
    /// Those that say what a request is about. No value and no secret stands in them.
    fileprivate static let told: [Parameter] = [
        .prefix, .start, .end, .all, .op, .revision, .keep, .enabled, .to, .id, .name, .lease, .owner,
        .candidate, .member, .worker, .ack,
    ]
}

// MARK: - How it is told

extension NativeAPI {
    /// A record as a piece of a stream, and as a line of the file.
    public func line(of record: AuditRecord, _ format: WatchFormat) -> [UInt8] {
        let line = watchLine("request", format) { write(record, to: &$0) }
        return format == .events ? Array("id: \(record.id)\n".utf8) + line : line
    }

    /// Tells in the file that so many records before this line are missing there.
    public func lineOfLost(_ count: UInt64, at time: WallTime) -> [UInt8] {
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
        json.field("user", record.who?.user)
        if let token = record.who?.token { json.field("token", token) }
        if let name = record.certificate { json.field("certificate", name) }
        json.field("address", record.address)
        json.field("method", request.method.name.description)
        json.field("route", request.route?.entry.pattern)
        if let name = name(in: request) { json.bytesField("name", name) }
        writeParameters(of: request, to: &json)
        if !request.items.isEmpty {
            json.name("items")
            json.beginArray()
            for item in request.items { json.string(readable(item)) }
            json.endArray()
        }
        json.field("status", record.status.map { UInt64($0) })
        if let problem = record.problem { json.field("problem", problem.name) }
        if let id = record.requestID { json.field("request_id", id.description) }
        if record.more > 0 { json.field("more", record.more) }
    }

    /// What the path names, decoded, so that no way to write it hides it; without a route the path itself.
    private func name(in request: AuditedRequest) -> [UInt8]? {
        guard let entry = request.route?.entry else { return request.path }
        guard entry.hasCapture else { return nil }
        guard let captures = captures(of: request.path, on: entry) else { return request.path }
        return captures.first + (captures.second.map { [UInt8(ascii: "/")] + $0 } ?? [])
    }

    private func writeParameters(of request: AuditedRequest, to json: inout JSONWriter) {
        guard !request.query.isEmpty, let entry = request.route?.entry,
            let given = try? Parameters(request.query, of: entry)
        else { return }
        let told = Parameter.told.compactMap { name in given[name].map { (name, $0) } }
        guard !told.isEmpty else { return }
        json.name("parameters")
        json.beginObject()
        for (name, value) in told { json.bytesField(name.rawValue, value) }
        json.endObject()
    }
}
