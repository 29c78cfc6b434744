// Requests and responses for participants, which are named client processes.

package import HTTP
import JSON
import Primitives
import Store

/// A query for one participant or a page of participants.
public struct ParticipantQuery: Sendable {
    static let fingerprint = fnv1a("participants".utf8)

    /// The participant's name; nil lists all.
    let name: String?
    let limit: Int
    /// Lists only names after this one.
    let after: String?
    let link: PageLink
}

/// The node that serves an inbox, or the state of a node.
public enum ParticipantLocation: Sendable, Equatable {
    /// This node.
    case local
    /// The node with this name and URL.
    case remote(node: String, url: String)
    /// No participant or node has this name.
    case unknown
}

extension HTTPAPI {
    /// Parses `PUT /participants/{participant}`. If the participant is new or is moving, the node that
    /// receives the request becomes its home.
    func planRegisterParticipant(_ request: RequestContext) throws(Problem) -> Plan {
        let name = try participantName(request)
        guard !name.hasPrefix("node:"), name != "*", !settings.memberNames.contains(name) else {
            throw Problem(
                .badRequest, "'\(readable(name.utf8))' is reserved for nodes; choose another participant name"
            )
        }
        let action = RegisterParticipant(
            name: name, home: settings.nodeName, moves: try request.parameters.flag(.move),
            timeToLive: try timeToLive(request.parameters) ?? 30_000)
        return .write(try applyingHoldParameter(try participant(action, name, request), request))
    }

    /// Parses `DELETE /participants/{participant}`.
    func planRemoveParticipant(_ request: RequestContext) throws(Problem) -> Plan {
        let name = try participantName(request)
        return .write(try participant(RemoveParticipant(name: name), name, request))
    }

    /// Parses `GET /participants` and `GET /participants/{participant}`.
    func planParticipants(_ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        let query = ParticipantQuery(
            name: request.capture.isEmpty ? nil : try participantName(request),
            limit: try limit(parameters) ?? settings.limits.pageCount,
            after: try cursorName(parameters, in: ParticipantQuery.fingerprint), link: PageLink(request.http))
        return .read(
            ReadPlan(
                target: .participants(query), freshness: try freshness(parameters), wait: nil,
                traits: request.traits))
    }

    func participantName(_ request: RequestContext) throws(Problem) -> String {
        let name = try request.name("participant name")
        guard Store.Limits.isValidName(name) else {
            throw Problem(.badRequest, "a participant name must be 1 to \(Store.Limits.nameBytes) bytes")
        }
        return name
    }

    private func participant(
        _ action: any ParticipantAction, _ name: String, _ request: RequestContext
    ) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .participant, request)
    }

    // MARK: Responses

    /// Converts a rejected participant operation to an HTTP error (`Problem`).
    static func problem(_ rejection: ParticipantRejection) -> Problem {
        switch rejection {
        case .notFound(let name): participantNotFound(name)
        case .tooMany(let count):
            Problem(.quotaExceeded, "the cluster has reached the limit of \(count) participants")
        case .inboxFull(let name): inboxFull(name)
        }
    }

    static func participantNotFound(_ name: String) -> Problem {
        Problem(.participantNotFound, "there is no participant or node '\(readable(name.utf8))'")
            .with("participant", .text(readable(name.utf8)))
    }

    func render(_ outcome: ParticipantOutcome, plan: WritePlan, context: ResponseContext) -> HTTP.Response {
        switch outcome {
        case .registered(let participant, let lease, let isNew):
            var response = writeResponse(
                plan, status: isNew ? 201 : 200, revision: context.revision, context: context
            ) { json in
                write(participant, to: &json)
                json.field("ttl_ms", lease.settings.timeToLive)
                json.field(context.validity)
            }
            if isNew { addLocation("/participants/", participant.name, to: &response) }
            return response
        case .removed(let name):
            return writeResponse(plan, revision: context.revision, context: context) { json in
                json.field("participant", name)
            }
        case .sent, .consumed:
            // These outcomes are not expected here: sent messages are rendered elsewhere, and no client write
            // request produces a `consumed` outcome.
            return problem(
                .internal,
                detail: "the store returned an outcome that does not match the type of the request",
                traits: plan.traits,
                context: context)
        }
    }

    func render(
        _ query: ParticipantQuery, keyspace: Keyspace, traits: RequestTraits,
        context: ResponseContext
    ) -> HTTP.Response {
        guard let name = query.name else {
            let found = keyspace.participants(after: query.after, limit: query.limit + 1)
            let last = found.count > query.limit ? found[query.limit - 1].name : nil
            return page(
                last, ParticipantQuery.fingerprint, query.link, keyspace.revision, traits, context
            ) { json in
                for participant in found.prefix(query.limit) {
                    json.beginObject()
                    write(participant, to: &json)
                    json.endObject()
                }
            }
        }
        guard let participant = keyspace.participant(name) else {
            return problem(Self.participantNotFound(name), traits: traits, context: context)
        }
        return json(revision: keyspace.revision, traits: traits, context: context) { json in
            json.beginObject()
            write(participant, to: &json)
            json.endObject()
        }
    }

    private func write(_ participant: Participant, to json: inout JSONWriter) {
        json.field("participant", participant.name)
        json.field("home", participant.home)
        json.field("lease", participant.lease)
        json.field("registered_at", participant.registeredAt.rfc3339)
    }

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
