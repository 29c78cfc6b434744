// The transaction route, and the parsing of its JSON.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let transactions: [RouteEntry] = [
        RouteEntry(
            "transact", .post, "/txn", .authenticated,
            [.dryRun, .consistency, .maxLag, .or, .minRevision] + Parameter.fenced
        ) { api, request throws(Problem) in
            try api.planTransaction(request)
        }
        .audited(as: .transaction)
        .readingBody()
        .errors(
            .badJSON, .invalid, .badKey, .leaseNotFound, .queueNotFound, .receiptExpired, .txnFailed,
            .queueFull, .lockHeld, .topicNotFound, .subscriberNotFound, .messageNotFound, .cursorMoved)
    ]
    .scope(.namespace)
    .plannedOnAnyThread()
}

extension HTTPAPI {
    func planTransaction(_ request: RequestContext) throws(Problem) -> Plan {
        try expectJSON(request.http)
        let parameters = request.parameters
        let transaction = try TransactionReader.read(request.http.body, limits: settings.limits)
        let isDryRun = try parameters.flag(.dryRun)
        if transaction.isReadOnly || isDryRun {
            try rejectFences(request, "a transaction that changes nothing")
            for name in [Parameter.redirect, .forward] where parameters[name] != nil {
                throw Problem(
                    .badRequest, "\(name.rawValue) is only for writes; any node can serve this request"
                )
                .with("parameter", .text(name.rawValue))
            }
            return .read(
                ReadPlan(
                    target: .transaction(transaction), freshness: try freshness(parameters), wait: nil,
                    traits: request.traits))
        }
        for name in [Parameter.consistency, .maxLag, .or, .minRevision] where parameters[name] != nil {
            throw Problem(.badRequest, "\(name.rawValue) is only for read-only transactions and dry runs")
                .with("parameter", .text(name.rawValue))
        }
        let plan: WritePlan = try write(
            .operation(.transaction(transaction)), .transaction(transaction), request)
        return .write(tracing(plan, request))
    }
}

/// Parses `{"if":[guard…],"then":[op…],"else":[op…]}`.
struct TransactionReader {
    var reader: JSONReader
    let limits: HTTPAPI.Limits

    /// Parses a whole request body.
    static func read(
        _ json: [UInt8], limits: HTTPAPI.Limits,
        _ parse: (inout TransactionReader) throws -> Transaction = { try $0.transaction("") }
    ) throws(Problem) -> Transaction {
        do {
            var reader = TransactionReader(reader: try JSONReader(json), limits: limits)
            let transaction = try parse(&reader)
            try reader.reader.finish()
            guard transaction.isEncodable else {
                throw Problem.invalid(
                    "",
                    "may have at most \(Transaction.maxSteps) operations and as many guards, nested "
                        + "at most \(Transaction.maxDepth) deep")
            }
            if let key = transaction.overlap {
                throw Problem(
                    .invalid,
                    "two operations write '\(readable(key))'; a transaction may change each key only once"
                ).with("key", .bytes(key))
            }
            return transaction
        } catch { throw Problem(reading: error, in: json) }
    }

    private init(reader: JSONReader, limits: HTTPAPI.Limits) {
        self.reader = reader
        self.limits = limits
    }

    mutating func conditions(_ path: String) throws -> [Transaction.Condition] {
        try list(path) { try $0.condition($1) }
    }

    mutating func steps(_ path: String) throws -> [Transaction.Step] { try list(path) { try $0.step($1) } }

