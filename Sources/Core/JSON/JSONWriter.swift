public import Primitives

/// Writes JSON (RFC 8259) into a buffer, inserting commas and optional indentation.
///
///     var writer = JSONWriter()
///     writer.beginObject()
///     writer.field("revision", 44)
///     writer.bytesField("value", item.value)
///     writer.endObject()
///
/// The caller must close every object and array, write names only in objects and keep them unique, and format
/// times and durations itself.
public struct JSONWriter: Sendable {
    /// The bytes written so far.
    public private(set) var bytes: [UInt8]
    /// Whether the output is indented.
    public let isPretty: Bool
    private var depth = 0
    /// A bit set with one bit per open object or array, the outermost in the lowest bit. A bit is set once a
    /// member or element has been written.
    private var nonEmpty: UInt64 = 0
    private var isAfterName = false

    /// Creates a writer with `capacity` bytes reserved. `pretty` indents by two spaces.
    public init(pretty: Bool = false, capacity: Int = 256) {
        bytes = []
        bytes.reserveCapacity(capacity)
        isPretty = pretty
    }

    /// Creates a writer that appends to `bytes`.
    public init(continuing bytes: consuming [UInt8], pretty: Bool = false) {
        self.bytes = bytes
        isPretty = pretty
    }

    /// Returns the buffer and leaves the writer empty.
    public mutating func take() -> [UInt8] {
        defer { bytes = [] }
        return bytes
    }

    // MARK: Structure

    /// Opens an object.
    public mutating func beginObject() { open(UInt8(ascii: "{")) }
    /// Closes an object.
    public mutating func endObject() { close(UInt8(ascii: "}")) }
    /// Opens an array.
    public mutating func beginArray() { open(UInt8(ascii: "[")) }
    /// Closes an array.
    public mutating func endArray() { close(UInt8(ascii: "]")) }

    /// Writes a member's name. Its value must follow.
    public mutating func name(_ name: String) {
        separate()
        append(escaping: name.utf8.span)
        bytes.append(UInt8(ascii: ":"))
        if isPretty { bytes.append(UInt8(ascii: " ")) }
        isAfterName = true
    }

    /// Writes a member's name that needs no escaping.
    package mutating func name(plain name: StaticString) {
        separate()
        bytes.append(atMost: name.utf8CodeUnitCount + 3) {
            $0.text("\"")
            $0.text(name)
            $0.text("\":")
        }
        if isPretty { bytes.append(UInt8(ascii: " ")) }
        isAfterName = true
    }

    /// Writes a newline, which ends a document.
    public mutating func lineEnd() { bytes.append(UInt8(ascii: "\n")) }

    // MARK: Values

    /// Writes a string.
    public mutating func string(_ text: String) {
        separate()
        append(escaping: text.utf8.span)
    }

    /// Writes a string from UTF-8 bytes. Traps if they are invalid.
    public mutating func string(utf8 text: ArraySlice<UInt8>) {
        precondition(isUTF8(text.span), "a JSON string must be valid UTF-8")
        separate()
        append(escaping: text.span)
    }

    /// Writes bytes as a string of padded base 64.
    public mutating func base64(_ data: ArraySlice<UInt8>) {
        separate()
        bytes.append(UInt8(ascii: "\""))
        Base64.encode(data, into: &bytes)
        bytes.append(UInt8(ascii: "\""))
    }

    /// Writes an integer.
    public mutating func number(_ number: Int) {
        separate()
        appendDecimal(UInt64(number.magnitude), isNegative: number < 0)
    }

    /// Writes an integer.
    public mutating func number(_ number: Int64) {
        separate()
        appendDecimal(number.magnitude, isNegative: number < 0)
    }

    /// Writes an integer.
    public mutating func number(_ number: UInt64) {
        separate()
        appendDecimal(number, isNegative: false)
    }

    /// Writes an integer of any other type.
    public mutating func number(_ number: some FixedWidthInteger) {
        separate()
        appendDecimal(UInt64(number.magnitude), isNegative: number < 0)
    }

    /// Writes a typed counter, such as a term or log index, as an integer.
    public mutating func number(_ counter: some Counter) { number(counter.rawValue) }

    /// Writes a number in its shortest exact form, or `null` if it is not finite, which JSON can't represent.
    public mutating func number(_ number: Double) {
        separate()
        bytes.append(contentsOf: number.isFinite ? "\(number)".utf8 : "null".utf8)
    }

    /// Writes a Boolean.
    public mutating func bool(_ value: Bool) {
        separate()
        bytes.append(contentsOf: value ? "true".utf8 : "false".utf8)
    }

    /// Writes `null`.
    public mutating func null() {
        separate()
        bytes.append(contentsOf: "null".utf8)
    }

    /// Writes a value that is already JSON text.
    public mutating func raw(_ json: some Collection<UInt8>) {
        separate()
        bytes.append(contentsOf: json)
    }

    /// Writes a value that is already JSON text. Other modules can't specialize the generic overload.
    public mutating func raw(_ json: [UInt8]) {
        separate()
        bytes.append(contentsOf: json)
    }

    /// Writes a value of at most `limit` bytes that `build` assembles as JSON text.
    public mutating func raw(atMost limit: Int, _ build: (inout ByteBuilder) -> Void) {
        separate()
        bytes.append(atMost: limit, build)
    }

    /// Whether the bytes are ASCII that a string can contain without escaping.
    public static func isPlain(_ text: Span<UInt8>) -> Bool {
        isPlainText(text)
    }

    /// Makes room for `count` further bytes.
    public mutating func reserve(_ count: Int) { bytes.reserveCapacity(bytes.count + count) }

