// The error codes that follow from what a route accepts.

import API
import HTTP

extension ProblemCode {
    /// The codes with which any request can be rejected, whatever its route.
    static let onEveryRoute: [ProblemCode] = [
        .badRequest, .unknownParameter, .clockAhead, .unauthenticated, .originDenied, .encryptionNeeded,
        .certificateNeeded, .requestTimeout, .contentTooLarge, .uriTooLong, .unsupportedMediaType,
        .expectationFailed, .misdirectedHost, .rateLimited, .fieldsTooLarge, .internal, .notImplemented,
        .shuttingDown, .outOfService, .overloaded, .versionNotSupported,
    ]
}

extension RouteEntry {
    /// Whether the request can be forwarded to the leader.
    var isLeaderRequest: Bool { parameters.contains(.redirect) }

    /// A stream cannot be replayed, a transfer is not a log entry, and `/auth` routes that handle secrets
    /// reject the header.
    var takesIdempotencyKey: Bool {
        isLeaderRequest && method != .get && name != "transferLeadership" && !isAuthRoute
    }

    /// The codes that follow from the route's permission and parameters.
    var impliedErrors: [ProblemCode] {
        var codes: [ProblemCode] = []
        if permission != "none" { codes.append(.permissionDenied) }
        if parameters.contains(where: { schema(of: $0)?.isDuration == true }) { codes.append(.badDuration) }
        if parameters.contains(.consistency) { codes += [.futureRevision, .noLeader, .noQuorum, .tooStale] }
        if parameters.contains(.wait) { codes.append(.tooManyWaiters) }
        if parameters.contains(.fence) { codes.append(.fenceStale) }
        if takesIdempotencyKey { codes.append(.idempotencyKeyReused) }
        if isLeaderRequest {
            codes += [
                .requestCancelled, .upgradeUnfinished, .notLeader, .noLeader, .noQuorum, .storageFull,
                .forwardLoop, .outcomeUnknown, .quotaExceeded, .memoryFull,
            ]
        }
        return codes
    }
}
