// Parsing of the parameters that many routes share: consistency, timeouts, routing and pagination.

import Primitives
import Store

extension NativeAPI {
    /// Parses a read's consistency requirements.
    func freshness(
        _ parameters: Parameters, unlessSaid level: Freshness.Level = .linearizable
    ) throws(Problem) -> Freshness {
        enum Word: String { case linearizable, stale }
        let word = try parameters.choice(.consistency, of: Word.self, words: "linearizable or stale")
        enum Otherwise: String { case linearizable }
        let otherwise = try parameters.choice(.or, of: Otherwise.self, words: "linearizable")
        try parameters.demand(.maxLag, for: .or)
        let lag = try parameters.span(.maxLag, most: Instant.Span(nanoseconds: .max))
        if word == .linearizable && lag != nil {
            throw Problem(.badRequest, "max_lag is only for stale reads; linearizable reads have no lag")
        }
        let isStale = word == .stale || lag != nil
        return Freshness(
            level: isStale
                ? .stale(maxLag: lag, orLinearizable: otherwise != nil)
                : word == .linearizable ? .linearizable : level,
            minRevision: try parameters.revision(.minRevision, orZero: true),
            timeout: try timeout(parameters))
    }

    /// Parses the page size.
    func limit(_ parameters: Parameters) throws(Problem) -> Int? {
        try parameters.number(.limit, in: 1...UInt64(settings.limits.maximumPageCount)).map { Int($0) }
    }

    /// Parses `cursor` and returns the name after which the page starts.
    func place(_ parameters: Parameters, in list: UInt64) throws(Problem) -> String? {
        guard let cursor = parameters[.cursor] else { return nil }
        guard case .key(let last)? = CursorPosition(cursor, of: list)?.place else {
            throw parameters.bad(.cursor, cursor, "must be the 'next' value from the same list")
        }
        return String(decoding: last, as: UTF8.self)
    }

    func timeout(_ parameters: Parameters) throws(Problem) -> Instant.Span {
        try parameters.span(.timeout, most: settings.limits.maximumTimeout, orZero: false)
            ?? settings.limits.timeout
    }

    func routing(_ parameters: Parameters) throws(Problem) -> Routing {
        enum Forwarding: String { case never, always }
        let forwarding = try parameters.choice(.forward, of: Forwarding.self, words: "never or always")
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
    func wait(_ parameters: Parameters) throws(Problem) -> Instant.Span? {
        guard let value = parameters[.wait] else { return nil }
        let most = settings.limits.maximumWait
        guard let span = parseSpan(value), span <= most else {
            throw Problem(
                .badDuration,
                "wait must be from 0s to \(most.milliseconds / 1000)s, not '\(readable(value))'"
            ).with("parameter", .text("wait"))
        }
        return span
    }

    /// Returns the `wait` parameter, or else `Prefer: wait` clamped to the maximum.
    func patience(_ parameters: Parameters) throws(Problem) -> Instant.Span? {
        try wait(parameters) ?? parameters.preferredWait.map { min($0, settings.limits.maximumWait) }
    }

    /// Parses a duration into milliseconds. A value out of range is rejected rather than clamped.
    func milliseconds(
        _ name: Parameter, _ parameters: Parameters, from least: Int64,
        to most: Int64 = Store.Limits.queueMilliseconds
    ) throws(Problem) -> Int64? {
        guard let value = parameters[name] else { return nil }
        guard let span = parseSpan(value), least...most ~= span.milliseconds else {
            let shortest = least < 1_000 ? "\(least)ms" : "\(least / 1_000)s"
            throw Problem(
                .badDuration,
                "\(name.rawValue) must be from \(shortest) to \(most / 3_600_000)h, not "
                    + "'\(readable(value))'"
            ).with("parameter", .text(name.rawValue))
        }
        return span.milliseconds
    }
}
