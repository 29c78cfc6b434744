// The route for the audit log, which records changes and rejected requests.

public import HTTP
import JSON
public import Primitives
import Store
public import WatchProtocol

/// A request for a node's audit records.
public struct AuditPlan: Sendable {
    /// Whether the records are listed or streamed.
    public enum Mode: Sendable {
        /// List the existing records, up to a maximum count.
        case list(maximum: Int)
        /// Stream existing and new records until the maximum count or the wait time is reached.
        case follow(WatchFormat, maximum: Int?, wait: Instant.TimeAmount?)
    }

    /// The filter for the records.
    public let query: AuditQuery
    /// Whether the records are listed or streamed.
    public let mode: Mode
    /// The client's response preferences.
    public let traits: RequestTraits
}

/// A filter for audit records.
public struct AuditQuery: Sendable, Equatable {
    /// Selects this user's records; nil selects all users.
    public var user: String?
    /// Selects records after this ID; nil selects all retained records.
    public var after: TransitionID?
    /// The position from which a stream resumes. It overrides ``after``.
    public var position: StreamPosition?

    /// Creates a filter for audit records.
    public init(user: String? = nil, after: TransitionID? = nil) { (self.user, self.after) = (user, after) }
}

extension RouteEntry {
    static let audit = RouteEntry(
        "audit", .get, "/audit", .admin(.cluster), [.user, .from, .after, .max, .wait]
    ) { api, request throws(Problem) in
        let parameters = request.parameters
        var query = AuditQuery(user: try parameters.text(.user))
        query.after = try api.transitionID(parameters.text(.after), "after")
        query.position = try api.position(request)
        if query.position == nil, let last = request.http.fieldText("last-event-id") {
            query.after = try api.transitionID(last, "Last-Event-ID")
        }
        let end = try api.streamEnd(parameters)
        let isStream =
            end.wait != nil || query.position != nil || request.traits.flags.contains(.lines)
            || api.prefersEventStream(request.http)
        let format = api.prefersEventStream(request.http) ? WatchFormat.events : .lines
        return .audit(
            AuditPlan(
                query: query,
                mode: isStream
                    ? .follow(format, maximum: end.most, wait: end.wait)
                    : .list(maximum: min(end.most ?? api.settings.limits.pageCount, 1_000)),
                traits: request.traits))
    }
    .parameter(.wait, .streamDuration)
    .parameter(.after, .streamPosition)
    .errors(.compacted, .tooManyWatchers)
}

extension HTTPAPI {
    /// Renders a list of audit records. `isComplete` is false if some of the requested records are no longer
    /// retained.
    public func render(
        audit records: [AuditRecord], of plan: AuditPlan, isComplete: Bool, context: ResponseContext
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
            if !isComplete { json.field("missed", true) }
            json.endObject()
        }
    }

    /// Returns the response head of an audit stream.
    public func auditStream(
        _ format: WatchFormat, of plan: AuditPlan, context: ResponseContext
    ) -> HTTP.Response {
        streamHead(format, revision: context.revision, traits: plan.traits, context: context)
    }
}
