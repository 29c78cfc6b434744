// Lock, election and semaphore routes.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let locks: [RouteEntry] = [
        read("listLocks", "/locks", .read(.locks, .prefix), [.prefix, .limit, .cursor]) {
            api, request throws(Problem) in
            try api.list(.lock, request)
        }
        .mergingShards(),
        read("getLock", "/locks/{name}", .read(.locks), [.limit]) { api, request throws(Problem) in
            try api.show(.lock, request)
        },
        write("breakLock", .delete, "/locks/{name}", .of(BreakLock.self, .lock), [.force] + Parameter.routing)
        { api, request throws(Problem) in
            try api.breakLock(.lock, request)
        }
        .errors(.lockNotFound),
        write(
            "acquireLock", .post, "/locks/{name}/acquire", .of(AcquireLock.self, .lock),
            [.owner, .ttl, .lease, .wait, .mode, .hold, .onDisconnect] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.acquire(.lock, request)
        }
        .parameter(.wait, .acquireWait)
        .parameter(.mode, .init(.choice(["write", "read"]), default: "write"))
        .errors(.leaseNotFound, .lockHeld, .tooManyWaiters, .grantEnded),
        write(
            "renewLock", .post, "/locks/{name}/renew", .of(RenewLock.self, .lock),
            [.token] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.renew(.lock, request)
        }
        .renewing()
        .errors(.notHolder),
        write(
            "releaseLock", .post, "/locks/{name}/release", .of(ReleaseLock.self, .lock),
            [.token] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.release(.lock, request)
        }
        .releasing()
        .errors(.notHolder),
        read("checkLock", "/locks/{name}/check", .read(.locks), [.token]) { api, request throws(Problem) in
            try api.check(.lock, request)
        }
        .errors(.fenceStale),
        RouteEntry(
            "watchLock", .get, "/locks/{name}/watch", .watch(.locks),
            Parameter.freshness + [.limit, .from, .max, .wait]
        ) { api, request throws(Problem) in
            try api.planLockWatch(.lock, request)
        }
        .countedAsWatch()
        .parameter(.wait, .streamDuration)
        .parameter(.limit, .init(.count(upTo: 100), default: "100"))
        .errors(.compacted, .tooManyWatchers),
        read("listElections", "/elections", .read(.elections, .prefix), [.prefix, .limit, .cursor]) {
            api, request throws(Problem) in
            try api.list(.election, request)
        }
        .mergingShards(),
        read("getElection", "/elections/{name}", .read(.elections), [.limit]) {
            api, request throws(Problem) in
            try api.show(.election, request)
        }
        .errors(.noLeaderElected),
        write(
            "campaign", .post, "/elections/{name}/campaign", .of(AcquireLock.self, .election),
            [.candidate, .value, .ttl, .lease, .wait, .priority, .hold, .onDisconnect] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.acquire(.election, request)
        }
        .parameter(.wait, .acquireWait)
        .errors(.leaseNotFound, .electionLost, .tooManyWaiters, .grantEnded),
        write(
            "proclaim", .post, "/elections/{name}/proclaim", .of(ProclaimValue.self),
            [.token, .value] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.proclaim(request)
        }
        .parameter(.value, .init(.text(bytes: 0...Store.Limits.lockValueBytes), .required))
        .errors(.notHolder),
        write(
            "renewLeadership", .post, "/elections/{name}/renew", .of(RenewLock.self, .election),
            [.token] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.renew(.election, request)
        }
        .renewing()
        .errors(.notHolder),
        write(
            "resign", .post, "/elections/{name}/resign", .of(ReleaseLock.self, .election),
            [.token] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.release(.election, request)
        }
        .releasing()
        .errors(.notHolder),
        RouteEntry(
            "watchElection", .get, "/elections/{name}/watch", .watch(.elections),
            Parameter.freshness + [.limit, .from, .max, .wait]
        ) { api, request throws(Problem) in
            try api.planLockWatch(.election, request)
        }
        .countedAsWatch()
        .parameter(.wait, .streamDuration)
        .parameter(.limit, .init(.count(upTo: 100), default: "100"))
        .errors(.compacted, .tooManyWatchers),
        read("listSemaphores", "/semaphores", .read(.semaphores, .prefix), [.prefix, .limit, .cursor]) {
            api, request throws(Problem) in
            try api.list(.semaphore, request)
        }
        .mergingShards(),
        read("getSemaphore", "/semaphores/{name}", .read(.semaphores), [.limit]) {
            api, request throws(Problem) in
            try api.show(.semaphore, request)
        }
        .errors(.semaphoreNotFound),
        write(
            "putSemaphore", .put, "/semaphores/{name}", .of(PutSemaphore.self), [.permits] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.configure(request)
        }
        .parameter(.permits, .init(.count(upTo: Store.Limits.semaphorePermits), .required)),
        write(
            "deleteSemaphore", .delete, "/semaphores/{name}", .of(BreakLock.self, .semaphore),
            [.force] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.breakLock(.semaphore, request)
        }
        .errors(.semaphoreNotFound),
        write(
            "acquireSemaphore", .post, "/semaphores/{name}/acquire", .of(AcquireLock.self, .semaphore),
            [.permits, .owner, .ttl, .lease, .wait, .hold, .onDisconnect] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.acquire(.semaphore, request)
        }
        .parameter(.wait, .acquireWait)
        .errors(.leaseNotFound, .semaphoreNotFound, .noPermits, .tooManyWaiters, .invalid, .grantEnded),
        write(
            "renewSemaphore", .post, "/semaphores/{name}/renew", .of(RenewLock.self, .semaphore),
            [.token] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.renew(.semaphore, request)
        }
        .renewing()
        .errors(.notHolder),
        write(
            "releaseSemaphore", .post, "/semaphores/{name}/release", .of(ReleaseLock.self, .semaphore),
            [.token] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.release(.semaphore, request)
        }
        .releasing()
        .errors(.notHolder),
    ]
    .scope(.namespace)
    .sharded(.byName)
    .plannedOnAnyThread()
    .setting(
        .semaphore, at: "/semaphores/{name}",
        statusFields: [
            "held", "available", "holders", "holder_count", "closed", "closed_ms", "queue", "queue_length",
        ])
}

