// The import route, which parses NDJSON into commands. Lines are independent: a bad line is reported and does
// not stop the others.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let imports: [RouteEntry] = [
        RouteEntry("importKeys", .post, "/kv", .write(.kv, .some), [.mode] + Parameter.fenced) {
            api, request throws(Problem) in
            try api.planImport(request)
        }
        .audited(as: .importedKeys)
        .readingBody()
        .parameter(.mode, .init(.choice(["upsert", "create"]), default: "upsert"))
        .errors(.invalid)
    ]
    .scope(.namespace)
    .plannedOnAnyThread()
}

extension HTTPAPI {
    func planImport(_ request: RequestContext) throws(Problem) -> Plan {
        enum Mode: String { case upsert, create }
        let mode = try request.parameters.choice(.mode, of: Mode.self, expected: "upsert or create")
        var reader = ImportReader(
            request.http.body, limits: settings.limits, createOnly: mode == .create,
            fences: try fences(request))
        reader.readChunk()
        if reader.isAtEnd, reader.batches.isEmpty { throw reader.nothingToImport }
        return .importLines(
            ImportPlan(
                timeout: try timeout(request.parameters), routing: try routing(request.parameters),
                traits: request.traits, target: request.target,
                idempotencyKey: try fingerprintedIdempotencyKey(request), reader: reader,
                reservation: request.http.reservation))
    }
}

/// Groups the lines of an import into commands of bounded size. A key appears at most once per command, so
/// that every line has its own outcome.
struct ImportReader: Sendable {
    /// An invalid line and its error.
    struct BadLine: Sendable {
        let line: Int
        let code: ProblemCode
        let detail: String
    }

    /// One call of `readChunk` parses at most `linesPerStep` lines, and stops once it has read `bytesPerStep`
    /// bytes.
    private static let linesPerStep = 512, bytesPerStep = 256 << 10

    /// The finished commands and the invalid lines that the caller has not yet removed, in the order of the
    /// request body.
    private(set) var batches: [ImportPlan.Batch] = []
    private(set) var badLines: ArraySlice<BadLine> = []
    /// The number of invalid lines beyond ``ImportReport/maxListedFailures``. These lines are counted but not
    /// kept.
    private(set) var droppedBadLines = 0
    private var retainedBadLines = 0
    private let body: [UInt8]
    private var offset = 0
    private var lineNumber = 0
    private let limits: HTTPAPI.Limits
    let createOnly: Bool
    private let fences: [Fence]
    private var puts: [BatchPut] = []
    private var lines: [Int] = []
    private var keys: Set<[UInt8]> = []
    private var bytes = 0

    init(_ body: [UInt8], limits: HTTPAPI.Limits, createOnly: Bool, fences: [Fence]) {
        self.body = body
        self.limits = limits
        self.createOnly = createOnly
        self.fences = fences
    }

    var isAtEnd: Bool { offset >= body.count }

    /// The error for a body without a valid line.
    var nothingToImport: Problem { Self.nothingToImport(badLines) }

    static func isBlank(_ line: ArraySlice<UInt8>) -> Bool {
        line.allSatisfy { $0 == 32 || $0 == 9 || $0 == 13 }
    }

    static func nothingToImport(_ badLines: ArraySlice<BadLine>) -> Problem {
        guard let first = badLines.first else {
            return Problem(
                .badRequest, "the body has no lines; each line must be an object with key and value")
        }
        let errors = badLines.prefix(10).map {
            Problem.FieldError(field: "line \($0.line)", message: $0.detail)
        }
        return Problem(.invalid, "no line can be imported; line \(first.line): \(first.detail)")
            .with("errors", .errors(errors))
    }

    /// Parses the next few lines.
    mutating func readChunk() {
        let (lastLine, lastOffset) = (lineNumber + Self.linesPerStep, offset + Self.bytesPerStep)
        while !isAtEnd, lineNumber < lastLine, offset < lastOffset {
            let end = body[offset...].firstIndex(of: UInt8(ascii: "\n")) ?? body.count
            lineNumber += 1
            let line = body[offset..<end]
            offset = end + 1
            if Self.isBlank(line) { continue }
            switch put(line) {
            case .success((_, let operation?)):
                finishBatch()
                add(operation, lines: [lineNumber])
            case .success((let put, nil)): add(put, line: lineNumber)
            case .failure where retainedBadLines == ImportReport.maxListedFailures: droppedBadLines += 1
            case .failure(let problem):
                retainedBadLines += 1
                badLines.append(BadLine(line: lineNumber, code: problem.code, detail: problem.detail))
            }
        }
        if isAtEnd { finishBatch() }
    }

