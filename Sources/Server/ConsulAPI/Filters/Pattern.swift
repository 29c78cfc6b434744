/// A regular expression in the common part of RE2's syntax. Matching never backtracks, so its time is at most
/// the product of the sizes of the pattern and the text.
struct Pattern: Sendable {
    /// The offsets are relative, so that a fragment can be repeated by copying it.
    enum Instruction: Sendable {
        case match([ClosedRange<UInt32>], isNegated: Bool)
        case fork(Int)
        case jump(Int)
        case start
        case end
    }

    private static let ignoreCase: String = "(?i)"

    private let program: [Instruction]
    private let ignoresCase: Bool

    init(_ text: String) throws(ConsulError) {
        ignoresCase = text.hasPrefix(Self.ignoreCase)
        var parser: PatternParser = PatternParser(text.dropFirst(ignoresCase ? Self.ignoreCase.count : 0))
        program = try parser.parse()
    }

    /// Returns whether the pattern occurs in the text. It gives up when `budget` is spent.
    func occurs(in text: String, budget: inout Int) -> Bool {
        let scalars: [UInt32] = text.unicodeScalars.map(\.value)
        var visitedAt: [Int] = Array(repeating: -1, count: program.count)
        var threads: [Int] = []
        var next: [Int] = []
        for position in 0...scalars.count where budget > 0 {
            threads.append(0)
            while let counter = threads.popLast() {
                guard counter < program.count else { return true }
                guard visitedAt[counter] != position else { continue }
                visitedAt[counter] = position
                budget -= 1
                switch program[counter] {
                case .match(let ranges, let isNegated):
                    budget -= ranges.count
                    if position < scalars.count, includes(scalars[position], in: ranges) != isNegated {
                        next.append(counter + 1)
                    }
                case .fork(let offset):
                    threads.append(counter + 1)
                    threads.append(counter + offset)
                case .jump(let offset): threads.append(counter + offset)
                case .start: if position == 0 { threads.append(counter + 1) }
                case .end: if position == scalars.count { threads.append(counter + 1) }
                }
            }
            swap(&threads, &next)
        }
        return false
    }

    private func includes(_ scalar: UInt32, in ranges: [ClosedRange<UInt32>]) -> Bool {
        let caseBit: UInt32 = 32
        let isFolded: Bool = ignoresCase && PatternParser.range("a", "z").contains(scalar | caseBit)
        return ranges.contains { $0.contains(scalar) || isFolded && $0.contains(scalar ^ caseBit) }
    }
}

private struct PatternParser {
    typealias Fragment = [Pattern.Instruction]
    typealias Ranges = [ClosedRange<UInt32>]

    private static let maxInstructions: Int = 1_024
    private static let classes: [Unicode.Scalar: Ranges] = [
        "d": [range("0", "9")], "s": [range("\t", "\r"), range(" ", " ")],
        "w": [range("0", "9"), range("A", "Z"), range("a", "z"), range("_", "_")],
    ]
    private static let negatedClasses: [Unicode.Scalar: Unicode.Scalar] = ["D": "d", "S": "s", "W": "w"]

    private var rest: ArraySlice<Unicode.Scalar>

    init(_ text: Substring) { rest = ArraySlice(text.unicodeScalars) }

    static func range(_ low: Unicode.Scalar, _ high: Unicode.Scalar) -> ClosedRange<UInt32> {
        low.value...high.value
    }

    mutating func parse() throws(ConsulError) -> Fragment {
        let program: Fragment = try alternatives(depth: 0)
        guard rest.isEmpty else { throw invalid("has an unmatched ')'") }
        return program
    }

    private func invalid(_ reason: String) -> ConsulError { .invalidFilter("a regular expression \(reason)") }

    private func checkSize(_ count: Int) throws(ConsulError) {
        guard count <= Self.maxInstructions else { throw invalid("is too large") }
    }

    private mutating func skip(_ text: String) -> Bool {
        guard rest.starts(with: text.unicodeScalars) else { return false }
        rest.removeFirst(text.utf8.count)
        return true
    }

    private mutating func alternatives(depth: Int) throws(ConsulError) -> Fragment {
        guard depth <= FilterParser.maxDepth else { throw invalid("is nested too deeply") }
        var code: Fragment = try sequence(depth: depth)
        while skip("|") {
            let other: Fragment = try sequence(depth: depth)
            code.insert(.fork(code.count + 2), at: 0)
            code.append(.jump(other.count + 1))
            code += other
            try checkSize(code.count)
        }
        return code
    }

