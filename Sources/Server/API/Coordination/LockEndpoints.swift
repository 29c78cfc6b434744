// Lock, election and semaphore routes.

import HTTP
import Store

extension RouteEntry {
    static let locks: [RouteEntry] = [
        route(
            .listLocks, .get, "/locks", .read(.locks, .prefix),
            Parameter.freshness + [.prefix, .limit, .cursor]),
        route(.getLock, .get, "/locks/{name}", .read(.locks), Parameter.freshness + [.limit]),
        route(.breakLock, .delete, "/locks/{name}", .of(BreakLock.self, .lock), [.force] + Parameter.routing)
            .errors(.lockNotFound),
        route(
            .acquireLock, .post, "/locks/{name}/acquire", .of(AcquireLock.self, .lock),
            [.owner, .ttl, .lease, .wait, .mode, .hold, .onDisconnect] + Parameter.routing
        )
        .parameter(.wait, .acquireWait)
        .parameter(.mode, .init(.choice(["write", "read"]), default: "write"))
        .errors(.leaseNotFound, .lockHeld, .tooManyWaiters),
        route(
            .renewLock, .post, "/locks/{name}/renew", .of(RenewLock.self, .lock), [.token] + Parameter.routing
        )
        .errors(.notHolder),
        route(
            .releaseLock, .post, "/locks/{name}/release", .of(ReleaseLock.self, .lock),
            [.token] + Parameter.routing
        )
        .errors(.notHolder),
        route(.checkLock, .get, "/locks/{name}/check", .read(.locks), Parameter.freshness + [.token])
            .errors(.fenceStale),
        route(
            .watchLock, .get, "/locks/{name}/watch", .watch(.locks),
            Parameter.freshness + [.limit, .from, .max, .wait]
        )
        .parameter(.wait, .streamDuration)
        .parameter(.limit, .init(.count(upTo: 100), default: "100"))
        .errors(.compacted, .tooManyWatchers),
        route(
            .listElections, .get, "/elections", .read(.elections, .prefix),
            Parameter.freshness + [.prefix, .limit, .cursor]),
        route(.getElection, .get, "/elections/{name}", .read(.elections), Parameter.freshness + [.limit])
            .errors(.noLeaderElected),
        route(
            .campaign, .post, "/elections/{name}/campaign", .of(AcquireLock.self, .election),
            [.candidate, .value, .ttl, .lease, .wait, .priority, .hold, .onDisconnect] + Parameter.routing
        )
        .parameter(.wait, .acquireWait)
        .errors(.leaseNotFound, .electionLost, .tooManyWaiters),
        route(
            .proclaim, .post, "/elections/{name}/proclaim", .of(ProclaimValue.self),
            [.token, .value] + Parameter.routing
        )
        .parameter(.value, .init(.text(bytes: 0...Store.Limits.lockValueBytes), .required))
        .errors(.notHolder),
        route(
            .renewLeadership, .post, "/elections/{name}/renew", .of(RenewLock.self, .election),
            [.token] + Parameter.routing
        )
        .errors(.notHolder),
        route(
            .resign, .post, "/elections/{name}/resign", .of(ReleaseLock.self, .election),
            [.token] + Parameter.routing
        )
        .errors(.notHolder),
        route(
            .watchElection, .get, "/elections/{name}/watch", .watch(.elections),
            Parameter.freshness + [.limit, .from, .max, .wait]
        )
        .parameter(.wait, .streamDuration)
        .parameter(.limit, .init(.count(upTo: 100), default: "100"))
        .errors(.compacted, .tooManyWatchers),
        route(
            .listSemaphores, .get, "/semaphores", .read(.semaphores, .prefix),
            Parameter.freshness + [.prefix, .limit, .cursor]),
        route(.getSemaphore, .get, "/semaphores/{name}", .read(.semaphores), Parameter.freshness + [.limit])
            .errors(.semaphoreNotFound),
        route(
            .putSemaphore, .put, "/semaphores/{name}", .of(PutSemaphore.self),
            [.permits] + Parameter.routing
        )
        .parameter(.permits, .init(.count(upTo: Store.Limits.semaphorePermits), .required)),
        route(
            .deleteSemaphore, .delete, "/semaphores/{name}", .of(BreakLock.self, .semaphore),
            [.force] + Parameter.routing
        )
        .errors(.semaphoreNotFound),
        route(
            .acquireSemaphore, .post, "/semaphores/{name}/acquire", .of(AcquireLock.self, .semaphore),
            [.permits, .owner, .ttl, .lease, .wait, .hold, .onDisconnect] + Parameter.routing
        )
        .parameter(.wait, .acquireWait)
        .errors(.leaseNotFound, .semaphoreNotFound, .noPermits, .tooManyWaiters, .invalid),
        route(
            .renewSemaphore, .post, "/semaphores/{name}/renew", .of(RenewLock.self, .semaphore),
            [.token] + Parameter.routing
        )
        .errors(.notHolder),
        route(
            .releaseSemaphore, .post, "/semaphores/{name}/release", .of(ReleaseLock.self, .semaphore),
            [.token] + Parameter.routing
        )
        .errors(.notHolder),
    ]
}
