import JSON
import Primitives

/// An object in a request body, read as Go does: names match in any case, and `null` means absent.
struct RequestObject {
    /// The only values that these fields can have without Consul Enterprise and Connect.
    private static let defaults: [[UInt8]: String] = [
        key("Namespace"): "default", key("Partition"): "default", key("Kind"): "typical",
    ]

    private let members: [(name: String, key: [UInt8], value: JSONValue)]

    static func parse(_ body: [UInt8]) throws(ConsulError) -> JSONValue {
        do throws(JSONError) {
            return body.isEmpty ? .null : try JSONValue(parsing: body)
        } catch { throw .badRequest("Request decode failed: \(error)") }
    }

    init(body: [UInt8]) throws(ConsulError) {
        let maxBytes = 128 << 10
        guard body.count <= maxBytes else {
            throw ConsulError(413, "Request body too large, max size: \(maxBytes) bytes")
        }
        try self.init(Self.parse(body), named: "the body")
    }

    init(_ value: JSONValue, named name: String) throws(ConsulError) {
        guard let members = value.isNull ? [] : value.members else { throw Self.mistyped(name, "an object") }
        self.members = members.filter { !$0.value.isNull }.map { ($0.name, Self.key($0.name), $0.value) }
    }

    /// Consul also accepts the names of its configuration files, such as `enable_tag_override`.
    private static func key(_ name: String) -> [UInt8] {
        name.lowercased().utf8.filter { $0 != UInt8(ascii: "_") }
    }

    private static func mistyped(_ name: String, _ expected: String) -> ConsulError {
        .badRequest("Request decode failed: \(name) must be \(expected)")
    }

    /// Whether a value is what Go's clients send for a field that was not set.
    private static func isZero(_ value: JSONValue) -> Bool {
        // An empty `SidecarService` asks for a proxy with default settings.
        value.members?.allSatisfy {
            key($0.name) == key("SidecarService") ? $0.value.isNull : isZero($0.value)
        }
            ?? [.null, .bool(false), .integer(0), .string(""), .string("0s"), .array([])].contains(value)
    }

    var isEmpty: Bool { members.allSatisfy { Self.isZero($0.value) } }

    func has(_ name: String) -> Bool { members.contains { $0.key == Self.key(name) } }

    /// Throws if any other field is set.
    func allowOnly(_ names: [String]) throws(ConsulError) {
        let keys = names.map(Self.key)
        for member in members where !keys.contains(member.key) && !Self.isZero(member.value) {
            if Self.defaults[member.key].map(JSONValue.string) == member.value { continue }
            throw .unsupported("the field \(quoted(member.name.utf8))")
        }
    }

    func value<Value>(_ name: String, _ expected: String, _ convert: (JSONValue) -> Value?)
        throws(ConsulError)
        -> Value?
    {
        let key = Self.key(name)
        guard let member = members.last(where: { $0.key == key }) else { return nil }
        guard let value = convert(member.value) else { throw Self.mistyped(name, expected) }
        return value
    }

    /// Returns nil also for an empty string.
    func string(_ name: String) throws(ConsulError) -> String? {
        try value(name, "a string", \.string).flatMap { $0.isEmpty ? nil : $0 }
    }

    func number(_ name: String, upTo maximum: UInt64 = .max) throws(ConsulError) -> UInt64? {
        try value(name, "an integer from 0 to \(maximum)") {
            $0.unsigned.flatMap { $0 <= maximum ? $0 : nil }
        }
    }

    func flag(_ name: String) throws(ConsulError) -> Bool {
        try value(name, "true or false", \.bool) ?? false
    }

    /// Reads a duration such as `15s`, or a number of nanoseconds.
    func duration(_ name: String) throws(ConsulError) -> Instant.TimeAmount? {
        try value(name, "a duration such as \"10s\"") { value in
            guard let text = value.string else {
                return value.unsigned.map { .init(nanoseconds: Int64(clamping: $0)) }
            }
            return text.isEmpty ? .zero : Instant.TimeAmount(parsing: Array(text.utf8))
        }
    }

    func strings(_ name: String) throws(ConsulError) -> [String] {
        try value(name, "an array of strings") { value in
            value.elements.flatMap { $0.allSatisfy { $0.string != nil } ? $0.compactMap(\.string) : nil }
        } ?? []
    }

    func object(_ name: String) throws(ConsulError) -> RequestObject {
        try RequestObject(value(name, "an object") { $0 } ?? .null, named: name)
    }

    func objects(_ name: String) throws(ConsulError) -> [RequestObject] {
        try (value(name, "an array", \.elements) ?? []).map { element throws(ConsulError) in
            try RequestObject(element, named: "each of \(name)")
        }
    }
}
