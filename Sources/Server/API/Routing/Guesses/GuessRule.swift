import HTTP

/// Rewrites a guessed call into a call of this API. Both are written as `METHOD /path?query`.
///
/// | in a guess | matches |
/// |---|---|
/// | `*` as the method | any method |
/// | `a|b` | either method, segment or parameter name, in any letter case |
/// | `{x}`, `{x...}`, `**` | one segment, one or more, any number |
/// | `?a`, `?a={x}`, `?a=1`, `?!a` | a true flag, any value, that value, the absence of `a` |
///
/// Matched parameters are removed, and the others kept. In the result, `{x}` is the matched text, or else the
/// body's field `x`, or else the placeholder `X`.
struct GuessRule: Sendable {
    private struct Pattern: Sendable {
        let methods: [Substring]
        let segments: [Substring]
        let parameters: [(name: Substring, value: Substring?)]

        init(_ text: String) {
            let parts: [Substring] = text.split { $0 == " " || $0 == "?" }
            methods = parts[0].split(separator: "|")
            segments = parts[1].dropFirst().split(separator: "/", omittingEmptySubsequences: false)
            parameters = parts.dropFirst(2).flatMap { $0.split(separator: "&") }.map { item in
                let halves: [Substring] = item.split(separator: "=")
                return (halves[0], halves.dropFirst().first)
            }
        }
    }

    private typealias Variables = [String: [[UInt8]]]

    private let guess: Pattern
    private let right: Pattern
    let note: String?

    init(_ guess: String, _ right: String, _ note: String? = nil) {
        (self.guess, self.right, self.note) = (Pattern(guess), Pattern(right), note)
    }

    /// The spellings of the guess's first segment.
    var roots: [Substring] { guess.segments[0].split(separator: "|") }

    /// Whether the rule is specific enough to apply to a call that has a route, such as `GET /tasks/claim`.
    var overridesRoutes: Bool {
        !guess.parameters.isEmpty || guess.segments.allSatisfy { Self.variable($0) == nil }
    }

    /// Returns nil if the call does not match.
    func rewrite(_ call: GuessedCall) -> GuessedCall? {
        var (result, variables): (GuessedCall, Variables) = (call, [:])
        guard guess.methods.contains(where: { $0 == "*" || $0 == call.method.name.description }),
            matchPath(call.segments, &variables), takeParameters(from: &result.parameters, &variables)
        else { return nil }
        func expand(_ word: Substring) -> [[UInt8]] {
            guard let name = Self.variable(word) else { return [Array(word.utf8)] }
            let found: [[UInt8]] = variables[name] ?? [call.fields[name] ?? []]
            if word == "**" { return found }
            let text: [UInt8] = Array(found.joined(separator: "/".utf8))
            if text.isEmpty { return [Array(name.uppercased().utf8)] }
            guard Self.isRest(word) else { return [text] }
            let slash: UInt8 = UInt8(ascii: "/")
            return text.split(separator: slash, omittingEmptySubsequences: false).map { Array($0) }
        }
        result.method =
            HTTP.Method.allCases.first { $0.name.description == right.methods[0] } ?? call.method
        result.segments = right.segments.flatMap(expand)
        let kept: [GuessedCall.Item] = result.parameters
        let added: [GuessedCall.Item] = right.parameters.map { item in
            (String(item.name), item.value.map { expand($0)[0] })
        }
        result.parameters = added.filter { item in !kept.contains { $0.name == item.name } } + kept
        return result
    }

    private func matchPath(_ segments: [[UInt8]], _ variables: inout Variables) -> Bool {
        var rest: ArraySlice<[UInt8]> = segments[...]
        for (index, word) in guess.segments.enumerated() {
            let count: Int = Self.isRest(word) ? rest.count - (guess.segments.count - index - 1) : 1
            guard count >= (word == "**" ? 0 : 1), count <= rest.count else { return false }
            if let name = Self.variable(word) {
                variables[name] = Array(rest.prefix(count))
            } else if !Self.matches(word, String(decoding: rest[rest.startIndex], as: UTF8.self)) {
                return false
            }
            rest = rest.dropFirst(count)
        }
        return rest.isEmpty
    }

    private func takeParameters(from items: inout [GuessedCall.Item], _ variables: inout Variables) -> Bool {
        for (names, expected) in guess.parameters {
            if names.hasPrefix("!") {
                if items.contains(where: { Self.matches(names.dropFirst(), $0.name) }) { return false }
                continue
            }
            guard let index = items.firstIndex(where: { Self.matches(names, $0.name) }) else { return false }
            let value: [UInt8] = items.remove(at: index).value ?? []
            if let name = expected.flatMap(Self.variable) {
                variables[name] = [value]
            } else if !Self.matches(expected ?? "|true|1", String(decoding: value, as: UTF8.self)) {
                return false
            }
        }
        return true
    }

    private static func matches(_ alternatives: Substring, _ text: String) -> Bool {
        let lowered: String = text.lowercased()
        return alternatives.utf8.split(separator: UInt8(ascii: "|"), omittingEmptySubsequences: false)
            .contains { $0.elementsEqual(lowered.utf8) }
    }

    private static func variable(_ word: Substring) -> String? {
        if word == "**" { return "**" }
        return word.hasPrefix("{") ? String(word.dropFirst().prefix(while: \.isLetter)) : nil
    }

    private static func isRest(_ word: Substring) -> Bool { word == "**" || word.hasSuffix("...}") }
}
