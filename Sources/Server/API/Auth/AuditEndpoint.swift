// The route for the audit log, which records changes and rejected requests.

public import HTTP
public import Primitives
import Store
public import Watches

/// A request for audit records.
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
    /// Whether a list has only this node's records, as a stream always does.
    package let isLocal: Bool
    /// For a list that continues another, the last record that it had of each node.
    package let cursor: [String: TransitionID]?
    /// The client's response preferences.
    public let traits: RequestTraits
}

/// A filter for audit records.
public struct AuditQuery: Sendable, Equatable {
    /// Selects this user's records; nil selects all users.
    public var user: String?
    /// Selects the requests that have changed this key, or may have.
    package var key: [UInt8]?
    /// Selects the requests to this namespace; nil selects all namespaces.
    package var namespace: String?
    /// Selects records after this ID; nil selects all retained records.
    public var after: TransitionID?
    /// The position from which a stream resumes. It overrides ``after``.
    public var position: StreamPosition?

    /// Creates a filter for audit records.
    public init(user: String? = nil, after: TransitionID? = nil) { (self.user, self.after) = (user, after) }
}

extension RouteEntry {
    static let audit = RouteEntry(
        "audit", .get, "/audit", .admin(.cluster),
        [.user, .key, .ns, .here, .cursor, .from, .after, .max, .wait]
    ) { api, request throws(Problem) in
        let parameters = request.parameters
        var query = AuditQuery(user: try parameters.text(.user))
        query.namespace = try parameters.text(.ns)
        query.key = parameters[.key]
        if let key = query.key, key.count > api.settings.limits.keyBytes {
            throw Problem(.badRequest, "key must be at most \(api.settings.limits.keyBytes) bytes")
                .with("parameter", .text(Parameter.key.rawValue))
        }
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
        var cursor: [String: TransitionID]? = query.after.map { [api.settings.nodeName: $0] }
        if let text = try parameters.text(.cursor) {
            guard !isStream, cursor == nil, let parsed = MergedAudit.parse(cursor: text) else {
                throw parameters.invalid(
                    .cursor, Array(text.utf8), "must be the 'cursor' of a list, without after or a stream")
            }
            cursor = parsed
        }
        let isLocal: Bool = try parameters.flag(.here) || query.after != nil
        return .audit(
            AuditPlan(
                query: query,
                mode: isStream
                    ? .follow(format, maximum: end.most, wait: end.wait)
                    : .list(maximum: min(end.most ?? api.settings.limits.pageCount, 1_000)),
                isLocal: isLocal, cursor: cursor, traits: request.traits))
    }
    .parameter(.wait, .streamDuration)
    .parameter(.after, .streamPosition)
    .errors(.compacted, .tooManyWatchers)
}

extension HTTPAPI {
    /// Returns the response head of an audit stream.
    public func auditStream(
        _ format: WatchFormat, of plan: AuditPlan, context: ResponseContext
    ) -> HTTP.Response {
        streamHead(format, revision: context.revision, traits: plan.traits, context: context)
    }
}
