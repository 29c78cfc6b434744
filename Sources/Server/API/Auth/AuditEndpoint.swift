// Requests about the record of who changed what, and who was refused.

public import HTTP
import JSON
public import Primitives
import Store
public import WatchProtocol

/// What is asked of a node's record.
public struct AuditPlan: Sendable {
    /// How much is wanted.
    public enum Form: Sendable {
        /// So many records that there are.
        case list(most: Int)
        /// Those that there are, and each that comes; it ends after so many, or so long.
        case follow(WatchFormat, most: Int?, wait: Instant.Span?)
    }

    /// Which records.
    public let query: AuditQuery
    /// How much is wanted.
    public let form: Form
    /// The wording of the answer.
    public let traits: RequestTraits
}

/// Which records are asked for.
public struct AuditQuery: Sendable, Equatable {
    /// Only those of this user; nil: of everybody.
    public var user: String?
    /// Only those after this one; nil: all that are kept.
    public var after: TransitionID?

    /// Makes the query.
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
    /// The records that a node keeps; `isWhole` says that none is missing that was asked for.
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

    /// The beginning of a stream of records.
    public func auditStream(
        _ format: WatchFormat, of plan: AuditPlan, context: AnswerContext
    ) -> HTTP.Response {
        streamHead(format, revision: context.revision, traits: plan.traits, context: context)
    }
}
