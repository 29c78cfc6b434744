// Participant routes.

import HTTP
import Store

extension RouteEntry {
    static let participants: [RouteEntry] = [
        route(
            .listParticipants, .get, "/participants", .read(.participants),
            Parameter.freshness + [.limit, .cursor]),
        route(
            .registerParticipant, .put, "/participants/{participant}", .of(RegisterParticipant.self),
            [.ttl, .move, .hold, .onDisconnect] + Parameter.routing),
        route(
            .getParticipant, .get, "/participants/{participant}", .read(.participants), Parameter.freshness
        )
        .errors(.participantNotFound),
        route(
            .removeParticipant, .delete, "/participants/{participant}", .of(RemoveParticipant.self),
            Parameter.routing
        )
        .errors(.participantNotFound),
        route(
            .readParticipantState, .get, "/participants/{participant}/state", .read(.participants),
            Parameter.freshness + [.at]
        )
        .parameter(.at, .init(.anyText))
        .errors(.participantNotFound, .stateForgotten),
        route(
            .writeParticipantState, .put, "/participants/{participant}/state", .acquire(.participants),
            Parameter.fenced
        )
        .errors(.badJSON, .invalid, .participantNotFound, .quotaExceeded),
        route(
            .stepParticipant, .post, "/participants/{participant}/step", .acquire(.participants),
            Parameter.fenced
        )
        .errors(
            .badJSON, .invalid, .participantNotFound, .messageNotFound, .queueFull, .quotaExceeded, .txnFailed
        ),
    ]
}