    mutating func takeBatch() -> ImportPlan.Batch { batches.removeFirst() }

    mutating func takeBadLines(before line: Int, max: Int = .max) -> [BadLine] {
        let taken = Array(badLines.prefix(max).prefix { $0.line < line })
        badLines.removeFirst(taken.count)
        return taken
    }

    /// Removes and returns a bounded number of the invalid lines that precede the command currently being
    /// built.
    mutating func takeReportableBadLines() -> [BadLine] {
        takeBadLines(before: lines.first ?? .max, max: Self.linesPerStep)
    }

    /// Returns the command of a put that can't be part of a batch; nil if it can.
    private func ownOperation(for put: BatchPut, _ fields: LineFields) throws(Problem) -> Store.Operation? {
        guard !createOnly || fields.revision == nil else {
            throw Problem(.badJSON, "if_rev and mode=create exclude each other")
        }
        guard fields.flags == 0 || put.type == nil else {
            throw Problem(.badJSON, "consul_flags and content_type exclude each other")
        }
        let expected: Revision? = createOnly ? Revision.zero : fields.revision
        let condition: Precondition? = expected.map { $0 == .zero ? .absent : .revision($0) }
        let plain: Store.Operation
        if let lease = fields.lease {
            try HTTPAPI.check(leased: put.key)
            plain = .leasedPut(
                key: put.key, value: put.value, guard: condition, returnPrevious: false, lease: lease)
        } else if fields.flags != 0 {
            var step: KeyOperation = KeyOperation(expected == nil ? .set : .cas, put.key)
            step.value = put.value
            step.flags = fields.flags
            step.index = expected ?? .zero
            plain = .act(ApplyKeyOperations([step]))
        } else if fields.revision != nil {
            plain = .put(key: put.key, value: put.value, guard: condition, returnPrevious: false)
        } else {
            return nil
        }
        guard let type = put.type else { return plain }
        return .typed(type, plain)
    }

    private mutating func add(_ operation: Store.Operation, lines: [Int]) {
        batches.append(
            .init(operation: fences.isEmpty ? operation : .fenced(fences, operation), lines: lines))
    }

    private mutating func add(_ put: BatchPut, line: Int) {
        let size = put.key.count + put.value.count
        if puts.count == limits.batchCount || !puts.isEmpty && bytes + size > limits.batchBytes
            || keys.contains(put.key)
        {
            finishBatch()
        }
        puts.append(put)
        lines.append(line)
        keys.insert(put.key)
        bytes += size
    }

    private mutating func finishBatch() {
        if puts.isEmpty { return }
        add(.batch(puts, createOnly: createOnly), lines: lines)
        puts = []
        lines = []
        keys = []
        bytes = 0
    }

    private var valueTooLarge: Problem {
        Problem(
            .contentTooLarge,
            "a value must be at most \(limits.importedValueBytes) bytes; --etcd-max-request-bytes raises that"
        )
    }

    /// Parses and validates one line. Also returns its command, if it needs one of its own.
    func put(_ line: ArraySlice<UInt8>) -> Result<(BatchPut, Store.Operation?), Problem> {
        // Reject without parsing a line that is too long to be valid, even if every byte of the largest key
        // and value were a six-byte JSON escape.
        guard line.count <= 6 * (limits.keyBytes + limits.importedValueBytes) + 4096 else {
            return .failure(valueTooLarge)
        }
        do {
            var fields = LineFields()
            try fields.read(line)
            guard let key = fields.key else { return .failure(Problem(.badJSON, "the line has no key")) }
            guard let value = fields.value else {
                return .failure(Problem(.badJSON, "the line has no value"))
            }
            guard !key.isEmpty, key.count <= limits.keyBytes else {
                return .failure(Problem(.badKey, "a key must be 1 to \(limits.keyBytes) bytes"))
            }
            guard value.count <= limits.importedValueBytes else { return .failure(valueTooLarge) }
            let put: BatchPut = BatchPut(key: key, value: value, type: fields.type)
            return .success((put, try ownOperation(for: put, fields)))
        } catch {
            return .failure(error)
        }
    }
}

