// Requests and responses for participants, which are named client processes.

public import Clocks
import HTTP
import JSON
public import Primitives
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

/// The state that a participant has published.
public struct ParticipantState: Sendable, Equatable {
    /// The state, as JSON.
    public var json: [UInt8]
    /// The time of publication, by the wall clock and the logical clocks.
    public var time: WallTime, stamp: Stamp

    package init(json: [UInt8], time: WallTime, stamp: Stamp) {
        self.json = json
        self.time = time
        self.stamp = stamp
    }
}

/// The reasons why a participant's state at a given time is unavailable.
public enum PastGap: Error, Sendable, Equatable {
    /// The time is too far in the future.
    case ahead(ClockError)
    /// This node only has the states published since this time.
    case forgotten(since: HybridTime)
}

/// The node that hosts a participant's inbox and state.
public enum Whereabouts: Sendable, Equatable {
    /// This node.
    case here
    /// The node with this name and URL.
    case away(node: String, url: String)
    /// No participant or node has this name.
    case unknown
}

extension NativeAPI {
    /// The maximum size of a state, in bytes.
    static let stateBytes = 64 << 10

    /// Plans `PUT /participants/{participant}`. The receiving node becomes the home of a new or moving
    /// participant.
    func planRegisterParticipant(_ asked: Asked) throws(Problem) -> Plan {
        let name = try participantName(asked)
        guard !name.hasPrefix("node:"), name != "*", !settings.memberNames.contains(name) else {
            throw Problem(
                .badRequest, "'\(readable(name.utf8))' is reserved for nodes; choose another participant name"
            )
        }
        let action = RegisterParticipant(
            name: name, home: settings.nodeName, moves: try asked.parameters.flag(.move),
            timeToLive: try timeToLive(asked.parameters) ?? 30_000)
        return .write(try heldIfAsked(try participant(action, name, asked), asked))
    }

    /// `DELETE /participants/{participant}`.
    func planRemoveParticipant(_ asked: Asked) throws(Problem) -> Plan {
        let name = try participantName(asked)
        return .write(try participant(RemoveParticipant(name: name), name, asked))
    }

    /// `GET /participants` and `GET /participants/{participant}`.
    func planParticipants(_ asked: Asked) throws(Problem) -> Plan {
        let parameters = asked.parameters
        let query = ParticipantQuery(
            name: asked.capture.isEmpty ? nil : try participantName(asked),
            limit: try limit(parameters) ?? settings.limits.pageCount,
            after: try place(parameters, in: ParticipantQuery.fingerprint), link: PageLink(asked.request))
        return .read(
            ReadPlan(
                target: .participants(query), freshness: try freshness(parameters), wait: nil,
                traits: asked.traits))
    }

    /// `GET` and `PUT /participants/{participant}/state`.
    func stateView(_ route: RouteID, _ asked: Asked) throws(Problem) -> LocalPlan.View {
        let name = try participantName(asked)
        guard route == .writeParticipantState else {
            return .participantState(name, at: try hybridTime(asked.parameters))
        }
        try expectJSON(asked.request)
        let body = asked.request.body
        guard body.count <= Self.stateBytes else { throw Self.longState(body.count) }
        do {
            var reader = try JSONReader(body)
            try reader.skip()
            try reader.finish()
        } catch { throw Problem(reading: error) }
        return .showState(name, body)
    }

    /// Parses `at` as a hybrid time. A plain timestamp means the last hybrid time in its millisecond.
    private func hybridTime(_ parameters: Parameters) throws(Problem) -> HybridTime? {
        guard let text = parameters[.at] else { return nil }
        if let time = HybridTime(text) ?? parseInstant(text).map({ HybridTime($0, .max) }) { return time }
        throw Problem(
            .badRequest,
            "at must be a hybrid time such as 2026-11-22T10:52:33.120Z/0003, with or without the "
                + "counter, not '\(readable(text))'"
        ).with("parameter", .text(Parameter.at.rawValue))
    }

