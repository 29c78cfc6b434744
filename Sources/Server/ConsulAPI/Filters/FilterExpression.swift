import JSON

/// A condition on the JSON form of a listed item.
indirect enum FilterExpression: Sendable {
    case or([FilterExpression])
    case and([FilterExpression])
    case not(FilterExpression)
    case comparison(FilterComparison)

    /// Subtracts its steps from `budget`. The result has no meaning once that is spent.
    func holds(for item: JSONValue, budget: inout Int) -> Bool {
        budget -= 1
        return switch self {
        case .or(let terms): terms.contains { $0.holds(for: item, budget: &budget) }
        case .and(let terms): terms.allSatisfy { $0.holds(for: item, budget: &budget) }
        case .not(let term): !term.holds(for: item, budget: &budget)
        case .comparison(let comparison): comparison.holds(for: item, depth: 0, budget: &budget)
        }
    }
}

/// A test of the value that a selector names.
struct FilterComparison: Sendable {
    enum Test: Sendable {
        case equals(String)
        case contains(String)
        case matches(Pattern)
        case isEmpty
    }

    /// The objects whose members are omitted because they have Go's zero values.
    private static let zeroObjects: Set<String> = ["Connect", "Proxy", "ServiceConnect", "ServiceProxy"]

    let path: [String]
    let test: Test
    let isNegated: Bool

    /// Checks the selector and its type. An empty object in `example` may have any members.
    func validate(against example: JSONValue) throws(ConsulError) {
        let selector: String = quoted(path.joined(separator: ".").utf8)
        var value: JSONValue = example
        for name in path {
            if value.members?.isEmpty == true { return }
            guard let member = (value[0] ?? value)[name] else {
                throw .invalidFilter("the selector \(selector) is not valid here")
            }
            value = member
        }
        let isValid: Bool =
            switch (test, value) {
            case (_, .string), (.contains, .object), (.isEmpty, .object), (.isEmpty, .array): true
            case (.contains, .array(let elements)): elements.first?.members == nil
            case (.equals(let text), .integer): Int64(text) != nil
            case (.equals(let text), .bool): Bool(text.lowercased()) != nil
            default: false
            }
        guard isValid else {
            throw .invalidFilter("the operator or value does not suit the type of \(selector)")
        }
    }

    /// A selector that passes through a list holds if it does for any element, also when it is negated.
    fileprivate func holds(for value: JSONValue, depth: Int, budget: inout Int) -> Bool {
        budget -= value.members?.count ?? value.elements?.count ?? value.string?.utf8.count ?? 1
        guard budget > 0 else { return false }
        guard depth < path.count, !value.isNull else { return passes(value, budget: &budget) != isNegated }
        if let elements = value.elements {
            return elements.contains { holds(for: $0, depth: depth, budget: &budget) }
        }
        return holds(for: value[path[depth]] ?? .null, depth: depth + 1, budget: &budget)
    }

    private func passes(_ value: JSONValue, budget: inout Int) -> Bool {
        switch (test, value) {
        case (.equals(let text), .string(let actual)): return actual == text
        case (.equals(let text), .integer(let actual)): return actual == Int64(text)
        case (.equals(let text), .bool(let actual)): return actual == Bool(text.lowercased())
        case (.equals(let text), .null):
            return ["", "0", "false"].contains(text)
                && path.dropLast().prefix(2).contains(where: Self.zeroObjects.contains)
        case (.contains(let text), .array(let elements)): return elements.contains(.string(text))
        case (.contains(let text), .object): return value[text] != nil
        case (.contains(let text), .string(let actual)):
            return text.isEmpty
                || actual.utf8.indices.contains { start in
                    guard actual.utf8[start] == text.utf8.first else { return false }
                    budget -= text.utf8.count
                    return budget > 0 && actual.utf8[start...].starts(with: text.utf8)
                }
        case (.matches(let pattern), .string(let actual)): return pattern.occurs(in: actual, budget: &budget)
        case (.isEmpty, _):
            return value.string?.isEmpty ?? value.elements?.isEmpty ?? value.members?.isEmpty ?? value.isNull
        default: return false
        }
    }
}
