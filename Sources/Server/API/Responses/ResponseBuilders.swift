// Helpers for building common responses.

import HTTP
import JSON
import Primitives
import Store

extension HTTPAPI {
    /// Returns a response whose body is the JSON document that `write` produces.
    func json(
        status: Int = 200, revision: Revision, traits: RequestTraits, context: ResponseContext,
        _ write: (inout JSONWriter) -> Void
    ) -> HTTP.Response {
        var json = JSONWriter(pretty: traits.flags.contains(.pretty))
        write(&json)
        json.lineEnd()
        var response = HTTP.Response(status: status, contentType: "application/json", body: json.take())
        response.addField("Cache-Control", "no-store" as StaticString)
        addStandardHeaders(to: &response, revision: revision, traits: traits, context: context)
        return response
    }

    /// Returns a plain-text response.
    func text(
        _ text: String, status: Int = 200, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        var response = HTTP.Response(
            status: status, contentType: "text/plain; charset=utf-8", body: Array(text.utf8))
        response.addField("X-Content-Type-Options", "nosniff" as StaticString)
        response.addField("Cache-Control", "no-store" as StaticString)
        addStandardHeaders(to: &response, revision: context.revision, traits: traits, context: context)
        return response
    }

    /// Adds the entity tag of a revision.
    func addETag(_ revision: Revision, to response: inout HTTP.Response) {
        response.addField("ETag", revision.rawValue, isQuoted: true)
    }

    /// Writes a key with its value and metadata, as an object member or an array element.
    func write(_ item: Item, named name: String? = nil, to json: inout JSONWriter) {
        if let name { json.name(name) }
        json.beginObject()
        json.bytesField("key", item.key)
        json.bytesField("value", item.value)
        json.field("revision", item.modRevision.rawValue)
        json.field("create_revision", item.createRevision.rawValue)
        json.field("version", item.version)
        if let lease = item.lease { json.field("lease", lease) }
        json.endObject()
    }

    /// Writes one row of a listing.
    func write(_ row: Row, withValue: Bool, _ times: LeaseTimes, to json: inout JSONWriter) {
        if json.writePlain(row, withValue: withValue) { return }
        json.beginObject()
        json.bytesField("key", row.key)
        if withValue { json.bytesField("value", row.value) }
        if let type = row.type { json.field("content_type", type) }
        let flags: UInt64 = row.attributes.flags
        if flags != 0 { json.field("consul_flags", flags) }
        json.field("revision", row.modRevision.rawValue)
        json.field("create_revision", row.createRevision.rawValue)
        json.field("version", row.version)
        if let lease = row.lease {
            json.field("lease", lease)
            let expiry: LeaseTimes.Expiry = times.expiry(lease)
            if let remaining = expiry.remainingMilliseconds { json.field("remaining_ms", remaining) }
            if expiry.keepsKeys { json.field("expires", false) }
        }
        json.endObject()
    }
}
