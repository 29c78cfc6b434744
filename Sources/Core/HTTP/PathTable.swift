// The router's path matching. It is separate from the generic `Router`, so that it is compiled once and
// avoids slow unspecialized generic code.

/// Maps path patterns to indexes in the route table.
struct PathTable: Sendable {
    enum Match {
        case found(Int, Captures)
        case methodNotAllowed(allow: String)
        case options(allow: String)
        case notFound, malformed
    }

    /// A pattern behind a reference, so that a search copies only those that may match.
    private final class Candidate: Sendable {
        let pattern: PathPattern
        /// The literal at the pattern's end. Many patterns differ only in it.
        private let suffix: [UInt8]

        init(_ pattern: PathPattern) {
            self.pattern = pattern
            suffix = if case .literal(let bytes) = pattern.segments.last { bytes } else { [] }
        }

        func mayMatch(_ path: [UInt8], from start: Int) -> Bool {
            path.hasBytes(suffix, at: max(0, path.count - suffix.count))
                && path.hasBytes(pattern.literal, at: start)
        }
    }

    /// The patterns that can match a path, indexed by the byte after its first slash.
    private let candidates: [[Candidate]]
    private let allAllowed: String

    init(_ routes: [(method: Method, pattern: String)]) {
        var patterns: [PathPattern] = []
        for (position, route) in routes.enumerated() {
            let index = patterns.firstIndex { $0.text == route.pattern } ?? patterns.count
            if index == patterns.count { patterns.append(PathPattern(route.pattern)) }
            patterns[index].add(route.method, at: position)
        }
        // The most specific pattern wins: literals, then single-segment captures, then catch-alls.
        let sorted: [Candidate] = patterns.enumerated().sorted { a, b in
            (a.element.generality, -a.element.literal.count, a.offset)
                < (b.element.generality, -b.element.literal.count, b.offset)
        }.map { Candidate($0.element) }
        candidates = (0...UInt8.max).map { byte in
            sorted.filter { $0.pattern.literal.count < 2 || $0.pattern.literal[1] == byte }
        }
        allAllowed = PathTable.allow(routes.map(\.method))
    }

    func match(_ method: Method, _ path: [UInt8]) -> Match {
        if path.count == 1, path[0] == UInt8(ascii: "*") {
            return method == .options ? .options(allow: allAllowed) : .notFound
        }
        let start = PathTable.prefixLength(of: path)
        if start > 0, start == path.count { return match(method, [UInt8(ascii: "/")]) }
        let initial: UInt8 = start + 1 < path.count ? path[start + 1] : 0
        for candidate in candidates[Int(initial)] where candidate.mayMatch(path, from: start) {
            let pattern: PathPattern = candidate.pattern
            let values: [[UInt8]]
            switch pattern.match(path, from: start) {
            case .noMatch: continue
            case .malformed: return .malformed
            case .matched(let captured): values = captured
            }
            guard let route = pattern.route(for: method) else {
                let allow = PathTable.allow(pattern.methods)
                return method == .options ? .options(allow: allow) : .methodNotAllowed(allow: allow)
            }
            return .found(route, Captures(names: pattern.names, values: values))
        }
        return .notFound
    }

    /// Returns the length of the path's optional `/api/v1` prefix.
    static func prefixLength(of path: [UInt8]) -> Int {
        let prefix: StaticString = "/api/v1"
        let count = prefix.utf8CodeUnitCount
        guard path.count >= count, path.count == count || path[count] == UInt8(ascii: "/") else { return 0 }
        for index in 0..<count where unsafe path[index] != prefix.utf8Start[index] { return 0 }
        return count
    }

    private static func allow(_ routed: [Method]) -> String {
        var methods = Set(routed)
        methods.insert(.options)
        if methods.contains(.get) { methods.insert(.head) }
        return Method.allCases.filter(methods.contains).map(\.name.description).joined(separator: ", ")
    }
}

