// Parsing of key and range reads.

import HTTP
import Primitives
import Store

extension HTTPAPI {
    func planGet(_ request: RequestContext) throws(Problem) -> Plan {
        let key = try checked(key: request.capture)
        let parameters = request.parameters
        if try parameters.flag(.history) { return .read(try history(of: key, request)) }
        for name in [Parameter.limit, .cursor] where parameters[name] != nil {
            throw Problem(.badRequest, "\(name.rawValue) can only be used with the history parameter")
        }
        var query = KeyQuery(key: key)
        query.revision = try parameters.revision(.rev)
        let at = try instant(parameters)
        query.meta = try parameters.flag(.meta)
        query.after = try parameters.revision(.after, orZero: true)
        query.ifNoneMatch = try EntityTags.read("if-none-match", of: request.http)
        query.ifMatch = try EntityTags.read("if-match", of: request.http)
        if query.after != nil && query.ifNoneMatch != nil {
            throw Problem(.badRequest, "after and If-None-Match are mutually exclusive")
        }
        try parameters.reject(.wait, .after, with: .rev)
        let isConditional = query.after != nil || query.ifNoneMatch != nil
        return .read(
            ReadPlan(
                target: .key(query), freshness: try freshness(parameters),
                wait: try wait(parameters, isConditional: isConditional && at == nil), traits: request.traits,
                at: at))
    }

    private func history(of key: [UInt8], _ request: RequestContext) throws(Problem) -> ReadPlan {
        let parameters = request.parameters
        try parameters.reject(.meta, .wait, .after, with: .history)
        let at = try instant(parameters)
        var last = try parameters.revision(.rev)
        var after: Revision?
        if let cursor = parameters[.cursor] {
            try parameters.reject(.rev, .at, with: .cursor)
            let position = CursorPosition(cursor, of: fnv1a(key))
            guard let position, case .history(let revision) = position.anchor else {
                throw parameters.invalid(.cursor, cursor, "must be the 'next' value from this key's history")
            }
            after = revision
            if position.revision > .zero { last = position.revision }
        }
        let query = HistoryQuery(
            key: key, limit: try limit(parameters) ?? settings.limits.pageCount, after: after,
            last: last, link: PageLink(request.http))
        return ReadPlan(
            target: .history(query), freshness: try freshness(parameters), wait: nil, traits: request.traits,
            at: at)
    }

    /// Parses the `at` parameter, the past wall-clock time to read at; nil if it is absent.
    private func instant(_ parameters: Parameters) throws(Problem) -> WallTime? {
        try parameters.reject(.rev, .wait, .after, with: .at)
        return try parameters.instant(.at)
    }

    func planList(_ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        let (range, prefixCount) = try range(parameters)
        var query = RangeQuery(range: range, link: PageLink(request.http))
        query.prefixCount = prefixCount
        query.maxBytes = request.http.fieldText("parley-page-bytes").flatMap { Int($0) } ?? .max
        query.layout = request.http.fieldText("parley-page-layout").flatMap { UInt64($0) }
        query.revision = try parameters.revision(.rev)
        let at = try instant(parameters)
        query.since = try parameters.revision(.since, orZero: true)
        query.after = try parameters.revision(.after, orZero: true)
        try parameters.reject(.keys, .delimiter, .limit, .cursor, .sort, .order, .since, with: .count)
        try parameters.reject(.wait, .after, with: .rev)
        try parameters.reject(.wait, .after, with: .cursor)
        try parameters.reject(.sort, .order, .since, with: .delimiter)
        if try parameters.flag(.count) {
            query.content = .count
        } else if try parameters.flag(.keys) {
            query.content = .keys
        }
        enum Order: String { case asc, desc }
        query.sort =
            try parameters.choice(
                .sort, of: RangeQuery.Sort.self, expected: "key, revision, create, version or value") ?? .key
        query.descending = try parameters.choice(.order, of: Order.self, expected: "asc or desc") == .desc
        try readDelimiter(parameters, into: &query)
        let isLines = request.traits.flags.contains(.lines)
        query.limit = try limit(parameters) ?? (isLines ? nil : settings.limits.pageCount)
        if query.limit == nil, query.sort != .key || query.descending || query.delimiter != nil {
            throw Problem(
                .badRequest,
                "an NDJSON listing needs limit when it uses delimiter or is not in ascending key order")
        }
        if let cursor = parameters[.cursor] {
            guard let position = CursorPosition(cursor, of: query.fingerprint), position.isValid(query) else {
                throw parameters.invalid(.cursor, cursor, "must be the 'next' value from the same list")
            }
            try parameters.reject(.rev, .at, with: .cursor)
            query.position = position
            query.revision = position.revision
        }
        return .read(
            ReadPlan(
                target: .range(query), freshness: try freshness(parameters),
                wait: try wait(parameters, isConditional: query.after != nil), traits: request.traits, at: at)
        )
    }

    private func readDelimiter(_ parameters: Parameters, into query: inout RangeQuery) throws(Problem) {
        guard let delimiter = parameters[.delimiter] else { return }
        guard delimiter.count <= 64 else {
            throw parameters.invalid(.delimiter, delimiter, "must be 1 to 64 bytes")
        }
        query.delimiter = delimiter
    }

    /// Parses `wait`, the long-poll timeout. It applies only to a conditional read, which waits for a change
    /// from the version that the client has.
    private func wait(_ parameters: Parameters, isConditional: Bool) throws(Problem) -> Instant.TimeAmount? {
        let maximum = settings.limits.maximumWait
        if let wait = try parameters.duration(.wait, maximum: maximum) {
            guard isConditional else {
                throw Problem(
                    .badRequest, "wait needs after= or If-None-Match to define which change to wait for")
            }
            return wait
        }
        return isConditional ? parameters.preferredWait.map { min($0, maximum) } : nil
    }
}
