// Routes of participants, which are named client processes.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let participants: [RouteEntry] = [
        list(
            "listParticipants", "/participants", .read(.participants), named: \.name,
            write: { $0.write(to: &$1) }
        ) {
            $0.participants(after: $1, limit: $2)
        }
        .mergingShards(by: "participant"),
        // A new or moving participant gets the receiving node as its home.
        write(
            "registerParticipant", .put, "/participants/{participant}", .of(RegisterParticipant.self),
            [.ttl, .move, .hold, .onDisconnect] + Parameter.routing
        ) { api, request throws(Problem) in
            let name = try api.participantName(request)
            guard !name.hasPrefix("node:"), name != "*", !api.settings.memberNames.contains(name) else {
                throw Problem(
                    .badRequest,
                    "'\(readable(name.utf8))' is reserved for nodes; choose another participant name"
                )
            }
            let action = RegisterParticipant(
                name: name, home: api.settings.nodeName, moves: try request.parameters.flag(.move),
                timeToLive: try api.timeToLive(request.parameters) ?? 30_000)
            return try api.applyingHoldParameter(
                try api.write(.operation(.act(action)), .participant, request), request)
        }
        .registering()
        .errors(.grantEnded),
        read("getParticipant", "/participants/{participant}", .read(.participants)) {
            api, request throws(Problem) in
            let name: String = try api.participantName(request)
            return .lookup { keyspace, _ in
                guard let participant = keyspace.participant(name) else {
                    return .problem(HTTPAPI.participantNotFound(name))
                }
                return .json { participant.write(to: &$0) }
            }
        }
        .errors(.participantNotFound),
        write(
            "removeParticipant", .delete, "/participants/{participant}", .of(RemoveParticipant.self),
            Parameter.routing
        ) { api, request throws(Problem) in
            let action: RemoveParticipant = RemoveParticipant(name: try api.participantName(request))
            guard !api.settings.memberNames.contains(action.name) else {
                throw Problem(
                    .badRequest, "'\(action.name)' is a node, whose inbox ends only with its membership")
            }
            return try api.write(.operation(.act(action)), .participant, request)
        }
        .registering()
        .errors(.participantNotFound),
        RouteEntry(
            "readParticipantState", .get, "/participants/{participant}/state", .read(.participants),
            Parameter.freshness + [.at]
        ) { api, request throws(Problem) in
            try api.planStateRead(request)
        }
        .parameter(.at, .init(.anyText))
        .errors(.participantNotFound, .stateForgotten),
        RouteEntry(
            "writeParticipantState", .put, "/participants/{participant}/state", .acquire(.participants),
            Parameter.fenced
        ) { api, request throws(Problem) in
            try api.planStateWrite(request)
        }
        .readingBody()
        .errors(.badJSON, .invalid, .participantNotFound, .quotaExceeded),
        RouteEntry(
            "stepParticipant", .post, "/participants/{participant}/step", .acquire(.participants),
            Parameter.fenced
        ) { api, request throws(Problem) in
            try api.planStep(request)
        }
        .readingBody()
        .errors(
            .badJSON, .invalid, .participantNotFound, .messageNotFound, .queueFull, .quotaExceeded, .txnFailed
        ),
    ]
    .scope(.namespace)
    .sharded(.byParticipant)
}

extension HTTPAPI {
    func participantName(_ request: RequestContext) throws(Problem) -> String {
        let name = try request.name("participant name")
        guard Store.Limits.isValidName(name) else {
            throw Problem(.badRequest, "a participant name must be 1 to \(Store.Limits.nameBytes) bytes")
        }
        return name
    }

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
                participant.write(to: &json)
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
}

extension Participant {
    fileprivate func write(to json: inout JSONWriter) {
        json.field("participant", name)
        json.field("home", home)
        json.field("lease", lease)
        json.field("registered_at", registeredAt.rfc3339)
    }
}