/// A parsed pattern, with the route for each of its methods.
struct PathPattern: Sendable {
    enum Segment: Sendable {
        case literal([UInt8])
        case one, rest
    }

    let text: String
    /// The pattern's literal prefix: the bytes before the first capture.
    let literal: [UInt8]
    /// The segments after ``literal``: captures, and the literals between them, including slashes.
    let segments: [Segment]
    let names: [String]
    private(set) var methods: [Method] = []
    private var routeIndexes: [Int] = []

    init(_ text: String) {
        precondition(text.hasPrefix("/"), "a route pattern must begin with a slash: \(text)")
        var segments: [Segment] = []
        var names: [String] = []
        var literal: [UInt8] = []
        for part in text.dropFirst().split(separator: "/", omittingEmptySubsequences: false) {
            literal.append(UInt8(ascii: "/"))
            guard part.hasPrefix("{"), part.hasSuffix("}") else {
                precondition(
                    !part.contains("{"), "a capture must be a whole path segment in the route pattern \(text)"
                )
                literal += part.utf8
                continue
            }
            if case .rest = segments.last {
                preconditionFailure("a catch-all capture must be last in the route pattern \(text)")
            }
            segments.append(.literal(literal))
            literal = []
            let isRest = part.hasSuffix("...}")
            segments.append(isRest ? .rest : .one)
            names.append(String(part.dropFirst().dropLast(isRest ? 4 : 1)))
        }
        if case .rest = segments.last {
            precondition(literal.isEmpty, "a catch-all capture must be last in the route pattern \(text)")
        }
        if !literal.isEmpty { segments.append(.literal(literal)) }
        guard case .literal(let first)? = segments.first else {
            preconditionFailure("the route pattern is empty")
        }
        self.text = text
        self.literal = first
        self.segments = Array(segments.dropFirst())
        self.names = names
    }

    /// 0 for a literal pattern, 1 for one with single-segment captures, 2 for one with a catch-all.
    var generality: Int {
        if case .rest = segments.last { 2 } else { names.isEmpty ? 0 : 1 }
    }

    mutating func add(_ method: Method, at index: Int) {
        precondition(!methods.contains(method), "the route \(method.name) \(text) is registered twice")
        methods.append(method)
        routeIndexes.append(index)
    }

    func route(for method: Method) -> Int? {
        if let index = methods.firstIndex(of: method) { return routeIndexes[index] }
        guard method == .head else { return nil }
        return methods.firstIndex(of: .get).map { routeIndexes[$0] }
    }

    /// The result of matching a path, with its decoded captures.
    enum MatchResult {
        case matched([[UInt8]])
        case malformed
        case noMatch
    }

    /// Extracts the captures from a path that has ``literal`` at `start`.
    func match(_ path: [UInt8], from start: Int) -> MatchResult {
        var offset = start + literal.count
        var values: [[UInt8]] = []
        var isMalformed = false
        for segment in segments {
            let end: Int
            switch segment {
            case .literal(let bytes):
                guard path.hasBytes(bytes, at: offset) else { return .noMatch }
                offset += bytes.count
                continue
            case .one: end = path[offset...].firstIndex(of: UInt8(ascii: "/")) ?? path.endIndex
            case .rest: end = path.endIndex
            }
            guard end > offset else { return .noMatch }
            if let value = PercentEncoding.decode(path[offset..<end]) {
                values.append(value)
            } else {
                isMalformed = true
            }
            offset = end
        }
        guard offset == path.endIndex else { return .noMatch }
        return isMalformed ? .malformed : .matched(values)
    }
}

extension [UInt8] {
    /// Whether `bytes` occur at `offset`.
    func hasBytes(_ bytes: [UInt8], at offset: Int) -> Bool {
        guard count - offset >= bytes.count else { return false }
        for index in bytes.indices where self[offset + index] != bytes[index] { return false }
        return true
    }
}
