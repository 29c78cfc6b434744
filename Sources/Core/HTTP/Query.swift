import Primitives

/// An error in a query string.
public enum QueryError: Error, Equatable, Sendable {
    /// A `%` without two hexadecimal digits after it, in the parameter with this position (from 0).
    case malformedEncoding(parameter: Int)
    /// A parameter without a name, as in `?=1` or `?a&&b`, at this position (from 0).
    case emptyName(parameter: Int)
    /// A name that is not UTF-8, at this position (from 0).
    case nameNotText(parameter: Int)
}

/// A request's query parameters, in order (`application/x-www-form-urlencoded`: `+` is a space). Names are
/// text and values are bytes. Repeated names are preserved, so that the caller can reject them.
public struct Query: Sendable, Equatable {
    /// One parameter.
    public struct Parameter: Sendable, Equatable {
        /// The decoded name, never empty.
        public let name: String
        /// The decoded value; empty for `?name` as for `?name=`.
        public let value: [UInt8]
        /// Whether the parameter's name was followed by `=`.
        public let hasValue: Bool

        /// The value as text, or nil if it is not UTF-8.
        public var text: String? { String(checked: value[...]) }

        /// The value as an unsigned 64-bit integer, or nil unless it has only decimal digits and fits.
        public var unsigned: UInt64? { decimal(value) }
    }

    /// All parameters in their order.
    public let parameters: [Parameter]

    /// Parses the part of a request target after the `?`.
    public init(parsing raw: [UInt8]) throws(QueryError) {
        var parameters: [Parameter] = []
        var start = 0
        while start < raw.count {
            let (rawName, rawValue) = Self.split(raw, at: start)
            let position = parameters.count
            guard let name = PercentEncoding.decode(raw[rawName], plusIsSpace: true),
                let value = PercentEncoding.decode(raw[rawValue], plusIsSpace: true)
            else { throw .malformedEncoding(parameter: position) }
            guard !rawName.isEmpty else { throw .emptyName(parameter: position) }
            guard let text = String(checked: name[...]) else {
                throw .nameNotText(parameter: position)
            }
            parameters.append(
                Parameter(name: text, value: value, hasValue: rawValue.lowerBound > rawName.upperBound))
            start = rawValue.upperBound + 1
            if start == raw.count { throw .emptyName(parameter: position + 1) }
        }
        self.parameters = parameters
    }

    /// Locates the encoded name and value of the parameter that begins at `start`.
    package static func split(_ raw: [UInt8], at start: Int) -> (name: Range<Int>, value: Range<Int>) {
        let end: Int = firstOffset(raw.span, start..<raw.count) { $0.equal(to: UInt8(ascii: "&")) }
        let sign: Int = firstOffset(raw.span, start..<end) { $0.equal(to: UInt8(ascii: "=")) }
        return (start..<sign, min(sign + 1, end)..<end)
    }

    /// Creates a query without parameters.
    public init() { parameters = [] }

    /// The first parameter with this name.
    public subscript(name: String) -> Parameter? { parameters.first { $0.name == name } }

    /// The name of a parameter that occurs more than once, if there is one.
    public var repeatedName: String? {
        if parameters.count < 2 { return nil }
        var seen: Set<String> = []
        return parameters.first { !seen.insert($0.name).inserted }?.name
    }
}

/// Parses decimal digits. Returns nil for signs, spaces, empty input or 64-bit overflow.
func decimal(_ digits: some Sequence<UInt8>) -> UInt64? {
    var number: UInt64 = 0
    var isEmpty = true
    for digit in digits {
        guard digit &- 48 < 10 else { return nil }
        isEmpty = false
        let (product, overflow) = number.multipliedReportingOverflow(by: 10)
        let (sum, carry) = product.addingReportingOverflow(UInt64(digit &- 48))
        if overflow || carry { return nil }
        number = sum
    }
    return isEmpty ? nil : number
}
