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
        let bytes: Span<UInt8> = fieldLines.span
        var next: Int = 0
        while next < bytes.count {
            let start: Int = next
            var end: Int = firstLineFeed(bytes, from: start) ?? bytes.count
            next = end + 1
            if end > start, bytes[end - 1] == UInt8(ascii: "\r") { end -= 1 }
            var colon: Int = start
            while colon < end, bytes[colon] != UInt8(ascii: ":") { colon += 1 }
            guard colon > start, colon + 1 < end, bytes[colon + 1] == UInt8(ascii: " "),
                areValueBytes(bytes.extracting(start..<end)),
                !Self.framingFields.contains(where: {
                    $0.utf8.count == colon - start && Self.isField($0, at: start, in: fieldLines)
                })
            else { continue }
            nameFilter |= Self.filterBit(count: colon - start, last: bytes[colon - 1])
            lines += fieldLines[start..<end]
            appendLineEnd(to: &lines)
        }
    }

    /// The field lines, each with its line end.
    public var fieldLines: [UInt8] { lines }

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
        line(named: name).map {
            String(decoding: lines[$0].dropFirst(name.utf8.count + 2).dropLast(2), as: UTF8.self)
        }
    }

    /// Returns the position of the first line with this name.
    private func line(named name: String) -> Range<Int>? {
        guard let last = name.utf8.last, nameFilter & Self.filterBit(count: name.utf8.count, last: last) != 0
        else { return nil }
        var start: Int = 0
        while start < lines.count, let end = firstLineFeed(lines.span, from: start) {
            if Self.isField(name, at: start, in: lines) { return start..<end + 1 }
            start = end + 1
        }
        return nil
    }

    private static func isField(_ name: String, at start: Int, in lines: [UInt8]) -> Bool {
        let colon: Int = start + name.utf8.count
        return colon < lines.count && lines[colon] == UInt8(ascii: ":")
            && lines[start..<colon].elementsEqual(name.utf8) { lowerCase($0) == lowerCase($1) }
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
        return filterBit(
            count: name.utf8CodeUnitCount, last: unsafe name.utf8Start[name.utf8CodeUnitCount - 1])
    }

    @inlinable @inline(__always) static func filterBit(count: Int, last: UInt8) -> UInt64 {
        1 << UInt64((count &* 7 &+ Int(lowerCase(last))) & 63)
    }

    /// Removes all fields with this name.
    public mutating func removeField(_ name: StaticString) {
        guard nameFilter & Response.filterBit(for: name) != 0 else { return }
        while let range = line(named: name.description) { lines.removeSubrange(range) }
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
