public import Primitives

/// An HTTP response. The connection sets the framing fields (`Content-Length`, `Transfer-Encoding`,
/// `Connection`), `Date` and `Server`, so they can't be set here.
public struct Response: Sendable {
    /// The status code, 200...599.
    public var status: Int
    /// The body. A response to HEAD includes only its length; 204 and 304 have none.
    public var body: [UInt8]
    /// Whether the connection is closed after this response.
    public var closes = false
    /// A tag by which the caller classifies the response; 0 means none. It is not sent.
    public var tag: UInt8 = 0
    /// The field lines, each with its line end.
    @usableFromInline var lines: [UInt8] = []
    /// A one-hash Bloom filter of the header names set so far. It lets `setField` skip the search for an
    /// existing header when the name is new.
    @usableFromInline var nameFilter: UInt64 = 0

    /// Creates a response.
    public init(status: Int, body: [UInt8] = []) {
        self.status = status
        self.body = body
    }

    /// Creates a response with a content type.
    public init(status: Int, contentType: StaticString, body: [UInt8]) {
        self.init(status: status, body: body)
        addField("Content-Type", contentType)
    }

    /// Creates a response from the status and the field lines that another server sent. The framing fields
    /// and malformed lines are dropped.
    public init(status: Int, fieldLines: [UInt8]) {
        self.init(status: status)
        lines.reserveCapacity(fieldLines.count + 128)
        nameFilter = .max
        for var line in fieldLines.split(separator: UInt8(ascii: "\n")) {
            if line.last == UInt8(ascii: "\r") { line.removeLast() }
            guard let colon = line.firstIndex(of: UInt8(ascii: ":")), line[colon...].starts(with: ": ".utf8),
                line.allSatisfy(isValueByte),
                !Self.framingFields.contains(where: {
                    line[..<colon].elementsEqual($0.utf8) { lowerCase($0) == $1 }
                })
            else { continue }
            lines += line
            appendLineEnd(to: &lines)
        }
    }

    /// Sets a field, replacing any with the same name. Control characters in the value are percent-encoded to
    /// prevent header injection (as in CVE-2022-3215).
    public mutating func setField(_ name: StaticString, _ value: String) {
        removeField(name)
        addField(name, value)
    }

    /// Sets a field, replacing any with the same name.
    public mutating func setField(_ name: StaticString, _ value: [UInt8]) {
        removeField(name)
        addField(name, value)
    }

    /// Sets a field, replacing any with the same name.
    public mutating func setField(_ name: StaticString, _ value: Int) {
        removeField(name)
        addField(name, String(value))
    }

    /// Sets a field, replacing any with the same name.
    public mutating func setField(_ name: StaticString, _ value: UInt64) {
        removeField(name)
        addField(name, value)
    }

    /// Adds a field with a number, in double quotes for an entity tag.
    public mutating func addField(_ name: StaticString, _ value: UInt64, isQuoted: Bool = false) {
        addFields { $0.add(name, value, isQuoted: isQuoted) }
    }

    /// Adds a few fields, which is cheaper than adding them one by one. Traps if they exceed 512 bytes.
    @inlinable @inline(__always) public mutating func addFields(_ write: (inout FieldWriter) -> Void) {
        if lines.isEmpty { lines.reserveCapacity(320) }
        var added: UInt64 = 0
        lines.append(atMost: FieldWriter.capacity) { builder in
            var fields = FieldWriter(builder)
            write(&fields)
            added = fields.nameFilter
            builder = fields.finish()
        }
        nameFilter |= added
    }

    /// Adds a field, whether or not there is one with that name (`Link`, `WWW-Authenticate`).
    public mutating func addField(_ name: StaticString, _ value: String) {
        addLine(name, escaping: value.utf8.span)
    }

    /// Adds a field, whether or not there is one with that name.
    public mutating func addField(_ name: StaticString, _ value: [UInt8]) {
        addLine(name, escaping: value.span)
    }

    /// Adds a field with a fixed value, whether or not there is one with that name.
    public mutating func addField(_ name: StaticString, _ value: StaticString) {
        addLine(name, atMost: value.utf8CodeUnitCount) { $0.text(value) }
    }

