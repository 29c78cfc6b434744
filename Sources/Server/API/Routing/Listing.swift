// Selects the rows of one page of a key listing, and the start of the next page.

import Primitives
import Store

/// One page of a list.
struct Listing {
    private(set) var rows: [Row] = []
    private(set) var commonPrefixes: [[UInt8]] = []
    /// Where the next page begins; nil if this is the last.
    private(set) var next: CursorPosition.Anchor?

    init(_ query: RangeQuery, keyspace: Keyspace, limits: HTTPAPI.Limits, maxBytes: Int = .max)
        throws(Problem)
    {
        let limit = query.limit ?? limits.maximumPageCount
        if let delimiter = query.delimiter {
            try fold(query, by: delimiter, limit: limit, keyspace: keyspace)
        } else if query.sort == .key {
            try page(query, limit: limit, keyspace: keyspace)
        } else {
            try sort(query, limit: limit, maximum: limits.sortedCount, keyspace: keyspace)
        }
        truncate(to: min(limits.pageBytes, maxBytes, max(1, query.maxBytes)), query)
    }

    /// Cuts the page down to `bytes` bytes. The remaining rows go on the next page.
    private mutating func truncate(to bytes: Int, _ query: RangeQuery) {
        let fitting = rows.page(bytes: bytes) {
            $0.responseBytes(withValue: query.content == .items, countsEscapes: $1)
        }
        guard fitting.count < rows.count, let last = fitting.last?.key else { return }
        rows = fitting
        if query.delimiter != nil || query.sort == .key {
            commonPrefixes.removeAll { last.lexicographicallyPrecedes($0) }
            next = .key(last)
        } else if case .offset(let start)? = query.position?.anchor {
            next = .offset(start + fitting.count)
        } else {
            next = .offset(fitting.count)
        }
    }

    private mutating func fold(
        _ query: RangeQuery, by delimiter: [UInt8], limit: Int, keyspace: Keyspace
    ) throws(Problem) {
        let page = try keyspace.listDelimited(
            query.range, by: delimiter, skipping: query.prefixCount, at: query.revision, limit: limit,
            after: query.position?.key
        ).orProblem()
        rows = page.rows
        commonPrefixes = page.commonPrefixes
        next = page.next.map { .key($0) }
    }

    private mutating func page(
        _ query: RangeQuery, limit: Int, keyspace: Keyspace
    ) throws(Problem) {
        guard let since = query.since else {
            let page = try keyspace.range(
                query.range, at: query.revision, limit: limit, after: query.position?.key,
                descending: query.descending, prefetchesValues: false
            ).orProblem()
            rows = page.rows
            if page.more, let last = rows.last { next = .key(last.key) }
            return
        }
        var found: [Row] = []
        var more = false
        try keyspace.forEach(
            in: query.range, at: query.revision, after: query.position?.key, descending: query.descending,
            withValues: false
        ) { row in
            if row.modRevision <= since { return true }
            if found.count == limit {
                more = true
                return false
            }
            found.append(row)
            return true
        }.orProblem()
        rows = found
        if more, let last = rows.last { next = .key(last.key) }
    }

    /// Builds a page that is sorted by something other than the key. That needs the whole range in memory, so
    /// the range may have at most `maximum` keys.
    private mutating func sort(
        _ query: RangeQuery, limit: Int, maximum: Int, keyspace: Keyspace
    ) throws(Problem) {
        var found: [Row] = []
        var tooMany = false
        let since = query.since ?? .zero
        try keyspace.forEach(
            in: query.range, at: query.revision, withValues: query.sort == .value
        ) { row in
            if row.modRevision <= since { return true }
            tooMany = found.count == maximum
            if !tooMany { found.append(row) }
            return !tooMany
        }.orProblem()
        guard !tooMany else {
            throw Problem(
                .invalid,
                """
                the range has more than \(maximum) keys, too many to sort by \(query.sort.rawValue); narrow \
                the range
                """
            ).with("errors", .errors([.init(field: "sort", message: "the range has too many keys")]))
        }
        var start = 0
        if case .offset(let offset)? = query.position?.anchor { start = min(offset, found.count) }
        var order: RangeRead = RangeRead(query.range)
        order.sortTarget = Self.target(of: query.sort)
        order.isDescending = query.descending
        order.limit = start + min(limit, found.count)
        rows = Array(order.sorted(found).dropFirst(start))
        if start + rows.count < found.count { next = .offset(start + rows.count) }
    }

    private static func target(of sort: RangeQuery.Sort) -> RangeRead.SortTarget {
        switch sort {
        case .key: .key
        case .revision: .modRevision
        case .create: .createRevision
        case .version: .version
        case .value: .value
        }
    }
}

extension CursorPosition {
    /// The key to resume after, if the listing is in key order.
    var key: [UInt8]? {
        guard case .key(let key) = anchor else { return nil }
        return key
    }
}

extension Result where Failure == ReadError {
    /// Returns the value, or throws the read error as an HTTP error (`Problem`).
    func orProblem() throws(Problem) -> Success {
        switch self {
        case .success(let value): return value
        case .failure(.compacted(let compact, let current)): throw HTTPAPI.compacted(compact, current)
        case .failure(.future(let current)): throw HTTPAPI.future(current)
        }
    }
}