extension HTTPAPI {
    fileprivate func acquire(_ kind: LockKind, _ requestContext: RequestContext) throws(Problem) -> WritePlan
    {
        enum Mode: String { case write, read }
        let parameters = requestContext.parameters
        let lock = try lockID(kind, requestContext)
        let owner = kind == .election ? Parameter.candidate : .owner
        var request = LockRequest(
            lock, owner: try parameters.text(owner, maximum: Store.Limits.nameBytes),
            value: try parameters.text(.value, maximum: Store.Limits.lockValueBytes))
        if kind == .election, request.owner.isEmpty {
            throw Problem(.badRequest, "candidate is required: the name of the client that campaigns")
                .with("parameter", .text("candidate"))
        }
        if try parameters.choice(.mode, of: Mode.self, expected: "write or read") == .read {
            request.mode = .read
        }
        if let permits = try parameters.number(.permits, in: 1...Store.Limits.semaphorePermits) {
            request.permits = permits
        }
        if let priority = try parameters.number(.priority, in: 0...1_000_000) { request.priority = priority }
        try parameters.reject(.lease, with: .ttl)
        request.lease = try parameters.text(.lease)
        if let timeToLive = try timeToLive(parameters) { request.timeToLive = timeToLive }
        request.wait = try acquireWait(parameters)
        return try applyingHoldParameter(try change(AcquireLock(request), requestContext), requestContext)
    }

    /// Returns `wait` in milliseconds. A wait above the maximum is rejected rather than shortened, because
    /// the client would otherwise get a failure earlier than it expects.
    private func acquireWait(_ parameters: Parameters) throws(Problem) -> Int64 {
        let maximum = settings.limits.maximumClaimWait
        guard let wait = try parameters.duration(.wait, maximum: .seconds(1 << 32)) else { return 0 }
        guard wait <= maximum else {
            throw Problem(.badDuration, "wait must be at most \(maximum.milliseconds / 3_600_000)h")
                .with("parameter", .text("wait"))
        }
        return wait.milliseconds
    }