/// The JSON fields of one import line.
private struct LineFields {
    private(set) var key: [UInt8]?
    private(set) var value: [UInt8]?
    private(set) var type: String?
    private(set) var flags: UInt64 = 0
    /// The revision that the key must have.
    private(set) var revision: Revision?
    private var leaseID: String?
    private var timeToLive: Int64?
    private var expires: Bool = true

    /// The key's lease: a new lease for this key alone if the line has a TTL, otherwise the lease that the
    /// line names.
    var lease: LeaseChoice? {
        guard expires else { return nil }
        return timeToLive.map { .dedicated(milliseconds: $0) } ?? leaseID.map { .existing($0) }
    }

    /// Fields that an export writes but an import ignores, because imported keys get new revisions.
    private static let ignoredFields: Set<String> = ["revision", "create_revision", "version", "size"]

    mutating func read(_ line: ArraySlice<UInt8>) throws(Problem) {
        do {
            var reader = try JSONReader(line)
            try reader.beginObject()
            while let name = try reader.nextField() {
                switch name {
                case "key": try Self.set(&key, reader.bytes(), name)
                case "key_b64": try Self.set(&key, reader.base64(), name)
                case "value":
                    // A number is stored as it is written, so no digit is lost.
                    let isLiteral: Bool = [.number, .bool].contains(try reader.peek())
                    try Self.set(&value, isLiteral ? reader.raw() : reader.bytes(), name)
                case "value_b64": try Self.set(&value, reader.base64(), name)
                case "content_type": type = try Self.checked(type: reader.string())
                case "consul_flags": flags = try reader.uint64()
                case "if_rev": revision = Revision(try reader.uint64())
                case "lease": leaseID = try Self.checked(lease: reader.string())
                case "ttl_ms": timeToLive = try Self.checked(timeToLive: reader.int64())
                // Clamp to a valid TTL, so that a key that had almost expired is still imported.
                case "remaining_ms":
                    timeToLive = min(max(try reader.int64(), 1_000), Store.Limits.queueMilliseconds)
                case "expires": expires = try reader.bool()
                case let name where Self.ignoredFields.contains(name): try reader.skip()
                default: throw Self.unknown(name)
                }
            }
            try reader.finish()
        } catch { throw Problem(reading: error, in: line) }
    }

    private static func set(_ field: inout [UInt8]?, _ bytes: [UInt8], _ name: String) throws(Problem) {
        guard field == nil else {
            throw Problem(.badJSON, "\(name) is given in both its plain and its _b64 form")
        }
        field = bytes
    }

    private static func checked(type: String) throws(Problem) -> String? {
        guard type.utf8.count <= Store.Limits.contentTypeBytes, type.utf8.allSatisfy({ 32...126 ~= $0 })
        else {
            throw Problem(
                .badJSON, "content_type must be at most \(Store.Limits.contentTypeBytes) bytes of ASCII")
        }
        return type.isEmpty ? nil : type
    }

    private static func checked(timeToLive: Int64) throws(Problem) -> Int64 {
        guard 1_000...86_400_000 ~= timeToLive else {
            throw Problem(.badJSON, "ttl_ms must be from 1000 to 86400000")
        }
        return timeToLive
    }

    private static func checked(lease: String) throws(Problem) -> String {
        guard Store.Limits.isValidLeaseID(lease) else {
            throw Problem(.badJSON, "lease must be an id of 1 to \(Store.Limits.leaseIDBytes) bytes")
        }
        return lease
    }

    private static func unknown(_ name: String) -> Problem {
        let shown = readable(name.utf8)
        return Problem(
            .unknownParameter,
            "unknown JSON member \(shown); an import line has key and value, or key_b64 and value_b64")
    }
}