    /// Writes a ``JSONValue``.
    public mutating func value(_ value: JSONValue) {
        switch value {
        case .object(let members):
            beginObject()
            for member in members {
                name(member.name)
                self.value(member.value)
            }
            endObject()
        case .array(let elements):
            beginArray()
            for element in elements { self.value(element) }
            endArray()
        case .string(let text): string(text)
        case .integer(let number): self.number(number)
        case .unsigned(let number): self.number(number)
        case .double(let number): self.number(number)
        case .bool(let value): bool(value)
        case .null: null()
        }
    }

    // MARK: Members

    /// Writes a string member.
    public mutating func field(_ name: String, _ text: String) {
        self.name(name)
        string(text)
    }

    /// Writes an integer member.
    public mutating func field(_ name: String, _ number: Int) {
        self.name(name)
        self.number(number)
    }

    /// Writes an integer member.
    public mutating func field(_ name: String, _ number: Int64) {
        self.name(name)
        self.number(number)
    }

    /// Writes an integer member.
    public mutating func field(_ name: String, _ number: UInt64) {
        self.name(name)
        self.number(number)
    }

    /// Writes an integer member of any other type.
    public mutating func field(_ name: String, _ number: some FixedWidthInteger) {
        self.name(name)
        self.number(number)
    }

    /// Writes a member whose value is a typed counter, such as a term or log index.
    public mutating func field(_ name: String, _ counter: some Counter) { field(name, counter.rawValue) }

    /// Writes a floating-point member.
    public mutating func field(_ name: String, _ number: Double) {
        self.name(name)
        self.number(number)
    }

    /// Writes a Boolean member.
    public mutating func field(_ name: String, _ value: Bool) {
        self.name(name)
        bool(value)
    }

    /// Writes bytes as `"name":"…"` if they are valid UTF-8, and otherwise in base 64 as `"name_b64":"…"`.
    /// The different name keeps a client from mistaking base 64 for the real value.
    public mutating func bytesField(_ name: String, _ data: ArraySlice<UInt8>) {
        if isUTF8(data.span) {
            self.name(name)
            isAfterName = false
            append(escaping: data.span)
        } else {
            self.name(name + "_b64")
            base64(data)
        }
    }

    /// Writes bytes as a text or base 64 member.
    public mutating func bytesField(_ name: String, _ data: [UInt8]) { bytesField(name, data[...]) }

    /// The same for borrowed bytes, and a name that needs no escaping.
    package mutating func bytesField(plain name: StaticString, _ data: UnsafeBufferPointer<UInt8>) {
        let text: Span<UInt8> = unsafe data.span
        guard isPlainText(text) else { return unsafe bytesField(name.description, [UInt8](data)) }
        self.name(plain: name)
        separate()
        bytes.append(UInt8(ascii: "\""))
        unsafe bytes.append(contentsOf: data)
        bytes.append(UInt8(ascii: "\""))
    }
}

// MARK: - Bytes

extension JSONWriter {
    private mutating func open(_ bracket: UInt8) {
        precondition(depth < 64, "JSON objects and arrays are nested more than 64 levels deep")
        separate()
        bytes.append(bracket)
        nonEmpty &= ~(1 << UInt64(depth))
        depth += 1
    }

    private mutating func close(_ bracket: UInt8) {
        precondition(depth > 0 && !isAfterName, "no object or array can be closed here")
        depth -= 1
        if isPretty, nonEmpty >> UInt64(depth) & 1 == 1 { indent() }
        bytes.append(bracket)
    }

    /// Writes the comma and indentation before a name or value.
    private mutating func separate() {
        if isAfterName {
            isAfterName = false
            return
        }
        guard depth > 0 else { return }
        let bit: UInt64 = 1 << UInt64(depth - 1)
        if nonEmpty & bit != 0 { bytes.append(UInt8(ascii: ",")) }
        nonEmpty |= bit
        if isPretty { indent() }
    }

    private mutating func indent() {
        bytes.append(UInt8(ascii: "\n"))
        for _ in 0..<2 * depth { bytes.append(UInt8(ascii: " ")) }
    }

    private mutating func append(escaping text: Span<UInt8>) {
        bytes.append(UInt8(ascii: "\""))
        var position = 0
        while position < text.count {
            let count = plainPrefix(text, from: position)
            // Safe: the pointer does not escape the closure.
            unsafe text.extracting(position..<position + count).withUnsafeBufferPointer {
                unsafe bytes.append(contentsOf: $0)
            }
            position += count
            guard position < text.count else { break }
            if text[position] < 0x80 {
                append(escape: text[position])
            } else {
                bytes.append(text[position])
            }
            position += 1
        }
        bytes.append(UInt8(ascii: "\""))
    }

    private mutating func append(escape byte: UInt8) {
        bytes.append(UInt8(ascii: "\\"))
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"): bytes.append(byte)
        case 8: bytes.append(UInt8(ascii: "b"))
        case 9: bytes.append(UInt8(ascii: "t"))
        case 10: bytes.append(UInt8(ascii: "n"))
        case 12: bytes.append(UInt8(ascii: "f"))
        case 13: bytes.append(UInt8(ascii: "r"))
        default:
            bytes.append(contentsOf: "u00".utf8)
            bytes.append(48 + (byte >> 4))
            bytes.append(byte & 15 < 10 ? 48 + (byte & 15) : 87 + (byte & 15))
        }
    }

    private mutating func appendDecimal(_ magnitude: UInt64, isNegative: Bool) {
        bytes.append(atMost: 1 + ByteBuilder.maxDecimalCount) {
            if isNegative { $0.text("-") }
            $0.decimal(magnitude)
        }
    }
}
