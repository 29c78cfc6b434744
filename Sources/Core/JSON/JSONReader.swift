import Primitives

/// A pull parser for JSON (RFC 8259) that builds no tree.
///
///     var reader = try JSONReader(body)
///     try reader.beginObject()
///     while let name = try reader.nextName() {
///         switch name {
///         case "to": to = try reader.string()
///         case "max": max = try reader.uint64()
///         default: throw .unknownMember(name)
///         }
///     }
///     try reader.finish()
///
/// It is strict: the module's documentation lists the input that it rejects. Read or skip each value before
/// requesting the next name or element. No input causes a trap, but calls in the wrong order may.
public struct JSONReader: Sendable {
    /// The kind of a JSON value.
    public enum Kind: Sendable {
        /// The kinds of RFC 8259, section 3.
        case object, array, string, number, bool, null
    }

    /// The maximum nesting depth of objects and arrays.
    public static let depthLimit = 64

    let text: [UInt8]
    var position = 0
    var names = MemberNames()
    var depth = 0
    /// A bit set with one bit per open object or array, the outermost in the lowest bit. A bit is set for an
    /// object.
    private var objects: UInt64 = 0
    /// A bit set with one bit per open object or array. A bit is set once a member or element has been read.
    private var nonEmpty: UInt64 = 0

    /// Creates a reader for `text`. A byte order mark, which Windows editors write, is skipped (RFC 8259,
    /// section 8.1). Throws if the text is UTF-16.
    public init(_ text: [UInt8]) throws(JSONError) {
        self.text = text
        if text.starts(with: [0xef, 0xbb, 0xbf]) { position = 3 }
        // Detect UTF-16 by its byte order mark or by a zero byte: JSON begins with an ASCII character, and in
        // UTF-16 one of its two bytes is zero.
        if text.starts(with: [0xff, 0xfe]) || text.starts(with: [0xfe, 0xff])
            || text.count > 1 && (text[0] == 0) != (text[1] == 0)
        {
            throw JSONError(.utf16, at: 0)
        }
    }

    /// Creates a reader for `text`. Offsets in errors are relative to the start of the slice.
    public init(_ text: ArraySlice<UInt8>) throws(JSONError) { try self.init(Array(text)) }

    /// The byte offset after the last name or value read. Callers can report it in their own errors.
    public var offset: Int { position }

    /// Returns the kind of the next value, consuming only white space.
    public mutating func peek() throws(JSONError) -> Kind {
        switch try nextByte() {
        case UInt8(ascii: "{"): return .object
        case UInt8(ascii: "["): return .array
        case UInt8(ascii: "\""): return .string
        case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"): return .number
        case UInt8(ascii: "t"), UInt8(ascii: "f"): return .bool
        case UInt8(ascii: "n"): return .null
        default: throw JSONError(.expectedValue, at: position)
        }
    }

    // MARK: Objects and arrays

    /// Enters an object.
    public mutating func beginObject() throws(JSONError) {
        guard try peek() == .object else { throw JSONError(.expectedObject, at: position) }
        try open(isObject: true)
        names.open()
    }

    /// Returns the next member's name, or consumes the closing brace and returns nil.
    public mutating func nextName() throws(JSONError) -> String? {
        invariant(
            depth > 0 && objects >> UInt64(depth - 1) & 1 == 1, "nextName() was called outside a JSON object")
        var byte = try nextByte()
        if byte == UInt8(ascii: "}") {
            names.close()
            close()
            return nil
        }
        if isNonEmpty {
            guard byte == UInt8(ascii: ",") else { throw JSONError(.expectedCommaOrBrace, at: position) }
            position += 1
            byte = try nextByte()
        }
        guard byte == UInt8(ascii: "\"") else { throw JSONError(.expectedName, at: position) }
        let start = position
        let name = try text(of: scanString())
        guard names.insert(name) else { throw JSONError(.duplicateName, at: start) }
        guard try nextByte() == UInt8(ascii: ":") else { throw JSONError(.expectedColon, at: position) }
        position += 1
        markNonEmpty()
        return name
    }

    /// Enters an array.
    public mutating func beginArray() throws(JSONError) {
        guard try peek() == .array else { throw JSONError(.expectedArray, at: position) }
        try open(isObject: false)
    }

    /// Returns true if another element follows, or consumes the closing bracket and returns false.
    public mutating func nextElement() throws(JSONError) -> Bool {
        invariant(
            depth > 0 && objects >> UInt64(depth - 1) & 1 == 0,
            "nextElement() was called outside a JSON array")
        let byte = try nextByte()
        if byte == UInt8(ascii: "]") {
            close()
            return false
        }
        if isNonEmpty {
            guard byte == UInt8(ascii: ",") else { throw JSONError(.expectedCommaOrBracket, at: position) }
            position += 1
            if try nextByte() == UInt8(ascii: "]") { throw JSONError(.expectedValue, at: position) }
        }
        markNonEmpty()
        return true
    }

    /// Throws unless only white space remains.
    public mutating func finish() throws(JSONError) {
        skipWhitespace()
        if position < text.count { throw JSONError(.trailingBytes, at: position) }
    }

    // MARK: Any value

    /// Skips any value. It is fully validated, except for the range of numbers.
    public mutating func skip() throws(JSONError) {
        let startDepth = depth
        repeat {
            if depth > startDepth {
                let isObject = objects >> UInt64(depth - 1) & 1 == 1
                let hasMore = isObject ? try nextName() != nil : try nextElement()
                guard hasMore else { continue }
            }
            switch try peek() {
            case .object: try beginObject()
            case .array: try beginArray()
            case .string: _ = try scanString()
            case .number: _ = try scanNumber()
            case .bool: _ = try bool()
            case .null: _ = try null()
            }
        } while depth > startDepth
    }

    /// Reads a value as a tree.
    public mutating func value() throws(JSONError) -> JSONValue {
        switch try peek() {
        case .object:
            var members: [JSONValue.Member] = []
            try beginObject()
            while let name = try nextName() { members.append(JSONValue.Member(name, try value())) }
            return .object(members)
        case .array:
            var elements: [JSONValue] = []
            try beginArray()
            while try nextElement() { elements.append(try value()) }
            return .array(elements)
        case .string: return .string(try string())
        case .number: return try number()
        case .bool: return .bool(try bool())
        case .null:
            _ = try null()
            return .null
        }
    }

    // MARK: Scanning

    mutating func skipWhitespace() {
        while position < text.count {
            switch text[position] {
            case 0x20, 0x0a, 0x0d, 0x09: position += 1
            default: return
            }
        }
    }

    /// Skips white space and returns the next byte without consuming it.
    private mutating func nextByte() throws(JSONError) -> UInt8 {
        skipWhitespace()
        guard position < text.count else { throw JSONError(.unexpectedEnd, at: position) }
        return text[position]
    }

    private mutating func open(isObject: Bool) throws(JSONError) {
        guard depth < JSONReader.depthLimit else { throw JSONError(.tooDeep, at: position) }
        let bit: UInt64 = 1 << UInt64(depth)
        objects = isObject ? objects | bit : objects & ~bit
        nonEmpty &= ~bit
        depth += 1
        position += 1
    }

    private mutating func close() {
        depth -= 1
        position += 1
    }

    private var isNonEmpty: Bool { nonEmpty >> UInt64(depth - 1) & 1 == 1 }

    private mutating func markNonEmpty() { nonEmpty |= 1 << UInt64(depth - 1) }
}
