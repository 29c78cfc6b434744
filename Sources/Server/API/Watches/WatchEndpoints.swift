// Watch routes, and the parsing of their key ranges, start revision and stream format.

import HTTP
import JSON
import Primitives
import Store
public import Watches

extension RouteEntry {
    static let watching: [RouteEntry] = [
        RouteEntry(
            "watch", .get, "/watch", .watch(.kv, .some),
            [.key] + Parameter.range + Parameter.watching + Parameter.freshness
        ) { api, request throws(Problem) in
            try api.planWatch(request)
        }
        .countedAsWatch()
        .parameter(.wait, .streamDuration)
        .errors(.badKey, .compacted, .tooManyWatchers),
        RouteEntry("watchMany", .post, "/watch", .watch(.kv, .some), Parameter.watching + Parameter.freshness)
        { api, request throws(Problem) in
            try api.planWatches(request)
        }
        .countedAsWatch()
        .readingBody()
        .parameter(.wait, .streamDuration)
        .errors(.badJSON, .invalid, .badKey, .compacted, .tooManyWatchers),
    ]
    .scope(.namespace)
    .plannedOnAnyThread()
}

/// A request for a stream of key changes.
public struct WatchQuery: Sendable {
    /// The watch to start, which has at least one range.
    public let request: WatchRequest
    /// The last revision that the client received, if the client is resuming a stream.
    var lastSeenRevision: Revision?
    /// The position from which the client resumes, which may be that of several shards.
    var position: StreamPosition?
}

extension HTTPAPI {
    func planWatch(_ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        try parameters.reject(.prefix, .start, .end, with: .key)
        var part = try options(of: parameters)
        if let key = parameters[.key] {
            part.range = .only(try checked(key: key))
        } else {
            part.range = try range(parameters).range
        }
        return try planWatch([part], request)
    }

    func planWatches(_ request: RequestContext) throws(Problem) -> Plan {
        try expectJSON(request.http)
        let parts = try WatchReader.read(
            request.http.body, defaults: try options(of: request.parameters), limits: settings.limits)
        return try planWatch(parts, request)
    }

    /// Parses the options that apply to every range.
    private func options(of parameters: Parameters) throws(Problem) -> WatchRange {
        var part = WatchRange(range: .all)
        part.only = try parameters.choice(.only, of: WatchRange.Kind.self, expected: "put or delete")
        part.isKeysOnly = try parameters.flag(.keys)
        part.withPrevious = try parameters.flag(.prev)
        return part
    }

    private func planWatch(_ parts: [WatchRange], _ requestContext: RequestContext) throws(Problem) -> Plan {
        let parameters = requestContext.parameters
        let format: WatchFormat = prefersEventStream(requestContext.http) ? .events : .lines
        let (start, resumed) = (try start(parameters), try resumption(requestContext))
        var request = WatchRequest(
            filter: WatchFilter(parts: parts, format: format),
            start: resumed.map { .from($0.last.next) } ?? start)
        (request.maxRevisions, request.wait) = try streamEnd(parameters)
        if let interval = try parameters.duration(.bookmarks, maximum: .seconds(3600)) {
            guard interval >= .milliseconds(100) else {
                throw Problem(.badDuration, "bookmarks must be at least 100ms")
                    .with("parameter", .text(Parameter.bookmarks.rawValue))
            }
            request.bookmarkInterval = interval
        }
        return .read(
            ReadPlan(
                target: .watch(
                    WatchQuery(request: request, lastSeenRevision: resumed?.last, position: resumed?.position)
                ),
                freshness: try freshness(parameters), wait: nil, traits: requestContext.traits))
    }

    private func hasPosition(_ parameters: Parameters) throws(Problem) -> Bool {
        try parameters.text(.from).flatMap { StreamPosition($0) } != nil
    }

    /// Parses the start of a stream that does not resume.
    private func start(_ parameters: Parameters) throws(Problem) -> WatchRequest.Start {
        if try hasPosition(parameters) { return .now }
        if let text = parameters[.from], decimal(text) ?? 0 == 0 {
            throw parameters.invalid(
                .from, text, "must be a 'position' from a watch, or a revision of 1 or more")
        }
        try parameters.reject(.from, with: .snapshot)
        if try parameters.flag(.snapshot) { return .snapshot }
        return try parameters.revision(.from).map { .from($0) } ?? .now
    }

    /// Returns the last revision that a resuming client has received, and its position if it has sent one.
    private func resumption(_ request: RequestContext) throws(Problem) -> (
        last: Revision, position: StreamPosition?
    )? {
        let hasID: Bool = request.http.field("last-event-id") != nil
        guard try hasPosition(request.parameters) || hasID else { return nil }
        if let position = try position(request) {
            return (Revision(max(1, position.numbers[0]) - 1), position)
        }
        return try lastSeen(request).map { ($0, nil) }
    }

