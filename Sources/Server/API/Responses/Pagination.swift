// Helpers for write responses and paginated lists.

import HTTP
import JSON
public import Primitives
import Store

/// The items of one page, and the name of the last one if more follow.
struct Page<Item> {
    let items: [Item]
    let last: String?
}

extension Page {
    /// `found` has one item beyond the limit if more follow.
    init(_ found: [Item], limit: Int, named: (Item) -> String) {
        self.init(
            items: Array(found.prefix(limit)), last: found.count > limit ? named(found[limit - 1]) : nil)
    }
}

extension HTTPAPI {
    /// Returns the query for the page that a request's `limit` and `cursor` select.
    func page<Item>(
        of fingerprint: UInt64, _ request: RequestContext,
        write: @escaping @Sendable (Item, ResponseContext, inout JSONWriter) -> Void,
        _ fetch: @escaping @Sendable (Keyspace, _ after: String?, _ limit: Int) throws(Problem) -> Page<Item>
    ) throws(Problem) -> ReadQuery {
        let limit: Int = try limit(request.parameters) ?? settings.limits.pageCount
        let after: String? = try cursorName(request.parameters, in: fingerprint)
        let link: PageLink = PageLink(request.http)
        var query: ReadQuery = .response { api, keyspace, traits, context in
            let page: Page<Item>
            do throws(Problem) { page = try fetch(keyspace, after, limit) } catch {
                return api.problem(error, traits: traits, context: context)
            }
            return api.page(page.last, fingerprint, link, keyspace.revision, traits, context) { json in
                for item in page.items {
                    json.beginObject()
                    write(item, context, &json)
                    json.endObject()
                }
            }
        }
        query.fingerprint = fingerprint
        return query
    }

    /// Renders one page of a list. If `last` is set, the response includes a cursor for the page that starts
    /// after that name.
    func page(
        _ last: String?, _ fingerprint: UInt64, _ link: PageLink, _ revision: Revision,
        _ traits: RequestTraits, _ context: ResponseContext, _ items: (inout JSONWriter) -> Void
    ) -> HTTP.Response {
        let next = last.map {
            CursorPosition(revision: .zero, anchor: .key(Array($0.utf8))).token(for: fingerprint)
        }
        var response = json(revision: revision, traits: traits, context: context) { json in
            json.beginObject()
            json.name("items")
            json.beginArray()
            items(&json)
            json.endArray()
            if let next { json.field("next", next) }
            json.field("revision", revision.rawValue)
            json.endObject()
        }
        if let next { response.addField("Link", link.next(next)) }
        return response
    }

    /// Adds the `Location` header for a newly created resource.
    func addLocation(_ path: String, _ name: String, to response: inout HTTP.Response) {
        var location = Array(path.utf8)
        PercentEncoding.encode(Array(name.utf8), keepingSlashes: false, into: &location)
        response.addField("Location", location)
    }

    func writeResponse(
        _ plan: WritePlan, status: Int = 200, revision: Revision, context: ResponseContext,
        _ members: (inout JSONWriter) -> Void
    ) -> HTTP.Response {
        var response: HTTP.Response
        if plan.traits.flags.contains(.minimal) {
            response = HTTP.Response(status: status)
            addStandardHeaders(to: &response, revision: revision, traits: plan.traits, context: context)
            response.addField("Preference-Applied", "return=minimal" as StaticString)
        } else {
            response = json(status: status, revision: revision, traits: plan.traits, context: context) {
                json in
                json.beginObject()
                members(&json)
                if plan.traits.flags.contains(.explain) { explain(context, to: &json) }
                json.endObject()
            }
        }
        if let requestID = context.requestID {
            response.addField("Parley-Request-Id", requestID.description)
        }
        return response
    }

    static func compacted(_ compact: Revision, _ current: Revision) -> Problem {
        Problem(
            .compacted,
            "the history before revision \(compact) was compacted; the current revision is \(current)"
        )
        .with("compact_revision", .number(compact.rawValue))
        .with("current_revision", .number(current.rawValue))
    }

    /// Returns the error message for a client that has seen a revision that this cluster never reached, as
    /// after a restore from a backup.
    public static func otherHistory(than known: Revision, _ current: Revision) -> String {
        "revision \(known) is in the future or from another history: this cluster has only reached "
            + "\(current). If it was restored or recreated, read the data again"
    }

    /// Returns an error if the client has seen revision `known` but this cluster never reached it, as after a
    /// restore; otherwise nil. Only linearizable reads are checked, because in a stale read this node may
    /// just be behind.
    static func otherHistory(
        than known: Revision, _ current: Revision, _ context: ResponseContext
    ) -> Problem? {
        guard known > current, context.consistency == .linearizable else { return nil }
        return Problem(.futureRevision, otherHistory(than: known, current))
            .with("current_revision", .number(current.rawValue))
    }

    static func future(_ current: Revision) -> Problem {
        Problem(.futureRevision, "the current revision is \(current)")
            .with("current_revision", .number(current.rawValue))
    }
}
