import JSON

/// Parses the `filter` parameter in one pass, and checks its selectors against an example of the data.
struct FilterParser {
    static let maxDepth: Int = 32
    private static let maxBytes: Int = 8 << 10
    private static let maxComparisons: Int = 256

    private let example: JSONValue
    private var rest: ArraySlice<UInt8>
    private var comparisonCount: Int = 0

    static func parse(_ text: [UInt8], example: JSONValue) throws(ConsulError) -> FilterExpression {
        guard text.count <= maxBytes else { throw .invalidFilter("it has more than \(maxBytes) bytes") }
        var parser: FilterParser = FilterParser(text, example: example)
        let expression: FilterExpression = try parser.disjunction(depth: 0)
        guard parser.rest.isEmpty else { throw parser.expected("'and', 'or' or the end") }
        return expression
    }

    private init(_ text: [UInt8], example: JSONValue) {
        self.example = example
        rest = text[...]
    }

    private mutating func disjunction(depth: Int) throws(ConsulError) -> FilterExpression {
        var alternatives: [FilterExpression] = []
        repeat {
            var factors: [FilterExpression] = []
            repeat { factors.append(try factor(depth: depth)) } while skip(word: "and")
            alternatives.append(factors.count == 1 ? factors[0] : .and(factors))
        } while skip(word: "or")
        return alternatives.count == 1 ? alternatives[0] : .or(alternatives)
    }

    private mutating func factor(depth: Int) throws(ConsulError) -> FilterExpression {
        guard depth <= Self.maxDepth else {
            throw .invalidFilter("it is nested more than \(Self.maxDepth) levels deep")
        }
        if skip(word: "not") { return .not(try factor(depth: depth + 1)) }
        if skip("(") {
            let inner: FilterExpression = try disjunction(depth: depth + 1)
            guard skip(")") else { throw expected("')'") }
            return inner
        }
        comparisonCount += 1
        guard comparisonCount <= Self.maxComparisons else {
            throw .invalidFilter("it has more than \(Self.maxComparisons) comparisons")
        }
        let parsed: FilterComparison = try comparison()
        try parsed.validate(against: example)
        return .comparison(parsed)
    }

    private mutating func comparison() throws(ConsulError) -> FilterComparison {
        let left: [String] = try operand()
        if skip("==") { return FilterComparison(path: left, test: .equals(try value()), isNegated: false) }
        if skip("!=") { return FilterComparison(path: left, test: .equals(try value()), isNegated: true) }
        let isUnary: Bool = skip(word: "is")
        let isNegated: Bool = skip(word: "not")
        if isUnary {
            guard skip(word: "empty") else { throw expected("'empty'") }
            return FilterComparison(path: left, test: .isEmpty, isNegated: isNegated)
        }
        if skip(word: "in") {
            return FilterComparison(
                path: try operand(), test: .contains(left.joined(separator: ".")), isNegated: isNegated)
        }
        if skip(word: "contains") {
            return FilterComparison(path: left, test: .contains(try value()), isNegated: isNegated)
        }
        guard skip(word: "matches") else { throw expected("an operator") }
        return FilterComparison(path: left, test: .matches(try Pattern(value())), isNegated: isNegated)
    }

    private mutating func value() throws(ConsulError) -> String { try operand().joined(separator: ".") }

    /// Reads a string, or the parts of a selector or of a value without quotes.
    private mutating func operand() throws(ConsulError) -> [String] {
        if let text = try string() { return [text] }
        var parts: [String] = []
        repeat {
            let word: ArraySlice<UInt8> = rest.prefix(while: Self.isInWord)
            guard !word.isEmpty else { throw expected("a selector or a value") }
            rest.removeFirst(word.count)
            parts.append(String(decoding: word, as: UTF8.self))
            while skip("[") {
                guard let key = try string(), skip("]") else { throw expected("a string and ']'") }
                parts.append(key)
            }
        } while skip(".")
        return parts
    }

    private mutating func string() throws(ConsulError) -> String? {
        if skip("`") {
            guard let end = rest.firstIndex(of: UInt8(ascii: "`")) else { throw expected("a closing '`'") }
            defer { rest = rest[(end + 1)...] }
            return String(decoding: rest[..<end], as: UTF8.self)
        }
        let quote: UInt8 = UInt8(ascii: "\"")
        guard rest.first == quote else { return nil }
        var end: Int = rest.startIndex + 1
        while end < rest.endIndex, rest[end] != quote { end += rest[end] == UInt8(ascii: "\\") ? 2 : 1 }
        guard end < rest.endIndex, let text = (try? JSONValue(parsing: Array(rest[...end])))?.string else {
            throw expected("a complete string with valid escapes")
        }
        rest = rest[(end + 1)...]
        return text
    }

    private static func isInWord(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "_", "-", "/": true
        default: false
        }
    }

    private mutating func skipSpaces() { rest = rest.drop { " \t\r\n".utf8.contains($0) } }

    private mutating func skip(_ symbol: String) -> Bool {
        skipSpaces()
        guard rest.starts(with: symbol.utf8) else { return false }
        rest.removeFirst(symbol.utf8.count)
        return true
    }

    private mutating func skip(word: String) -> Bool {
        skipSpaces()
        return rest.dropFirst(word.utf8.count).first.map(Self.isInWord) != true && skip(word)
    }

    private func expected(_ subject: String) -> ConsulError {
        .invalidFilter("expected \(subject) at byte \(rest.startIndex)")
    }
}