    /// Parses a revision in `Last-Event-ID`.
    private func lastSeen(_ request: RequestContext) throws(Problem) -> Revision? {
        guard let last = request.http.field("last-event-id") else { return nil }
        guard let revision = decimal(Array(last)), revision < .max else {
            throw Problem(
                .badRequest, "Last-Event-ID must be an event id from a watch stream, not '\(readable(last))'"
            )
            .with("header", .text("Last-Event-ID"))
        }
        return Revision(revision)
    }
}

/// Parses `{"watches":[{"id":"x","prefix":"a/"},…]}`.
private struct WatchReader {
    /// The maximum number of ranges per stream.
    static let maxRanges = 128
    static let maxIDBytes = 128

    private static let names = ["id", "key", "key_b64", "prefix", "start", "end", "only", "keys", "prev"]

    private var reader: JSONReader
    private let defaults: WatchRange
    private let limits: HTTPAPI.Limits

    static func read(
        _ json: [UInt8], defaults: WatchRange, limits: HTTPAPI.Limits
    ) throws(Problem) -> [WatchRange] {
        do {
            var reader = WatchReader(reader: try JSONReader(json), defaults: defaults, limits: limits)
            let parts = try reader.watches()
            try reader.reader.finish()
            return parts
        } catch { throw Problem(reading: error, in: json) }
    }

    private mutating func watches() throws -> [WatchRange] {
        var parts: [WatchRange]?
        try reader.beginObject()
        while let name = try reader.nextField() {
            guard name == "watches" else { throw Problem.unknownMember(name, among: ["watches"]) }
            var list: [WatchRange] = []
            try reader.beginArray()
            while try reader.nextElement() {
                guard list.count < Self.maxRanges else {
                    throw Problem.invalid("watches", "may have at most \(Self.maxRanges) ranges")
                }
                let part = try part(list.count)
                guard !list.contains(where: { $0.id == part.id }) else {
                    throw Problem.invalid(
                        "watches[\(list.count)].id", "'\(part.id ?? "")' is already used by another range")
                }
                list.append(part)
            }
            parts = list
        }
        guard let parts, !parts.isEmpty else { throw Problem.invalid("watches", "needs at least one range") }
        return parts
    }

    private mutating func part(_ index: Int) throws -> WatchRange {
        let path = "watches[\(index)]"
        var part = defaults
        part.id = "\(index)"
        var (key, prefix, start, end): ([UInt8]?, [UInt8]?, [UInt8]?, [UInt8]?)
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "id":
                let id = try reader.string()
                guard id.utf8.count <= Self.maxIDBytes else {
                    throw Problem.invalid(path + ".id", "must be at most \(Self.maxIDBytes) bytes")
                }
                part.id = id
            case "key" where key == nil: key = try reader.bytes()
            case "key_b64" where key == nil: key = try reader.base64()
            case "key", "key_b64": throw Problem.invalid(path, "may have only one of key and key_b64")
            case "prefix": prefix = try reader.bytes()
            case "start": start = try reader.bytes()
            case "end": end = try reader.bytes()
            case "keys": part.isKeysOnly = try reader.bool()
            case "prev": part.withPrevious = try reader.bool()
            case "only":
                guard let only = WatchRange.Kind(rawValue: try reader.string()) else {
                    throw Problem.invalid(path + ".only", "must be put or delete")
                }
                part.only = only
            default: throw Problem.unknownMember(name, under: path + ".", among: Self.names)
            }
        }
        part.range = try range(path, key, prefix, start, end)
        return part
    }

    private func range(
        _ path: String, _ key: [UInt8]?, _ prefix: [UInt8]?, _ start: [UInt8]?, _ end: [UInt8]?
    ) throws -> KeyRange {
        let kinds = [key != nil, prefix != nil, start != nil || end != nil].filter(\.self).count
        guard kinds == 1 else {
            throw Problem.invalid(path, "needs one of key, prefix, or start and end")
        }
        for bytes in [key, prefix, start, end] where bytes?.count ?? 0 > limits.keyBytes {
            throw Problem(.badKey, "a key in \(path) is longer than \(limits.keyBytes) bytes")
        }
        if let key {
            guard !key.isEmpty else { throw Problem(.badKey, "the key of \(path) is empty") }
            return .only(key)
        }
        if let prefix { return .prefix(prefix) }
        let range = KeyRange(start: start ?? [], end: end)
        if range.isEmpty { throw Problem.invalid(path + ".start", "must sort before end") }
        return range
    }
}
