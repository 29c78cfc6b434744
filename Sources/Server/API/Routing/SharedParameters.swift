// Parsing of the parameters that many routes share: consistency, timeouts, routing and pagination.

import Primitives
import Store

extension HTTPAPI {
    /// Parses a read's consistency requirements.
    func freshness(
        _ parameters: Parameters, defaultLevel level: ReadConsistency.Level = .linearizable
    ) throws(Problem) -> ReadConsistency {
        enum Consistency: String { case linearizable, stale }
        let consistency = try parameters.choice(
            .consistency, of: Consistency.self, expected: "linearizable or stale")
        enum Fallback: String { case linearizable }
        let fallback = try parameters.choice(.or, of: Fallback.self, expected: "linearizable")
        try parameters.require(.maxLag, for: .or)
        let lag = try parameters.duration(.maxLag, maximum: Instant.TimeAmount(nanoseconds: .max))
        if consistency == .linearizable && lag != nil {
            throw Problem(.badRequest, "max_lag is only for stale reads; linearizable reads have no lag")
        }
        let isStale = consistency == .stale || lag != nil
        return ReadConsistency(
            level: isStale
                ? .stale(maxLag: lag, orLinearizable: fallback != nil)
                : consistency == .linearizable ? .linearizable : level,
            minRevision: try parameters.revision(.minRevision, orZero: true),
            timeout: try timeout(parameters))
    }

    /// Parses the page size.
    func limit(_ parameters: Parameters) throws(Problem) -> Int? {
        try parameters.number(.limit, in: 1...UInt64(settings.limits.maximumPageCount)).map { Int($0) }
    }

    /// Parses `cursor` and returns the name after which the page starts.
    func cursorName(_ parameters: Parameters, in list: UInt64) throws(Problem) -> String? {
        guard let cursor = parameters[.cursor] else { return nil }
        guard case .key(let last)? = CursorPosition(cursor, of: list)?.anchor else {
            throw parameters.invalid(.cursor, cursor, "must be the 'next' value from the same list")
        }
        return String(decoding: last, as: UTF8.self)
    }

    func timeout(_ parameters: Parameters) throws(Problem) -> Instant.TimeAmount {
        try parameters.duration(.timeout, maximum: settings.limits.maximumTimeout, orZero: false)
            ?? settings.limits.timeout
    }

    func routing(_ parameters: Parameters) throws(Problem) -> Routing {
        enum Forwarding: String { case never, always }
        let forwarding = try parameters.choice(.forward, of: Forwarding.self, expected: "never or always")
        let redirects = try parameters.flag(.redirect)
        if redirects && forwarding != nil {
            throw Problem(.badRequest, "redirect and forward are mutually exclusive")
        }
        if redirects { return .redirect }
        switch forwarding {
        case .never: return .never
        case .always: return .forward
        case nil: return parameters.prefersRedirect && parameters[.redirect] == nil ? .redirect : .forward
        }
    }

    /// Parses `wait`, rejecting values above the maximum.
    func wait(_ parameters: Parameters) throws(Problem) -> Instant.TimeAmount? {
        guard let value = parameters[.wait] else { return nil }
        let maximum = settings.limits.maximumWait
        guard let duration = parseDuration(value), duration <= maximum else {
            throw Problem(
                .badDuration,
                "wait must be from 0s to \(maximum.milliseconds / 1000)s, not '\(readable(value))'"
            ).with("parameter", .text("wait"))
        }
        return duration
    }

    /// Returns the `wait` parameter, or else `Prefer: wait` clamped to the maximum.
    func waitOrPreferredWait(_ parameters: Parameters) throws(Problem) -> Instant.TimeAmount? {
        try wait(parameters) ?? parameters.preferredWait.map { min($0, settings.limits.maximumWait) }
    }

    /// Parses a duration into milliseconds. A value out of range is rejected rather than clamped.
    func milliseconds(
        _ name: Parameter, _ parameters: Parameters, from minimum: Int64,
        to maximum: Int64 = Store.Limits.queueMilliseconds
    ) throws(Problem) -> Int64? {
        guard let value = parameters[name] else { return nil }
        guard let duration = parseDuration(value), minimum...maximum ~= duration.milliseconds else {
            let shortest = minimum < 1_000 ? "\(minimum)ms" : "\(minimum / 1_000)s"
            throw Problem(
                .badDuration,
                "\(name.rawValue) must be from \(shortest) to \(maximum / 3_600_000)h, not "
                    + "'\(readable(value))'"
            ).with("parameter", .text(name.rawValue))
        }
        return duration.milliseconds
    }
}
