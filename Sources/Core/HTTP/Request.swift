package import Primitives

/// A complete request: head and body.
///
/// The field lines are stored as received, in one buffer with a table of offsets, and are converted to
/// strings only on demand.
public struct Request: Sendable {
    /// The request method.
    public var method: Method
    /// The path, still percent-encoded, beginning with `/` (or `*` of `OPTIONS *`). Its percent-encoding is
    /// well-formed and has no `%00`. The scheme and authority of an absolute target are not part of it.
    public var path: [UInt8]
    /// The part of the target after the first `?`, still percent-encoded; empty if there is none.
    public var query: [UInt8]
    /// The body, without its transfer coding.
    public var body: [UInt8] { didSet { if body.isEmpty { reservation = nil } } }
    /// The minor HTTP version: 0 for HTTP/1.0, 1 for HTTP/1.1. Later minor versions count as 1 (RFC 9110,
    /// section 2.5).
    public let minorVersion: UInt8
    /// Whether the connection may be reused after the response.
    public let keepsAlive: Bool
    /// Whether the node that relayed the request has already checked its authority against the allowed hosts.
    public var isHostVerified = false
    /// How long the complete request lay unread in its socket; zero if that was brief.
    package var socketWait: Instant.TimeAmount = .zero
    /// Keeps the memory of a large body reserved for as long as a copy of the request has that body.
    package var reservation: (any AnyObject & Sendable)?
    /// The raw request line and header lines, which the stored offsets point into.
    let head: [UInt8]
    let lines: [FieldLine]
    private let authorityStart: Int
    private let authorityEnd: Int

    /// The location of one field line's name and value.
    struct FieldLine: Sendable {
        var start: UInt32
        var nameCount: UInt16
        var valueOffset: UInt16
        var valueCount: UInt16
    }

    init(
        method: Method, path: [UInt8], query: [UInt8], minorVersion: UInt8, keepsAlive: Bool, head: [UInt8],
        lines: [FieldLine], authority: Range<Int>
    ) {
        self.method = method
        self.path = path
        self.query = query
        self.body = []
        self.minorVersion = minorVersion
        self.keepsAlive = keepsAlive
        self.head = head
        self.lines = lines
        self.authorityStart = authority.lowerBound
        self.authorityEnd = authority.upperBound
    }

    /// Creates a request without a connection, for tests and internal requests. `target` is a path with an
    /// optional query. The authority is taken from the `host` field.
    public init(
        method: Method, target: String, fields: [(name: String, value: String)] = [], body: [UInt8] = []
    ) {
        let bytes = Array(target.utf8)
        let mark = bytes.firstIndex(of: UInt8(ascii: "?")) ?? bytes.endIndex
        self.init(
            method: method, path: Array(bytes[..<mark]), query: Array(bytes[mark...].dropFirst()),
            fields: fields.map { (ArraySlice($0.name.utf8), ArraySlice($0.value.utf8)) }, body: body)
    }

    /// Creates a request without a connection. No field's name or value may be longer than 65,535 bytes.
    public init(
        method: Method, path: [UInt8], query: [UInt8],
        fields: [(name: ArraySlice<UInt8>, value: ArraySlice<UInt8>)], body: [UInt8]
    ) {
        var head: [UInt8] = []
        var lines: [FieldLine] = []
        head.reserveCapacity(fields.reduce(0) { $0 + $1.name.count + $1.value.count })
        lines.reserveCapacity(fields.count)
        var authority = 0..<0
        for (name, value) in fields {
            lines.append(
                FieldLine(
                    start: UInt32(head.count), nameCount: UInt16(name.count), valueOffset: UInt16(name.count),
                    valueCount: UInt16(value.count)))
            head += name
            head += value
            if name.elementsEqual("host".utf8, by: { lowerCase($0) == $1 }) {
                authority = (head.count - value.count)..<head.count
            }
        }
        self.init(
            method: method, path: path, query: query, minorVersion: 1, keepsAlive: true, head: head,
            lines: lines, authority: authority)
        self.body = body
    }

    /// The requested host and port, from an absolute target or else from `Host`; empty if there is neither.
    public var authority: ArraySlice<UInt8> { head[authorityStart..<authorityEnd] }

    /// Whether the raw path begins with `prefix`.
    public func hasPathPrefix(_ prefix: StaticString) -> Bool {
        // Safe: the index is within the static string.
        path.count >= prefix.utf8CodeUnitCount
            && (0..<prefix.utf8CodeUnitCount).allSatisfy { unsafe path[$0] == prefix.utf8Start[$0] }
    }

    /// Whether the request has a body, a `Content-Length` or a `Transfer-Encoding`. If not, the body is
    /// absent rather than empty, and routes that require a body respond with 411.
    public var declaresBody: Bool {
        !body.isEmpty || field("content-length") != nil || field("transfer-encoding") != nil
    }

    /// The value of the first field with this name, without the white space around it. `lowercaseName` must
    /// be in lower case.
    public func field(_ lowercaseName: StaticString) -> ArraySlice<UInt8>? {
        for line in lines where named(lowercaseName, line) { return value(line) }
        return nil
    }

    /// The values of all fields with this name, in order.
    public func fields(named lowercaseName: StaticString) -> [ArraySlice<UInt8>] {
        var values: [ArraySlice<UInt8>] = []
        for line in lines where named(lowercaseName, line) { values.append(value(line)) }
        return values
    }

    /// All header fields, in order.
    public var fields: [(name: ArraySlice<UInt8>, value: ArraySlice<UInt8>)] {
        lines.map { (head[Int($0.start)..<Int($0.start) + Int($0.nameCount)], value($0)) }
    }

    /// Returns the number of fields with this name.
    public func countFields(named lowercaseName: StaticString) -> Int {
        lines.count { named(lowercaseName, $0) }
    }

    /// The value of the first field with this name as text, or nil if there is none or it is not UTF-8.
    public func fieldText(_ lowercaseName: StaticString) -> String? {
        field(lowercaseName).flatMap { String(checked: $0) }
    }

    /// Returns a copy in which each named field has this value, or is absent if the value is nil. The names
    /// must be in lower case.
    public func replacingFields(_ changes: [(name: String, value: String?)]) -> Request {
        let kept = fields.filter { field in
            !changes.contains { field.name.elementsEqual($0.name.utf8) { lowerCase($0) == $1 } }
        }
        let added = changes.compactMap { name, value in
            value.map { (ArraySlice(name.utf8), ArraySlice($0.utf8)) }
        }
        var copy: Request = Request(
            method: method, path: path, query: query, fields: kept + added, body: body)
        copy.reservation = reservation
        return copy
    }

    @inline(__always) private func named(_ name: StaticString, _ line: FieldLine) -> Bool {
        guard Int(line.nameCount) == name.utf8CodeUnitCount else { return false }
        // Backwards, because many names share a prefix.
        return (0..<name.utf8CodeUnitCount).reversed().allSatisfy {
            unsafe lowerCase(head[Int(line.start) + $0]) == name.utf8Start[$0]
        }
    }

    private func value(_ line: FieldLine) -> ArraySlice<UInt8> {
        let start = Int(line.start) + Int(line.valueOffset)
        return head[start..<start + Int(line.valueCount)]
    }
}