    private mutating func sequence(depth: Int) throws(ConsulError) -> Fragment {
        var code: Fragment = []
        while let next = rest.first, next != "|", next != ")" {
            let item: Fragment = try atom(depth: depth)
            code += try repetition(of: item)
            try checkSize(code.count)
        }
        return code
    }

    private mutating func repetition(of item: Fragment) throws(ConsulError) -> Fragment {
        guard let (minimum, maximum) = try bounds() else { return item }
        // Whether a repetition is lazy does not change whether it matches.
        _ = skip("?")
        try checkSize((maximum ?? minimum) * max(1, item.count))
        var code: Fragment = Array(repeatElement(item, count: minimum).joined())
        for _ in minimum..<(maximum ?? minimum + 1) {
            code.append(.fork(item.count + (maximum == nil ? 2 : 1)))
            code += item
        }
        if maximum == nil { code.append(.jump(-item.count - 1)) }
        return code
    }

    private mutating func bounds() throws(ConsulError) -> (minimum: Int, maximum: Int?)? {
        if skip("*") { return (0, nil) }
        if skip("+") { return (1, nil) }
        if skip("?") { return (0, 1) }
        guard skip("{") else { return nil }
        let minimum: Int? = number()
        let maximum: Int? = skip(",") ? number() : minimum
        guard let minimum, minimum <= maximum ?? minimum, skip("}") else {
            throw invalid("has a malformed repetition")
        }
        return (minimum, maximum)
    }

    private mutating func number() -> Int? {
        let digits: ArraySlice<Unicode.Scalar> = rest.prefix { Self.range("0", "9").contains($0.value) }
        guard let number = UInt16(String(String.UnicodeScalarView(digits))) else { return nil }
        rest.removeFirst(digits.count)
        return Int(number)
    }

    private mutating func atom(depth: Int) throws(ConsulError) -> Fragment {
        if skip("(?:") || skip("(") {
            let code: Fragment = try alternatives(depth: depth + 1)
            guard skip(")") else { throw invalid("has an unmatched '('") }
            return code
        }
        if skip("^") { return [.start] }
        if skip("$") { return [.end] }
        if skip(".") { return [.match([Self.range("\n", "\n")], isNegated: true)] }
        if skip("[") { return [try characterClass()] }
        if skip("*") || skip("+") || skip("?") { throw invalid("has a misplaced '*', '+' or '?'") }
        if let name = escaped(in: Self.negatedClasses) {
            return [.match(Self.classes[name] ?? [], isNegated: true)]
        }
        if let ranges = escaped(in: Self.classes) { return [.match(ranges, isNegated: false)] }
        let scalar: Unicode.Scalar = try literal()
        return [.match([Self.range(scalar, scalar)], isNegated: false)]
    }

    private mutating func characterClass() throws(ConsulError) -> Pattern.Instruction {
        let isNegated: Bool = skip("^")
        var ranges: Ranges = []
        repeat {
            if skip("[:") { throw invalid("has a named class, which Parley does not support") }
            if let named = escaped(in: Self.classes) {
                ranges += named
                continue
            }
            let low: Unicode.Scalar = try literal()
            let high: Unicode.Scalar = rest.dropFirst().first != "]" && skip("-") ? try literal() : low
            guard low <= high else { throw invalid("has a reversed range") }
            ranges.append(Self.range(low, high))
        } while !skip("]")
        return .match(ranges, isNegated: isNegated)
    }

    private mutating func escaped<Value>(in table: [Unicode.Scalar: Value]) -> Value? {
        guard rest.first == "\\", let name = rest.dropFirst().first, let value = table[name] else {
            return nil
        }
        rest.removeFirst(2)
        return value
    }

    private mutating func literal() throws(ConsulError) -> Unicode.Scalar {
        let isEscaped: Bool = skip("\\")
        guard let scalar = rest.popFirst() else { throw invalid("is incomplete") }
        if isEscaped, Character(scalar).isLetter || Character(scalar).isNumber {
            throw invalid("has the escape '\\\(scalar)', which Parley does not support")
        }
        return scalar
    }
}
