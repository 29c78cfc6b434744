// The route for the audit log, which records changes and rejected requests.

public import HTTP
import JSON
public import Primitives
import Store
public import WatchProtocol

/// A request for a node's audit records.
public struct AuditPlan: Sendable {
    /// Whether the records are listed or streamed.
    public enum Form: Sendable {
        /// List the existing records, up to a maximum count.
        case list(most: Int)
        /// Stream existing and new records until the maximum count or the wait time is reached.
        case follow(WatchFormat, most: Int?, wait: Instant.Span?)
    }

    /// The filter for the records.
    public let query: AuditQuery
    /// Whether the records are listed or streamed.
    public let form: Form
    /// The client's response preferences.
    public let traits: RequestTraits
}

/// A filter for audit records.
public struct AuditQuery: Sendable, Equatable {
    /// Selects this user's records; nil selects all users.
    public var user: String?
    /// Selects records after this ID; nil selects all retained records.
    public var after: TransitionID?

    /// Creates a query.
    public init(user: String? = nil, after: TransitionID? = nil) { (self.user, self.after) = (user, after) }
}

extension RouteEntry {
    static let audit = RouteEntry(
        "audit", .get, "/audit", .admin(.cluster), [.user, .after, .max, .wait]
    ) { api, asked throws(Problem) in
        let parameters = asked.parameters
        var query = AuditQuery(user: try parameters.text(.user))
        query.after = try api.transitionID(parameters.text(.after), "after")
        let last = asked.request.fieldText("last-event-id")
        if query.after == nil { query.after = try api.transitionID(last, "Last-Event-ID") }
        let end = try api.streamEnd(parameters)
        let isStream =
            end.wait != nil || asked.traits.flags.contains(.lines) || api.wantsEvents(asked.request)
        let format = api.wantsEvents(asked.request) ? WatchFormat.events : .lines
        return .audit(
            AuditPlan(
                query: query,
                form: isStream
                    ? .follow(format, most: end.most, wait: end.wait)
                    : .list(most: min(end.most ?? api.settings.limits.pageCount, 1_000)),
                traits: asked.traits))
    }
}

extension NativeAPI {
    /// Renders a list of audit records. `isComplete` is false if some of the requested records are no longer
    /// retained.
    public func render(
        audit records: [AuditRecord], of plan: AuditPlan, isWhole: Bool, context: AnswerContext
    ) -> HTTP.Response {
        json(revision: context.revision, traits: plan.traits, context: context) { json in
            json.beginObject()
            json.name("items")
            json.beginArray()
            for record in records {
                json.beginObject()
                write(record, to: &json)
                json.endObject()
            }
            json.endArray()
            if !isWhole { json.field("missed", true) }
            json.endObject()
        }
    }

    /// Returns the response head of an audit stream.
    public func auditStream(
        _ format: WatchFormat, of plan: AuditPlan, context: AnswerContext
    ) -> HTTP.Response {
        streamHead(format, revision: context.revision, traits: plan.traits, context: context)
    }
}