    fileprivate func release(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> WritePlan {
        let lock = try lockID(kind, request)
        return try change(ReleaseLock(lock, token: try token(request)), request)
    }

    fileprivate func renew(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> WritePlan {
        let lock = try lockID(kind, request)
        return try change(RenewLock(lock, token: try token(request)), request)
    }

    fileprivate func proclaim(_ request: RequestContext) throws(Problem) -> WritePlan {
        let lock = try lockID(.election, request)
        guard request.parameters[.value] != nil else {
            throw Problem(.badRequest, "proclaim needs the value parameter: the leader's new value").with(
                "parameter", .text("value"))
        }
        let value = try request.parameters.text(.value, maximum: Store.Limits.lockValueBytes)
        return try change(ProclaimValue(lock, token: try token(request), value: value), request)
    }

    fileprivate func configure(_ request: RequestContext) throws(Problem) -> WritePlan {
        let lock = try lockID(.semaphore, request)
        guard let permits = try request.parameters.number(.permits, in: 1...Store.Limits.semaphorePermits)
        else {
            throw Problem(.badRequest, "permits is required: the semaphore's total number of permits")
                .with("parameter", .text("permits"))
        }
        return try change(PutSemaphore(lock.name, permits: permits), request)
    }

    fileprivate func list(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> ReadQuery {
        let prefix: String = try request.parameters.text(.prefix, maximum: Store.Limits.nameBytes)
        let fingerprint: UInt64 = fnv1a(prefix.utf8, seed: fnv1a(kind.path.utf8))
        return try page(of: fingerprint, request, write: { write($0.state, $0.holder, $1, to: &$2) }) {
            keyspace, after, limit in
            let found: [(state: LockState, holder: LockGrant?)] =
                keyspace.locks(kind, prefix: prefix, after: after, limit: limit + 1).map {
                    ($0, keyspace.holders(of: $0.lock, limit: 1).first)
                }
            return Page(found, limit: limit, named: \.state.lock.name)
        }.showingTimers()
    }

    fileprivate func show(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> ReadQuery {
        let lock: LockID = try lockID(kind, request)
        let limit: Int = try limit(request.parameters) ?? settings.limits.pageCount
        return ReadQuery.response { api, keyspace, traits, context in
            api.render(LockSnapshot(of: lock, in: keyspace, limit: limit), keyspace.revision, traits, context)
        }.showingTimers()
    }

    fileprivate func check(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> ReadQuery {
        let (lock, token): (LockID, UInt64) = (try lockID(kind, request), try token(request))
        return .lookup { keyspace, _ in
            guard keyspace.isHeld(lock, token: token) else {
                return .problem(
                    Self.problem(Fence(lock, token: token), current: keyspace.currentToken(of: lock)))
            }
            return .json { json in
                json.field("valid", true)
                json.field("name", lock.name)
                json.field("token", token)
            }
        }
    }

    func lockID(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> LockID {
        let name = try request.name("name of \(kind.nameWithArticle)")
        guard Store.Limits.isValidName(name) else {
            throw Problem(
                .badRequest,
                "the name of \(kind.nameWithArticle) must be 1 to \(Store.Limits.nameBytes) bytes")
        }
        return LockID(kind, name)
    }

    private func token(_ request: RequestContext) throws(Problem) -> UInt64 {
        guard let token = try request.parameters.number(.token, in: 1...(.max)) else {
            throw Problem(.badRequest, "token is required: the holder's fencing token")
                .with("parameter", .text("token"))
        }
        return token
    }

    fileprivate func breakLock(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> WritePlan {
        let lock: LockID = try lockID(kind, request)
        guard try request.parameters.flag(.force) || lock == LockDelay.longLocks else {
            return try change(RevokeLock(lock), request)
        }
        return try change(BreakLock(lock), request)
    }

    private func change(_ action: any LockAction, _ request: RequestContext) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .lock(action.lock), request)
    }
}

extension LockKind {
    /// The lock kind with its indefinite article, such as "an election", for error messages.
    var nameWithArticle: String {
        switch self {
        case .lock: "a lock"
        case .election: "an election"
        case .semaphore: "a semaphore"
        }
    }

    /// The first path segment of this kind's routes.
    var path: String {
        switch self {
        case .lock: "locks"
        case .election: "elections"
        case .semaphore: "semaphores"
        }
    }
}

extension WritePlan {
    /// Whether the response includes a timer's remaining time.
    public var showsTimers: Bool {
        if case .lock = responseKind { true } else { false }
    }
}
