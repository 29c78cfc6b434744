// A request's query string, validated against its route.

import HTTP
import Primitives
import Store

/// A request's query parameters. Each appears at most once and is accepted by the route.
struct Parameters {
    private var values: [(name: Parameter, value: [UInt8])] = []
    /// The wait time from a header such as `Prefer: wait=30` (RFC 7240). Routes that cannot wait ignore it,
    /// because it is only a preference.
    var preferredWait: Instant.TimeAmount?
    /// Whether the request has `Prefer: redirect`, which asks a follower to redirect to the leader instead of
    /// forwarding.
    var prefersRedirect = false
    /// Whether the request has `Prefer: provisional-claim`. Earlier releases would reject a parameter.
    var prefersProvisionalClaim: Bool = false

    init() {}

    /// Parses a query string, rejecting parameters that `route` does not accept.
    init(_ raw: [UInt8], of route: RouteEntry) throws(Problem) {
        if raw.isEmpty || readPlain(raw, of: route) { return }
        values = []
        for parameter in try Self.query(raw).parameters {
            guard let name = Parameter.byName[parameter.name], route.parameters.contains(name) else {
                throw Self.unknown(parameter.name, on: route)
            }
            guard self[name] == nil else {
                throw Problem(.badRequest, "\(name.rawValue) is given twice")
                    .with("parameter", .text(name.rawValue))
            }
            if route.lacksValue(name, parameter.value, hasEqualsSign: parameter.hasValue) {
                throw Problem(empty: name, parameter.value, on: route)
            }
            values.append((name, parameter.value))
        }
    }

    static func query(_ raw: [UInt8]) throws(Problem) -> Query {
        do { return try Query(parsing: raw) } catch {
            throw Problem(.badRequest, "the query string is invalid: \(explain(error))")
        }
    }

    /// Parses a valid query whose names are not percent-encoded, without creating strings. Returns false for
    /// any other.
    private mutating func readPlain(_ raw: [UInt8], of route: RouteEntry) -> Bool {
        var start: Int = 0
        while start <= raw.count {
            let part = Query.split(raw, at: start)
            guard let name = route.parameter(named: raw[part.name]), self[name] == nil,
                let value = PercentEncoding.decode(raw[part.value], plusIsSpace: true),
                !route.lacksValue(name, value, hasEqualsSign: part.value.lowerBound > part.name.upperBound)
            else { return false }
            values.append((name, value))
            start = part.value.upperBound + 1
        }
        return true
    }

    private static func explain(_ error: QueryError) -> String {
        switch error {
        case .malformedEncoding(let index): "parameter \(index + 1) is wrongly percent-encoded"
        case .emptyName(let index): "parameter \(index + 1) has no name"
        case .nameNotText(let index): "the name of parameter \(index + 1) is not UTF-8"
        }
    }

    static func unknown(_ name: String, on route: RouteEntry) -> Problem {
        let shown = readable(name.utf8)
        let names = route.parameters.map(\.rawValue)
        let path = "\(route.method.name) \(route.pattern)"
        guard let suggestion = closestMatch(to: name, among: names) else {
            let list = names.joined(separator: ", ")
            return Problem(.unknownParameter, "\(path) has no parameter \(shown); it accepts \(list)")
                .with("parameter", .text(shown))
        }
        return Problem(
            .unknownParameter, "\(path) has no parameter \(shown); did you mean \(suggestion)?"
        )
        .with("parameter", .text(shown)).with("nearest", .text(suggestion))
    }

    /// The value of a parameter, if it was given.
    subscript(name: Parameter) -> [UInt8]? {
        // Iterate by index, because iterating over the elements would retain and release each value.
        for index in values.indices where values[index].name == name { return values[index].value }
        return nil
    }

    /// Parses a Boolean parameter. `?keys`, `?keys=true` and `?keys=1` are all true.
    func flag(_ name: Parameter) throws(Problem) -> Bool {
        guard let value = self[name] else { return false }
        switch String(decoding: value, as: UTF8.self) {
        case "", "true", "1": return true
        case "false", "0": return false
        default: throw invalid(name, value, "must be true, false or have no value")
        }
    }

    /// Parses a parameter as UTF-8 text.
    func text(_ name: Parameter) throws(Problem) -> String? {
        guard let value = self[name] else { return nil }
        guard let text = String(checked: value[...]) else {
            throw invalid(name, value, "must be UTF-8")
        }
        return text
    }

