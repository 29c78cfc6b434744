// Responses to key listings.

import HTTP
import JSON
import Primitives
import Store

extension HTTPAPI {
    func render(
        _ query: RangeQuery, keyspace: Keyspace, traits: RequestTraits, context: ResponseContext,
        canWait: Bool
    ) -> ReadResult {
        guard let isChanged = hasChanged(query, keyspace, context) else { return .offload }
        if !isChanged {
            if canWait { return .wait }
            var response = HTTP.Response(status: 304)
            addStandardHeaders(to: &response, revision: keyspace.revision, traits: traits, context: context)
            return .response(response)
        }
        let isPlain = query.sort == .key && !query.descending && query.delimiter == nil
        let isStream = traits.flags.contains(.lines) && query.limit == nil && isPlain
        if !isStream, shouldOffload(scan: query, keyspace, context) { return .offload }
        let revision = query.revision ?? keyspace.revision
        if query.content == .count {
            switch keyspace.countKeys(in: query.range, at: query.revision) {
            case .failure(let error): return .response(render(error, traits: traits, context: context))
            case .success(let count):
                return .response(
                    json(revision: revision, traits: traits, context: context) { json in
                        json.beginObject()
                        json.field("revision", revision.rawValue)
                        json.field("count", count)
                        json.endObject()
                    })
            }
        }
        if isStream {
            return stream(query, revision: revision, keyspace: keyspace, traits: traits, context: context)
        }
        do throws(Problem) {
            let listing = try Listing(
                query, keyspace: keyspace, limits: settings.limits, maxBytes: context.reservedBytes)
            if shouldOffload(listing.rows, withValues: query.content == .items, context) { return .offload }
            let times = LeaseTimes(keyspace, context)
            if context.defersRendering {
                return pending(listing, times, query, revision: revision, traits: traits, context: context)
            }
            return .response(
                render(listing, times, query, revision: revision, traits: traits, context: context))
        } catch {
            return .response(problem(error, traits: traits, context: context))
        }
    }

    private func pending(
        _ listing: Listing, _ times: LeaseTimes, _ query: RangeQuery, revision: Revision,
        traits: RequestTraits, context: ResponseContext
    ) -> ReadResult {
        // The next write would have to copy a state that another thread still holds.
        let times: LeaseTimes = times.resolved(for: listing.rows)
        let bytes: Int =
            listing.rows.reduce(0) { $0 + $1.responseBytes(withValue: query.content == .items) }
            + listing.commonPrefixes.reduce(0) { $0 + $1.count }
        return .pending(bytes: bytes) { [context = context.withoutTimers] in
            render(listing, times, query, revision: revision, traits: traits, context: context)
        }
    }

    /// Whether a key of the range was written or deleted after the client's revision; nil if finding out
    /// takes too long for the event loop.
    private func hasChanged(_ query: RangeQuery, _ keyspace: Keyspace, _ context: ResponseContext)
        -> Bool?
    {
        guard let after = query.after else { return true }
        guard after < keyspace.revision else { return false }
        // If the revisions since `after` were compacted, assume a change rather than risk missing one.
        guard keyspace.readError(at: after) == nil else { return true }
        let changes: Int = (try? keyspace.changeIndices(from: after.next).get().count) ?? 0
        let keys: Int =
            keyspace.countKeys(in: query.range, upTo: changes)
            + keyspace.countTombstones(in: query.range, upTo: changes)
        guard context.isOffloaded || min(keys, changes) <= settings.limits.maxInlineKeys else { return nil }
        if keys < changes, keyspace.isHistoryComplete { return keyspace.lastChange(in: query.range) > after }
        var found: Bool = false
        _ = keyspace.changes(since: after) { change in
            found = change.row.hasKeyIn(query.range)
            return !found
        }
        return found
    }

    private func render(
        _ listing: Listing, _ times: LeaseTimes, _ query: RangeQuery, revision: Revision,
        traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        let next = listing.next.map {
            CursorPosition(revision: revision, anchor: $0).token(for: query.fingerprint)
        }
        var response: HTTP.Response
        if traits.flags.contains(.lines) {
            response = lineHead(revision: revision, traits: traits, context: context)
            var json = JSONWriter(capacity: 64 * listing.rows.count)
            for row in listing.rows {
                write(row, withValue: query.content == .items, times, to: &json)
                json.lineEnd()
            }
            for prefix in listing.commonPrefixes {
                json.beginObject()
                json.bytesField("common_prefix", prefix)
                json.endObject()
                json.lineEnd()
            }
            response.body = json.take()
        } else {
            response = json(revision: revision, traits: traits, context: context) { json in
                write(listing, times, query, revision: revision, next: next, to: &json)
            }
        }
        if let next { response.addField("Link", query.link.next(next)) }
        return response
    }