    /// Returns the value of the first field with this name, ignoring case. Used by tests and by code that
    /// amends responses.
    public func fieldText(_ name: String) -> String? {
        for line in lines.split(separator: UInt8(ascii: "\n")) {
            guard let colon = line.firstIndex(of: UInt8(ascii: ":")),
                line[..<colon].elementsEqual(name.utf8, by: { lowerCase($0) == lowerCase($1) })
            else { continue }
            return String(decoding: line[(colon + 2)...].dropLast(), as: UTF8.self)
        }
        return nil
    }

    /// All header fields in order, with lowercase names as HTTP/2 requires.
    public var lowercaseFields: [(name: [UInt8], value: [UInt8])] {
        lines.split(separator: UInt8(ascii: "\n")).map { line in
            let name: ArraySlice<UInt8> = line.prefix { $0 != UInt8(ascii: ":") }
            return (name.map { lowerCase($0) }, Array(line.dropFirst(name.count + 2).dropLast()))
        }
    }

    /// Inserts `prefix` before the absolute paths in `Location`, `Content-Location` and `Link`.
    public mutating func prefixLinks(with prefix: String) {
        func rewrite(_ name: StaticString, opening: String = "") {
            guard nameFilter & Response.filterBit(for: name) != 0, let value = fieldText(name.description),
                value.hasPrefix(opening + "/")
            else { return }
            setField(name, opening + prefix + value.dropFirst(opening.count))
        }
        rewrite("Location")
        rewrite("Content-Location")
        rewrite("Link", opening: "<")
    }

    private mutating func addLine(_ name: StaticString, escaping value: Span<UInt8>) {
        addLine(name, atMost: 3 * value.count) { line in
            if areValueBytes(value) { return line.bytes(value) }
            for index in 0..<value.count {
                let byte = value[index]
                if isValueByte(byte) {
                    line.byte(byte)
                } else {
                    line.text("%")
                    line.byte(upperHexDigit(byte >> 4))
                    line.byte(upperHexDigit(byte & 15))
                }
            }
        }
    }

    @inline(__always) private mutating func addLine(
        _ name: StaticString, atMost valueCount: Int, _ value: (inout ByteBuilder) -> Void
    ) {
        assert(
            !Self.isFraming(name),
            "framing headers are set by the connection and must not be set on a response")
        if lines.isEmpty { lines.reserveCapacity(320) }
        nameFilter |= Response.filterBit(for: name)
        lines.append(atMost: name.utf8CodeUnitCount + valueCount + 4) {
            $0.text(name)
            $0.text(": ")
            value(&$0)
            $0.text("\r\n")
        }
    }

    @inlinable @inline(__always) static func filterBit(for name: StaticString) -> UInt64 {
        guard name.utf8CodeUnitCount > 0 else { return 0 }
        let last = unsafe lowerCase(name.utf8Start[name.utf8CodeUnitCount - 1])
        return 1 << UInt64((name.utf8CodeUnitCount &* 7 &+ Int(last)) & 63)
    }

    /// Removes all fields with this name.
    public mutating func removeField(_ name: StaticString) {
        guard nameFilter & Response.filterBit(for: name) != 0 else { return }
        let wanted = name.description.utf8
        var start = 0
        while start < lines.count {
            let end = (lines[start...].firstIndex(of: UInt8(ascii: "\n")) ?? lines.count - 1) + 1
            let label = lines[start..<end].prefix { $0 != UInt8(ascii: ":") }
            if label.elementsEqual(wanted, by: { lowerCase($0) == lowerCase($1) }) {
                lines.removeSubrange(start..<end)
            } else {
                start = end
            }
        }
    }

    private static let framingFields = [
        "content-length", "transfer-encoding", "connection", "date", "server",
    ]

    @usableFromInline static func isFraming(_ name: StaticString) -> Bool {
        // Builds with assertions check every field, so most names must be ruled out without an allocation.
        Self.framingFields.contains {
            $0.utf8.count == name.utf8CodeUnitCount && $0 == name.description.lowercased()
        }
    }
}
