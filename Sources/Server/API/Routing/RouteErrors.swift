// The error codes with which a route can respond.

import HTTP
import Store

extension ProblemCode {
    /// The codes with which any request can be rejected, whatever its route.
    package static let onEveryRoute: [ProblemCode] = [
        .badRequest, .unknownParameter, .clockAhead, .unauthenticated, .originDenied, .encryptionNeeded,
        .certificateNeeded, .localOnly, .requestTimeout, .contentTooLarge, .uriTooLong, .unsupportedMediaType,
        .expectationFailed, .misdirectedHost, .rateLimited, .fieldsTooLarge, .internal, .notImplemented,
        .shuttingDown, .outOfService, .overloaded, .versionNotSupported,
    ]
}

extension RouteEntry {
    /// Whether the request can be forwarded to the leader.
    package var isLeaderRequest: Bool { parameters.contains(.redirect) }

    /// A stream cannot be replayed, a transfer is not a log entry, and the routes that handle secrets
    /// reject the header.
    package var takesIdempotencyKey: Bool {
        isLeaderRequest && method != .get && !["transferLeadership", "joinCluster"].contains(name)
            && !isAuthRoute
    }

    /// The route's codes besides ``ProblemCode/onEveryRoute``, in the order of the catalogue.
    package var errorCodes: [ProblemCode] {
        ProblemCode.allCases.filter(Set(impliedErrors + documentation.specificErrors).contains)
    }

    /// The codes that follow from the route's permission and parameters.
    private var impliedErrors: [ProblemCode] {
        var codes: [ProblemCode] = []
        if permission != "none" { codes.append(.permissionDenied) }
        if parameters.contains(where: { schema(of: $0)?.isDuration == true }) { codes.append(.badDuration) }
        if parameters.contains(.consistency) { codes += [.futureRevision, .noLeader, .noQuorum, .tooStale] }
        if parameters.contains(.fence) { codes.append(.fenceStale) }
        if settingKind != nil, method != .get { codes.append(.preconditionFailed) }
        if takesIdempotencyKey { codes.append(.idempotencyKeyReused) }
        if isLeaderRequest {
            codes += [
                .requestCancelled, .upgradeUnfinished, .notLeader, .noLeader, .noQuorum, .storageFull,
                .outcomeUnknown, .quotaExceeded, .memoryFull,
            ]
        }
        return codes
    }
}
