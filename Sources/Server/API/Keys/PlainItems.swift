// Fast paths for the JSON of keys that need no escaping. They produce the same bytes as `JSONWriter`'s
// general methods.

import JSON
import Primitives
import Store

/// An upper bound for the size of an item's JSON without its key and value.
private let itemOverhead = 128

extension PutOutcome {
    /// Renders the response to a put, or returns nil if the fast path does not apply.
    func plainBody(key: [UInt8]) -> [UInt8]? {
        guard previous == nil, lease == nil, JSONWriter.isPlain(key.span) else { return nil }
        var body: [UInt8] = []
        body.append(atMost: key.count + itemOverhead) {
            $0.text("{\"key\":\"")
            $0.bytes(key.span)
            $0.endItem(revision, created: createRevision, version: version)
            $0.text("\n")
        }
        return body
    }
}

extension JSONWriter {
    /// Makes room for the items of a listing.
    mutating func reserve(for rows: [Row], withValues: Bool) {
        reserve(rows.reduce(256) { $0 + $1.keyCount + (withValues ? $1.valueCount : 0) + itemOverhead })
    }

    /// Writes an item of a listing, or returns false if the fast path does not apply.
    mutating func writePlain(_ row: Row, withValue: Bool) -> Bool {
        // Safe: the row outlives its fields.
        defer { withExtendedLifetime(row) {} }
        let fields: Row.Fields = unsafe row.fields
        let (key, value) = unsafe (fields.key, fields.value)
        let size = key.count + (withValue ? value.count : 0) + itemOverhead
        // A larger item would not be assembled on the stack.
        guard !isPretty, unsafe !fields.hasMetadata, size <= 1024, unsafe Self.isPlain(key.span),
            unsafe !withValue || Self.isPlain(value.span)
        else { return false }
        raw(atMost: size) {
            $0.text("{\"key\":\"")
            unsafe $0.bytes(key.span)
            if withValue {
                $0.text("\",\"value\":\"")
                unsafe $0.bytes(value.span)
            }
            unsafe $0.endItem(fields.modRevision, created: fields.createRevision, version: fields.version)
        }
        return true
    }
}

extension ByteBuilder {
    /// Closes the open string, and writes the last members of an item.
    fileprivate mutating func endItem(_ revision: Revision, created: Revision, version: UInt64) {
        text("\",\"revision\":")
        decimal(revision.rawValue)
        text(",\"create_revision\":")
        decimal(created.rawValue)
        text(",\"version\":")
        decimal(version)
        text("}")
    }
}