    static func problem(_ gap: PastGap, of name: String) -> Problem {
        switch gap {
        case .ahead(let refusal): problem(refusal).with("parameter", .text(Parameter.at.rawValue))
        case .forgotten(let since):
            Problem(
                .stateForgotten,
                "the home node of '\(readable(name.utf8))' has no states from before \(since.text)"
            ).with("since", .text(since.text))
        }
    }

    static func longState(_ count: Int) -> Problem {
        Problem(.contentTooLarge, "a state must be at most \(stateBytes) bytes; this one has \(count)")
    }

    func participantName(_ asked: Asked) throws(Problem) -> String {
        let name = try asked.name("participant name")
        guard Store.Limits.isName(name) else {
            throw Problem(.badRequest, "a participant name must be 1 to \(Store.Limits.nameBytes) bytes")
        }
        return name
    }

    private func participant(
        _ action: any ParticipantAction, _ name: String, _ asked: Asked
    ) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .participant, asked)
    }

    // MARK: Responses

    /// Converts a rejected participant operation to a problem.
    static func problem(_ refusal: ParticipantRefusal) -> Problem {
        switch refusal {
        case .notFound(let name): noParticipant(name)
        case .tooMany(let count):
            Problem(.quotaExceeded, "the cluster has reached the limit of \(count) participants")
        case .inboxFull(let name): fullInbox(name)
        }
    }

    static func noParticipant(_ name: String) -> Problem {
        Problem(.participantNotFound, "there is no participant or node '\(readable(name.utf8))'")
            .with("participant", .text(readable(name.utf8)))
    }

    func render(_ outcome: ParticipantOutcome, plan: WritePlan, context: AnswerContext) -> HTTP.Response {
        switch outcome {
        case .registered(let participant, let lease, let isNew):
            var response = answer(
                plan, status: isNew ? 201 : 200, revision: context.revision, context: context
            ) { json in
                write(participant, to: &json)
                json.field("ttl_ms", lease.terms.timeToLive)
            }
            if isNew { addLocation("/participants/", participant.name, to: &response) }
            return response
        case .removed(let name):
            return answer(plan, revision: context.revision, context: context) { json in
                json.field("participant", name)
            }
        case .sent, .taken:
            // Sent messages are rendered elsewhere, and consumed ones have no write plan.
            return problem(
                .internal, detail: "the outcome does not belong to the request", traits: plan.traits,
                context: context)
        }
    }

    func render(
        _ query: ParticipantQuery, keyspace: borrowing Keyspace, traits: RequestTraits, context: AnswerContext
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
            return problem(Self.noParticipant(name), traits: traits, context: context)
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
    func render(
        whereabouts: Whereabouts, of plan: LocalPlan, context: AnswerContext
    ) -> HTTP.Response? {
        guard let name = plan.view.participant else { return nil }
        switch whereabouts {
        case .here: return nil
        case .unknown: return problem(Self.noParticipant(name), traits: plan.traits, context: context)
        case .away(let node, let url):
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

    func write(_ state: ParticipantState?, of name: String, to json: inout JSONWriter) {
        json.field("participant", name)
        json.field("home", settings.nodeName)
        json.name("state")
        guard let state else { return json.null() }
        json.raw(state.json)
        json.field("time", state.time.rfc3339)
        if let lamport = state.stamp.lamport { json.field("lamport", lamport) }
        if let hybrid = state.stamp.hybrid { json.field("hlc", hybrid.text) }
    }
}

extension LocalPlan.View {
    /// The participant whose home node must serve the request; nil if any node can.
    public var participant: String? {
        switch self {
        case .inbox(let query): query.participant
        case .acknowledge(let name, _, _), .participantState(let name, _), .showState(let name, _): name
        case .step(let step): step.participant
        case .state(let node): node
        default: nil
        }
    }
}
