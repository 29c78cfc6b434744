// Routes that read and acknowledge messages.

package import HTTP
import JSON
import Primitives
import Store
import Watches

/// The node that serves an inbox, or the state of a node.
public enum ParticipantLocation: Sendable, Equatable {
    /// This node.
    case local
    /// The node with this name and URL.
    case remote(node: String, url: String)
    /// No participant or node has this name.
    case unknown
}

extension RouteEntry {
    static let inboxes: [RouteEntry] = [
        local(
            "readInbox", .get, "/inbox/{participant}", .acquire(.participants),
            [.wait, .max, .channel, .ack, .timeout]
        ) { api, request throws(Problem) in
            let parameters: Parameters = request.parameters
            var query: InboxQuery = try inboxQuery(api, request)
            query.max = try parameters.number(.max, in: 1...1_000).map { Int($0) } ?? 10
            query.wait =
                try parameters.duration(.wait, maximum: api.settings.limits.maximumWait)
                ?? parameters.preferredWait
            return .inbox(query)
        }
        .audited(as: .inbox)
        .parameter(.wait, .cappedWait)
        .parameter(.max, .init(.count(upTo: 1_000), default: "10"))
        .errors(.participantNotFound),
        local(
            "streamInbox", .get, "/inbox/{participant}/stream", .acquire(.participants),
            [.wait, .max, .channel, .ack]
        ) { api, request throws(Problem) in
            var query: InboxQuery = try inboxQuery(api, request)
            let end: (most: Int?, wait: Instant.TimeAmount?) = try api.streamEnd(request.parameters)
            query.stream = InboxStream(
                format: api.prefersEventStream(request.http) ? .events : .lines, maxItems: end.most,
                wait: end.wait)
            return .inbox(query)
        }
        .audited(as: .inbox)
        .countedAsWatch()
        .parameter(.wait, .streamDuration)
        .errors(.participantNotFound, .tooManyWatchers),
        local(
            "acknowledgeInbox", .post, "/inbox/{participant}/ack", .acquire(.participants),
            [.id, .upto, .channel, .timeout]
        ) { api, request throws(Problem) in
            let parameters: Parameters = request.parameters
            try parameters.reject(.id, with: .upto)
            let (single, last): (String?, String?) = (try parameters.text(.id), try parameters.text(.upto))
            guard let id = single ?? last else {
                throw Problem(
                    .badRequest, "ack needs id= (one message) or upto= (it and all before it on its channel)")
            }
            return .acknowledge(
                InboxAcknowledgement(
                    participant: HTTPAPI.inbox(try request.name("participant name")), id: RequestID(id),
                    includesEarlier: last != nil, channel: try api.channel(parameters)))
        }
        .releasing()
        .unlogged()
        .errors(.participantNotFound),
    ]
    .scope(.namespace)
    .sharded(.byParticipant)

    private static func inboxQuery(_ api: HTTPAPI, _ request: RequestContext) throws(Problem) -> InboxQuery {
        enum Acknowledgement: String { case auto, none }
        let word: Acknowledgement? = try request.parameters.choice(
            .ack, of: Acknowledgement.self, expected: "auto or none")
        return InboxQuery(
            participant: HTTPAPI.inbox(try request.name("participant name")), max: 0,
            channel: try api.channel(request.parameters),
            consumes: word == .auto && request.http.method != .head)
    }
}

extension HTTPAPI {
    /// Returns a redirect if another node hosts the participant, an error if none does, and nil if this node
    /// does.
    package func render(
        location: ParticipantLocation, of plan: LocalPlan, context: ResponseContext
    ) -> HTTP.Response? {
        guard let name = plan.view.participant else { return nil }
        switch location {
        case .local: return nil
        case .unknown: return problem(Self.participantNotFound(name), traits: plan.traits, context: context)
        case .remote(let node, let url):
            var response = json(
                status: 307, revision: context.revision, traits: plan.traits, context: context
            ) { json in
                json.beginObject()
                json.field("participant", name)
                json.field("home", node)
                json.field("home_url", url)
                json.endObject()
            }
            response.setField("Location", Array(url.utf8) + plan.target)
            return response
        }
    }
}

extension LocalPlan.View {
    /// The participant or node that the request concerns.
    public var participant: String? {
        switch self {
        case .inbox(let query): query.participant
        case .acknowledge(let acknowledgement): acknowledgement.participant
        case .state(let node): node
        default: nil
        }
    }
}
