// Encodes watch streams. Everything that a client receives, except errors, is written here.

import JSON
import Primitives
import Store

/// The changes of one revision that are sent together on a stream. Each change is paired with the index of
/// the watched range that it matched.
struct Selection: Hashable, Sendable {
    struct Hit: Hashable, Sendable {
        var part: Int
        /// The change's index in the store's event log.
        var changeIndex: Int
    }

    /// The matching changes, ordered by watched range and then by key.
    var hits: [Hit] = []
    /// Whether more of the same revision follows in another chunk.
    var more = false
}

struct WatchEncoder: Sendable {
    /// The history that positions name.
    var history: UInt32?
    /// Whether the store is a shard. Release 0.5.0 would add a second position to the lines that it merges,
    /// so a shard sends only positions with a history, which that release never sees.
    var isShard: Bool = false

    /// The approximate size of a line without its changes.
    private static let lineOverhead: Int = 140

    /// Encodes changes of one revision, one line per matching watched range. All lines of a revision except
    /// the last have `more` set, so that a client can tell when it has the whole revision.
    func lines(
        _ selection: Selection, of revision: Revision, for filter: WatchFilter, in keyspace: Keyspace
    ) -> [UInt8] {
        var output: [UInt8] = []
        output.reserveCapacity(Self.lineOverhead + keyspace.cost(of: selection, for: filter))
        var rest = selection.hits[...]
        while let first = rest.first {
            let end = rest.firstIndex { $0.part != first.part } ?? rest.endIndex
            let part = filter.parts[first.part]
            let hits = rest[rest.startIndex..<end]
            rest = rest[end...]
            let more = selection.more || !rest.isEmpty
            let time = keyspace.change(at: first.changeIndex).time
            line("change", id: more ? nil : revision, filter.format, to: &output) { json in
                head(revision, time, part.id, to: &json)
                json.name(plain: "events")
                json.beginArray()
                for hit in hits { event(at: hit.changeIndex, of: part, in: keyspace, to: &json) }
                json.endArray()
                if more { json.field("more", true) }
            }
        }
        return output
    }

    /// Encodes a line without changes that ends a revision. It is needed when the previous line had `more`
    /// set but no further change matched.
    func end(of revision: Revision, for filter: WatchFilter) -> [UInt8] {
        var output: [UInt8] = []
        line("change", id: revision, filter.format, to: &output) { json in
            head(revision, nil, filter.parts[filter.parts.count - 1].id, to: &json)
            json.name(plain: "events")
            json.beginArray()
            json.endArray()
        }
        return output
    }

    /// Writes one change.
    private func event(
        at changeIndex: Int, of part: WatchRange, in keyspace: Keyspace, to json: inout JSONWriter
    ) {
        let change = keyspace.change(at: changeIndex)
        json.beginObject()
        json.name(plain: "type")
        json.string(change.isDelete ? "delete" : "put")
        contents(of: change.row, withValue: !change.isDelete && !part.isKeysOnly, to: &json)
        if !change.isDelete {
            metadata(of: change.row, to: &json)
        } else {
            json.field("cause", change.row.lease.map { "lease:\($0)" } ?? "user")
        }
        if part.withPrevious, let previous = keyspace.previousRow(at: changeIndex) {
            json.name("prev")
            item(previous, withValue: !part.isKeysOnly, to: &json)
        }
        json.endObject()
    }

    /// Encodes part of the snapshot of current keys with which a stream starts.
    func items(
        _ rows: [Row], at revision: Revision, of part: WatchRange, _ format: WatchFormat
    ) -> [UInt8] {
        var output: [UInt8] = []
        line("change", id: nil, format, to: &output) { json in
            head(revision, nil, part.id, to: &json)
            json.name("items")
            json.beginArray()
            for row in rows { item(row, withValue: !part.isKeysOnly, to: &json) }
            json.endArray()
            json.field("snapshot", true)
            json.field("more", true)
        }
        return output
    }

    private func item(_ row: Row, withValue: Bool, to json: inout JSONWriter) {
        json.beginObject()
        contents(of: row, withValue: withValue, to: &json)
        json.field("revision", row.modRevision.rawValue)
        metadata(of: row, to: &json)
        json.endObject()
    }

    private func contents(of row: Row, withValue: Bool, to json: inout JSONWriter) {
        // Safe: the row keeps the bytes alive.
        withExtendedLifetime(row) {
            let key: UnsafeBufferPointer<UInt8> = unsafe row.fields.key
            let value: UnsafeBufferPointer<UInt8> = unsafe row.fields.value
            unsafe json.bytesField(plain: "key", key)
            if withValue { unsafe json.bytesField(plain: "value", value) }
        }
    }

    private func metadata(of row: Row, to json: inout JSONWriter) {
        json.name(plain: "create_revision")
        json.number(row.createRevision.rawValue)
        json.name(plain: "version")
        json.number(row.version)
        if let lease = row.lease { json.field("lease", lease) }
    }

    /// Encodes a bookmark: a progress notification that all changes up to `revision` have been sent.
    func bookmark(
        _ revision: Revision, at wall: WallTime, _ format: WatchFormat, endsSnapshot: Bool = false
    ) -> [UInt8] {
        var output: [UInt8] = []
        line("bookmark", id: revision, format, to: &output) { json in
            json.field("bookmark", revision)
            if endsSnapshot { json.field("snapshot_end", true) }
            json.field("time", wall.rfc3339)
        }
        return output
    }

    /// Encodes the heartbeat of a stream that starts at a future revision. Other streams send a progress
    /// bookmark instead, but this one has no progress to report yet.
    func waiting(for revision: Revision, at wall: WallTime, _ format: WatchFormat) -> [UInt8] {
        guard format == .lines else { return Array(": hb\n\n".utf8) }
        var output: [UInt8] = []
        line("", id: nil, format, to: &output) { json in
            json.field("waiting_for", revision)
            json.field("time", wall.rfc3339)
        }
        return output
    }

    /// Encodes the shutdown message. `revision` is the last one that was sent completely.
    func bye(after revision: Revision?, at wall: WallTime, _ format: WatchFormat) -> [UInt8] {
        var output: [UInt8] = []
        if format == .events { output += Array("retry: 1000\n".utf8) }
        line("bye", id: revision, format, to: &output) { json in
            json.field("bye", "shutting_down")
            if let revision { json.field("bookmark", revision) }
            json.field("time", wall.rfc3339)
        }
        return output
    }

    private func head(
        _ revision: Revision, _ time: WallTime?, _ id: String?, to json: inout JSONWriter
    ) {
        if let id { json.field("watch", id) }
        json.name(plain: "revision")
        json.number(revision.rawValue)
        guard let time else { return }
        json.name(plain: "time")
        json.string(time.rfc3339)
    }

    /// Writes one line. `id` is the revision that the line completes, if any.
    private func line(
        _ event: String, id: Revision?, _ format: WatchFormat, to output: inout [UInt8],
        _ members: (inout JSONWriter) -> Void
    ) {
        var position: StreamPosition?
        if let id, history != nil || !isShard {
            position = StreamPosition([id.next.rawValue], history: history)
        }
        if format == .events {
            if let position, history != nil {
                output += "id: \(position)\n".utf8
            } else if let id {
                output += "id: \(id)\n".utf8
            }
            output += "event: \(event)\ndata: ".utf8
        }
        var json = JSONWriter(continuing: exchange(&output, with: []))
        format.write(to: &json, members)
        output = json.take()
        position?.add(toLastItemOf: &output, format)
    }
}