    private func write(
        _ listing: Listing, _ times: LeaseTimes, _ query: RangeQuery, revision: Revision, next: String?,
        to json: inout JSONWriter
    ) {
        json.reserve(for: listing.rows, withValues: query.content == .items)
        json.beginObject()
        json.field("revision", revision.rawValue)
        json.field("count", listing.rows.count + listing.commonPrefixes.count)
        json.name("items")
        json.beginArray()
        let rows: Span<Row> = listing.rows.span
        for index in rows.indices {
            // Loading a later value overlaps with rendering this one.
            if query.content == .items, index + 3 < rows.count { rows[index + 3].prefetch() }
            write(rows[index], withValue: query.content == .items, times, to: &json)
        }
        json.endArray()
        if query.delimiter != nil {
            json.name("common_prefixes")
            json.beginArray()
            for prefix in listing.commonPrefixes { json.bytesElement(prefix) }
            json.endArray()
        }
        if let next { json.field("next", next) }
        json.endObject()
    }

    private func lineHead(
        revision: Revision, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        var response = HTTP.Response(status: 200, contentType: "application/x-ndjson", body: [])
        response.addField("X-Content-Type-Options", "nosniff" as StaticString)
        response.addField("Cache-Control", "no-store" as StaticString)
        addStandardHeaders(to: &response, revision: revision, traits: traits, context: context)
        return response
    }

    private func stream(
        _ query: RangeQuery, revision: Revision, keyspace: Keyspace, traits: RequestTraits,
        context: ResponseContext
    ) -> ReadResult {
        if let requested = query.revision, case .failure(let error) = keyspace.row([0], at: requested) {
            return .response(render(error, traits: traits, context: context))
        }
        var after: [UInt8]?
        if case .key(let key)? = query.position?.anchor { after = key }
        let head = lineHead(revision: revision, traits: traits, context: context)
        let lines = RangeLines(
            api: self, keyspace: keyspace, times: LeaseTimes(keyspace, context), range: query.range,
            revision: query.revision, after: after, since: query.since, withValues: query.content == .items)
        return .stream(head, lines)
    }
}

extension Row {
    /// Whether the key is in `range`. Does not copy the key.
    func hasKeyIn(_ range: KeyRange) -> Bool {
        unsafe withKey { key in unsafe range.contains(key) }
    }
}

extension JSONWriter {
    /// Writes bytes as an array element: a string if they are valid UTF-8, otherwise an object with their
    /// Base64.
    mutating func bytesElement(_ bytes: [UInt8]) {
        if let text = String(validating: bytes, as: UTF8.self) { return string(text) }
        beginObject()
        bytesField("prefix", bytes)
        endObject()
    }
}

/// Produces a long NDJSON listing in chunks, all from one snapshot of the store.
public struct RangeLines: Sendable {
    private let api: HTTPAPI
    private let keyspace: Keyspace
    private let times: LeaseTimes
    private let range: KeyRange
    private let revision: Revision?
    private let since: Revision?
    private let withValues: Bool
    private var after: [UInt8]?
    private var isDone = false

    init(
        api: HTTPAPI, keyspace: Keyspace, times: LeaseTimes, range: KeyRange, revision: Revision?,
        after: [UInt8]?, since: Revision?, withValues: Bool
    ) {
        self.times = times
        self.api = api
        self.keyspace = keyspace
        self.range = range
        self.revision = revision
        self.after = after
        self.since = since
        self.withValues = withValues
    }

    /// Whether the next chunk may take long, because a read of the past skips any number of keys.
    package var isSlow: Bool { !isDone && revision.map { $0 < keyspace.revision } == true }

    /// Returns the next chunk of about `bytes` bytes, or nil at the end. A chunk is empty if none of the
    /// scanned keys matched.
    public mutating func next(atLeast bytes: Int = 64 << 10) -> [UInt8]? {
        if isDone { return nil }
        var json = JSONWriter(capacity: bytes + 1024)
        var last: Row?
        var isChunkFull = false
        var scanned = 0
        let result = keyspace.forEach(in: range, at: revision, after: after, withValues: withValues) {
            row in
            last = row
            scanned += 1
            isChunkFull = scanned == Self.maxKeysPerChunk
            if let since, row.modRevision <= since { return !isChunkFull }
            api.write(row, withValue: withValues, times, to: &json)
            json.lineEnd()
            isChunkFull = isChunkFull || json.bytes.count >= bytes
            return !isChunkFull
        }
        if case .failure(let error) = result {
            isDone = true
            return line(error)
        }
        after = last?.key ?? after
        isDone = !isChunkFull
        let lines = json.take()
        return lines.isEmpty && isDone ? nil : lines
    }

    /// The maximum number of keys scanned per chunk.
    private static var maxKeysPerChunk: Int { 10_000 }

    /// Renders a mid-stream error as the last line. The snapshot is immutable, so only a revision outside its
    /// bounds can cause one.
    private func line(_ error: ReadError) -> [UInt8] {
        let problem =
            switch error {
            case .compacted(let compact, let current): HTTPAPI.compacted(compact, current)
            case .future(let current): HTTPAPI.future(current)
            }
        var json = JSONWriter()
        json.beginObject()
        json.name("error")
        api.write(problem, context: nil, to: &json)
        json.endObject()
        json.lineEnd()
        return json.take()
    }
}