    /// Parses a parameter as an enum case.
    func choice<Choice: RawRepresentable>(
        _ name: Parameter, of _: Choice.Type, expected: String
    ) throws(Problem) -> Choice? where Choice.RawValue == String {
        guard let value = self[name] else { return nil }
        guard let choice = Choice(rawValue: String(decoding: value, as: UTF8.self)) else {
            throw invalid(name, value, "must be one of \(expected)")
        }
        return choice
    }

    /// Parses a parameter as an integer in `range`.
    func number(_ name: Parameter, in range: ClosedRange<UInt64>) throws(Problem) -> UInt64? {
        guard let value = self[name] else { return nil }
        guard let number = decimal(value), range.contains(number) else {
            let bounds =
                range.upperBound == .max
                ? "of \(range.lowerBound) or more" : "from \(range.lowerBound) to \(range.upperBound)"
            throw invalid(name, value, "must be a whole number \(bounds)")
        }
        return number
    }

    /// Parses a revision. Zero, meaning "before all revisions", is only accepted with `orZero`.
    func revision(_ name: Parameter, orZero: Bool = false) throws(Problem) -> Revision? {
        try number(name, in: (orZero ? 0 : 1)...(.max)).map { Revision($0) }
    }

    /// Parses a duration and clamps it to the maximum.
    func duration(
        _ name: Parameter, maximum: Instant.TimeAmount, orZero: Bool = true
    ) throws(Problem) -> Instant.TimeAmount? {
        guard let value = self[name] else { return nil }
        guard let duration = parseDuration(value), orZero || duration > .zero else {
            throw Problem(
                .badDuration,
                "\(name.rawValue) must be a duration such as 250ms, 30s, 5m or 1h, not "
                    + "'\(readable(value))'"
            ).with("parameter", .text(name.rawValue))
        }
        return min(duration, maximum)
    }

    /// Parses a required integer. `what` describes it in the error message.
    func requiredNumber(_ name: Parameter, _ what: String) throws(Problem) -> UInt64 {
        guard let number = try number(name, in: 0...UInt64.max) else { throw missing(name, what) }
        return number
    }

    /// Parses the required `worker` parameter.
    func worker() throws(Problem) -> String {
        guard let worker = try text(.worker), Store.Limits.isValidName(worker) else {
            throw missing(.worker, "the worker's name, 1 to \(Store.Limits.nameBytes) bytes")
        }
        return worker
    }

    /// Returns the error for a missing required parameter.
    func missing(_ name: Parameter, _ what: String) -> Problem {
        Problem(.badRequest, "\(name.rawValue) is missing: \(what)").with("parameter", .text(name.rawValue))
    }

    /// Returns the error for an invalid parameter value.
    func invalid(_ name: Parameter, _ value: [UInt8], _ reason: String) -> Problem {
        Problem(.badRequest, "\(name.rawValue) \(reason), not '\(readable(value))'")
            .with("parameter", .text(name.rawValue))
    }

    /// Throws if any of the parameters `names` is given without the parameter `needed`.
    func require(_ needed: Parameter, for names: Parameter...) throws(Problem) {
        guard self[needed] == nil else { return }
        for name in names where self[name] != nil {
            throw Problem(.badRequest, "\(name.rawValue) can only be used with \(needed.rawValue)")
                .with("parameter", .text(name.rawValue))
        }
    }

    /// Throws if any of the parameters `names` is given together with the parameter `other`.
    func reject(_ names: Parameter..., with other: Parameter) throws(Problem) {
        guard self[other] != nil else { return }
        for name in names where self[name] != nil {
            throw Problem(.badRequest, "\(name.rawValue) and \(other.rawValue) are mutually exclusive")
                .with("parameter", .text(name.rawValue))
        }
    }
}

extension Parameters {
    /// Returns a text of limited length, which is empty if the parameter is absent.
    func text(_ name: Parameter, maximum: Int) throws(Problem) -> String {
        guard let text = try text(name) else { return "" }
        guard text.utf8.count <= maximum else {
            throw invalid(name, Array(text.utf8.prefix(40)), "must be at most \(maximum) bytes")
        }
        return text
    }
}
