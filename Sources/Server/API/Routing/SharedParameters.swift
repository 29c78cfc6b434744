// What many requests may say, whatever they are about: how fresh, how long, how many, from where on.

import Primitives
import Store

extension NativeAPI {
    /// How fresh the answer must be.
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
            throw Problem(.badRequest, "max_lag is for stale reads; linearizable ones are never behind")
        }
        let isStale = word == .stale || lag != nil
        return Freshness(
            level: isStale
                ? .stale(maxLag: lag, orLinearizable: otherwise != nil)
                : word == .linearizable ? .linearizable : level,
            minRevision: try parameters.revision(.minRevision, orZero: true),
            timeout: try timeout(parameters))
    }

    /// The size of a page.
    func limit(_ parameters: Parameters) throws(Problem) -> Int? {
        try parameters.number(.limit, in: 1...UInt64(settings.limits.maximumPageCount)).map { Int($0) }
    }

    /// The name after which a page of a list begins.
    func place(_ parameters: Parameters, in list: UInt64) throws(Problem) -> String? {
        guard let cursor = parameters[.cursor] else { return nil }
        guard case .key(let last)? = CursorPosition(cursor, of: list)?.place else {
            throw parameters.bad(.cursor, cursor, "is what the next member of the same list said")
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
            throw Problem(.badRequest, "redirect and forward exclude each other")
        }
        if redirects { return .redirect }
        switch forwarding {
        case .never: return .never
        case .always: return .forward
        case nil: return parameters.prefersRedirect && parameters[.redirect] == nil ? .redirect : .forward
        }
    }

    /// For how long a request waits; more than is allowed is refused.
    func wait(_ parameters: Parameters) throws(Problem) -> Instant.Span? {
        guard let value = parameters[.wait] else { return nil }
        let most = settings.limits.maximumWait
        guard let span = parseSpan(value), span <= most else {
            throw Problem(
                .badDuration,
                "wait is from 0s to \(most.milliseconds / 1000)s, not '\(readable(value))'"
            ).with("parameter", .text("wait"))
        }
        return span
    }

    /// For how long a seat waits for something: what it asks for or else, cut, what it prefers.
    func patience(_ parameters: Parameters) throws(Problem) -> Instant.Span? {
        try wait(parameters) ?? parameters.preferredWait.map { min($0, settings.limits.maximumWait) }
    }

    /// A length of time in milliseconds; one that is too short or too long is refused, not cut.
    func milliseconds(
        _ name: Parameter, _ parameters: Parameters, from least: Int64,
        to most: Int64 = Store.Limits.queueMilliseconds
    ) throws(Problem) -> Int64? {
        guard let value = parameters[name] else { return nil }
        guard let span = parseSpan(value), least...most ~= span.milliseconds else {
            let shortest = least < 1_000 ? "\(least)ms" : "\(least / 1_000)s"
            throw Problem(
                .badDuration,
                "\(name.rawValue) is from \(shortest) to \(most / 3_600_000)h, not "
                    + "'\(readable(value))'"
            ).with("parameter", .text(name.rawValue))
        }
        return span.milliseconds
    }
}