    mutating func transaction(_ path: String) throws -> Transaction {
        var conditions: [Transaction.Condition] = []
        var (then, otherwise): ([Transaction.Step]?, [Transaction.Step]?) = (nil, nil)
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "if": conditions = try self.conditions(path + "if")
            case "then": then = try steps(path + "then")
            case "else": otherwise = try steps(path + "else")
            default: throw Problem.unknownMember(name, under: path, among: ["if", "then", "else"])
            }
        }
        if then == nil && otherwise == nil {
            throw Problem.invalid(path + "then", "is missing: a list of operations")
        }
        return Transaction(conditions: conditions, then: then ?? [], otherwise: otherwise)
    }

    private mutating func list<Element>(
        _ path: String, _ read: (inout TransactionReader, String) throws -> Element
    ) throws -> [Element] {
        var elements: [Element] = []
        try reader.beginArray()
        while try reader.nextElement() {
            guard elements.count < Transaction.maxSteps else {
                throw Problem.invalid(path, "may have at most \(Transaction.maxSteps) elements")
            }
            elements.append(try read(&self, "\(path)[\(elements.count)]"))
        }
        return elements
    }

    // MARK: - Operations

    private static let stepNames = [
        "put", "get", "delete", "incr", "enqueue", "ack", "publish", "advance", "txn",
    ]

    private mutating func step(_ path: String) throws -> Transaction.Step {
        var step: Transaction.Step?
        try reader.beginObject()
        while let name = try reader.nextField() {
            guard step == nil else { throw Problem.invalid(path, "contains more than one operation") }
            let path = "\(path).\(name)"
            switch name {
            case "put": step = try put(path)
            case "get": step = try get(path)
            case "delete": step = try delete(path)
            case "incr": step = try increment(path)
            case "enqueue": step = try enqueue(path)
            case "ack": step = try acknowledge(path)
            case "publish": step = try TopicStepReader.publish(&reader, at: path)
            case "advance": step = try TopicStepReader.advance(&reader, at: path)
            case "txn": step = .transaction(try transaction(path + "."))
            default:
                throw Problem.unknownMember(
                    name, under: String(path.dropLast(name.count)), among: Self.stepNames)
            }
        }
        guard let step else { throw Problem.invalid(path, "contains no operation") }
        return step
    }

    private mutating func put(_ path: String) throws -> Transaction.Step {
        var target = Target(path)
        var value: [UInt8]?
        var returnsPrevious = false
        var lease: LeaseChoice?
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "value" where value == nil: value = try reader.bytes()
            case "value_b64" where value == nil: value = try reader.base64()
            case "value", "value_b64":
                throw Problem.invalid(path, "may have only one of value and value_b64")
            case "prev": returnsPrevious = try reader.bool()
            case "key", "key_b64": _ = try target.parseMember(name, &reader)
            case "ttl", "ttl_ms", "lease", "keep_lease":
                guard let choice = try leaseChoice(name, "\(path).\(name)") else { continue }
                guard lease == nil else {
                    throw Problem.invalid(path, "may have only one of ttl, ttl_ms, lease and keep_lease")
                }
                lease = choice
            default: throw Problem.unknownMember(name, under: path + ".", among: Self.putNames)
            }
        }
        guard let value else { throw Problem.invalid(path + ".value", "is missing") }
        guard value.count <= limits.valueBytes else {
            throw Problem(
                .contentTooLarge,
                "a value must be at most \(limits.valueBytes) bytes; the one in \(path) has \(value.count)")
        }
        let key = try target.key(limits)
        guard let lease else { return .put(key: key, value: value, returnPrevious: returnsPrevious) }
        try HTTPAPI.check(leased: key)
        return .leasedPut(key: key, value: value, returnPrevious: returnsPrevious, lease: lease)
    }

    private static let putNames = [
        "key", "key_b64", "value", "value_b64", "prev", "ttl", "ttl_ms", "lease", "keep_lease",
    ]

    /// Parses the JSON field `name` that selects a put's lease. Returns nil for `"keep_lease":false`.
    private mutating func leaseChoice(_ name: String, _ path: String) throws -> LeaseChoice? {
        switch name {
        case "lease": return .existing(try leaseID(path))
        case "keep_lease": return try reader.bool() ? .current : nil
        case "ttl":
            guard let duration = parseDuration(Array(try reader.string().utf8)),
                1_000...86_400_000 ~= duration.milliseconds
            else { throw Problem.invalid(path, "must be a string with a duration from 1s to 24h") }
            return .dedicated(milliseconds: duration.milliseconds)
        default: return .dedicated(milliseconds: try number(path, 1_000...86_400_000))
        }
    }

    private mutating func get(_ path: String) throws -> Transaction.Step {
        var target = Target(path)
        var limit: UInt64?
        try reader.beginObject()
        while let name = try reader.nextField() {
            if try target.parseMember(name, &reader) { continue }
            guard name == "limit" else {
                throw Problem.unknownMember(name, under: path + ".", among: Target.names + ["limit"])
            }
            limit = try reader.uint64()
            guard 1...UInt64(Transaction.maxListCount) ~= limit ?? 0 else {
                throw Problem.invalid(path + ".limit", "must be from 1 to \(Transaction.maxListCount)")
            }
        }
        if target.isRange {
            return .list(try target.range(limits), limit: limit.map { Int($0) } ?? limits.pageCount)
        }
        if limit != nil { throw Problem.invalid(path + ".limit", "requires prefix, or start and end") }
        return .get(key: try target.key(limits))
    }

    private mutating func delete(_ path: String) throws -> Transaction.Step {
        var target = Target(path)
        var (returnsPrevious, all) = (false, false)
        try reader.beginObject()
        while let name = try reader.nextField() {
            if try target.parseMember(name, &reader) { continue }
            switch name {
            case "prev": returnsPrevious = try reader.bool()
            case "all": all = try reader.bool()
            default:
                throw Problem.unknownMember(name, under: path + ".", among: Target.names + ["prev", "all"])
            }
        }
        guard target.isRange || all else {
            return .delete(key: try target.key(limits), returnPrevious: returnsPrevious)
        }
        if returnsPrevious { throw Problem.invalid(path + ".prev", "can only be used with key") }
        if target.hasEmptyStart { throw Problem.invalid(path + ".start", "is empty") }
        let range = all && !target.isRange ? .all : try target.range(limits)
        guard (range == .all) == all else {
            throw Problem.invalid(path, "must have \"all\":true if and only if it deletes every key")
        }
        return .deleteRange(range)
    }

    private mutating func increment(_ path: String) throws -> Transaction.Step {
        var target = Target(path)
        var by: Int64 = 1
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "by": by = try reader.int64()
            case "key", "key_b64": _ = try target.parseMember(name, &reader)
            default: throw Problem.unknownMember(name, under: path + ".", among: ["key", "key_b64", "by"])
            }
        }
        return .increment(key: try target.key(limits), by: by)
    }

    // MARK: - Queues

    private mutating func enqueue(_ path: String) throws -> Transaction.Step {
        var queue: String?
        var body: [UInt8]?
        var message = NewMessage()
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "queue": queue = try queueName(path)
            case "body" where body == nil: body = try reader.bytes()
            case "body_b64" where body == nil: body = try reader.base64()
            case "body", "body_b64": throw Problem.invalid(path, "may have only one of body and body_b64")
            case "priority": message.priority = UInt8(try number(path + ".priority", 0...255))
            case "delay_ms":
                message.delay = try number(path + ".delay_ms", 0...Store.Limits.queueMilliseconds)
            case "ttl_ms":
                message.timeToLive = try number(path + ".ttl_ms", 1...Store.Limits.queueMilliseconds)
            case "dedupe":
                let id = try reader.string()
                guard Store.Limits.isValidDedupeID(id) else {
                    throw Problem.invalid(path + ".dedupe", "must be 1 to \(Store.Limits.dedupeBytes) bytes")
                }
                message.dedupe = id
            default: throw Problem.unknownMember(name, under: path + ".", among: Self.enqueueNames)
            }
        }
        guard let queue else { throw Problem.invalid(path + ".queue", "is missing") }
        guard let body else { throw Problem.invalid(path + ".body", "is missing") }
        guard body.count <= Store.Limits.messageBytes else {
            throw Problem(
                .contentTooLarge,
                """
                a message must be at most \(Store.Limits.messageBytes) bytes; the one in \(path) has \
                \(body.count)
                """
            )
        }
        message.body = body
        return .enqueue(queue: queue, message)
    }

    private static let enqueueNames = [
        "queue", "body", "body_b64", "priority", "delay_ms", "ttl_ms", "dedupe",
    ]

    private mutating func acknowledge(_ path: String) throws -> Transaction.Step {
        var (queue, receipt): (String?, Receipt?) = (nil, nil)
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "queue": queue = try queueName(path)
            case "receipt":
                receipt = Receipt(try reader.string())
                if receipt == nil {
                    throw Problem.invalid(path + ".receipt", "must be the message's Parley-Receipt")
                }
            default: throw Problem.unknownMember(name, under: path + ".", among: ["queue", "receipt"])
            }
        }
        guard let queue else { throw Problem.invalid(path + ".queue", "is missing") }
        guard let receipt else { throw Problem.invalid(path + ".receipt", "is missing") }
        return .acknowledge(queue: queue, receipt)
    }

    private mutating func queueName(_ path: String) throws -> String {
        let name = try reader.string()
        guard Store.Limits.isValidName(name) else {
            throw Problem.invalid(
                path + ".queue", "must be 1 to \(Store.Limits.nameBytes) bytes without control characters")
        }
        return name
    }

    private mutating func number(_ path: String, _ range: ClosedRange<Int64>) throws -> Int64 {
        let number = try reader.int64()
        guard range.contains(number) else {
            throw Problem.invalid(path, "must be from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }
}

/// The key or key range of a guard or an operation.
struct Target {
    static let names = ["key", "key_b64", "prefix", "start", "end"]

    private let path: String
    private var key: [UInt8]?
    private var prefix: [UInt8]?
    private var start: [UInt8]?
    private var end: [UInt8]?

    init(_ path: String) { self.path = path }

    var isRange: Bool { prefix != nil || start != nil || end != nil }
    var hasEmptyStart: Bool { start?.isEmpty == true }
    /// Whether neither a key nor a range was specified.
    var isEmpty: Bool { key == nil && !isRange }

    /// Parses a JSON field that specifies a key or key range. Returns false if `name` is not such a field.
    mutating func parseMember(_ name: String, _ reader: inout JSONReader) throws -> Bool {
        switch name {
        case "key" where key == nil: key = try reader.bytes()
        case "key_b64" where key == nil: key = try reader.base64()
        case "key", "key_b64":
            throw Problem.invalid(path, "may have only one of key and key_b64")
        case "prefix": prefix = try reader.bytes()
        case "start": start = try reader.bytes()
        case "end": end = try reader.bytes()
        default: return false
        }
        return true
    }

    func key(_ limits: HTTPAPI.Limits) throws(Problem) -> [UInt8] {
        guard let key, !isRange else {
            throw Problem.invalid(path + ".key", isRange ? "cannot be combined with a range" : "is missing")
        }
        guard !key.isEmpty, key.count <= limits.keyBytes else {
            throw Problem(
                .badKey, "a key must be 1 to \(limits.keyBytes) bytes; the one in \(path) has \(key.count)")
        }
        return key
    }

    func range(_ limits: HTTPAPI.Limits) throws(Problem) -> KeyRange {
        guard isRange, key == nil, prefix == nil || (start == nil && end == nil) else {
            throw Problem.invalid(path, "needs either prefix or start and end, and cannot also have key")
        }
        for bound in [prefix, start, end] where bound?.count ?? 0 > limits.keyBytes {
            throw Problem(.badKey, "a range bound in \(path) is longer than \(limits.keyBytes) bytes")
        }
        if let prefix { return .prefix(prefix) }
        let range = KeyRange(start: start ?? [], end: end)
        if range.isEmpty { throw Problem.invalid(path + ".start", "must sort before end") }
        return range
    }
}
