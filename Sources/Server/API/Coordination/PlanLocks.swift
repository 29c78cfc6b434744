// Parsing of lock, election and semaphore requests.

import HTTP
import Primitives
import Store

extension HTTPAPI {
    /// Parses a lock, election or semaphore request.
    func planLock(_ route: RouteID, _ request: RequestContext) throws(Problem) -> Plan {
        switch route {
        case .acquireLock: return .write(try acquire(.lock, request))
        case .campaign: return .write(try acquire(.election, request))
        case .acquireSemaphore: return .write(try acquire(.semaphore, request))
        case .releaseLock: return .write(try release(.lock, request))
        case .resign: return .write(try release(.election, request))
        case .releaseSemaphore: return .write(try release(.semaphore, request))
        case .renewLock: return .write(try renew(.lock, request))
        case .renewLeadership: return .write(try renew(.election, request))
        case .renewSemaphore: return .write(try renew(.semaphore, request))
        case .proclaim: return .write(try proclaim(request))
        case .putSemaphore: return .write(try configure(request))
        case .breakLock: return .write(try breakLock(.lock, request))
        case .deleteSemaphore: return .write(try breakLock(.semaphore, request))
        case .watchLock: return try planLockWatch(.lock, request)
        case .watchElection: return try planLockWatch(.election, request)
        case .getLock, .checkLock, .listLocks: return try planLockQuery(.lock, request)
        case .getElection, .listElections: return try planLockQuery(.election, request)
        default: return try planLockQuery(.semaphore, request)
        }
    }

    private func acquire(_ kind: LockKind, _ requestContext: RequestContext) throws(Problem) -> WritePlan {
        enum Mode: String { case write, read }
        let parameters = requestContext.parameters
        let lock = try lockID(kind, requestContext)
        let owner = kind == .election ? Parameter.candidate : .owner
        var request = LockRequest(
            lock, owner: try text(owner, parameters, maximum: Store.Limits.nameBytes),
            value: try text(.value, parameters, maximum: Store.Limits.lockValueBytes))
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

    private func release(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> WritePlan {
        let lock = try lockID(kind, request)
        return try change(ReleaseLock(lock, token: try token(request)), request)
    }

    private func renew(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> WritePlan {
        let lock = try lockID(kind, request)
        return try change(RenewLock(lock, token: try token(request)), request)
    }

    private func proclaim(_ request: RequestContext) throws(Problem) -> WritePlan {
        let lock = try lockID(.election, request)
        guard request.parameters[.value] != nil else {
            throw Problem(.badRequest, "proclaim needs the value parameter: the leader's new value").with(
                "parameter", .text("value"))
        }
        let value = try text(.value, request.parameters, maximum: Store.Limits.lockValueBytes)
        return try change(ProclaimValue(lock, token: try token(request), value: value), request)
    }

    private func configure(_ request: RequestContext) throws(Problem) -> WritePlan {
        let lock = try lockID(.semaphore, request)
        guard let permits = try request.parameters.number(.permits, in: 1...Store.Limits.semaphorePermits)
        else {
            throw Problem(.badRequest, "permits is required: the semaphore's total number of permits")
                .with("parameter", .text("permits"))
        }
        return try change(PutSemaphore(lock.name, permits: permits), request)
    }

    private func planLockQuery(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        let prefix = try text(.prefix, parameters, maximum: Store.Limits.nameBytes)
        var query = LockQuery(
            kind: kind, name: request.capture.isEmpty ? nil : try lockID(kind, request), prefix: prefix,
            limit: try limit(parameters) ?? settings.limits.pageCount, link: PageLink(request.http))
        if let cursor = parameters[.cursor] {
            guard case .key(let last)? = CursorPosition(cursor, of: query.fingerprint)?.anchor else {
                throw parameters.invalid(.cursor, cursor, "must be the 'next' value from the same list")
            }
            query.after = String(decoding: last, as: UTF8.self)
        }
        if request.http.path.suffix(6).elementsEqual("/check".utf8), query.name != nil {
            query.token = try token(request)
        }
        return .read(
            ReadPlan(
                target: .locks(query), freshness: try freshness(parameters), wait: nil,
                traits: request.traits))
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

    private func text(_ name: Parameter, _ parameters: Parameters, maximum: Int) throws(Problem) -> String {
        guard let text = try parameters.text(name) else { return "" }
        guard text.utf8.count <= maximum else {
            throw parameters.invalid(name, Array(text.utf8.prefix(40)), "must be at most \(maximum) bytes")
        }
        return text
    }

    private func breakLock(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> WritePlan {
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

/// A query for locks, elections or semaphores.
public struct LockQuery: Sendable {
    let kind: LockKind
    /// The lock to read; nil lists all whose names start with `prefix`.
    let name: LockID?
    let prefix: String
    let limit: Int
    /// Lists only names after this one.
    var after: String?
    /// If set, the query only checks whether the lock is held with this fencing token.
    var token: UInt64?
    let link: PageLink

    init(kind: LockKind, name: LockID?, prefix: String, limit: Int, link: PageLink) {
        self.kind = kind
        self.name = name
        self.prefix = prefix
        self.limit = limit
        self.link = link
    }

    var fingerprint: UInt64 { fnv1a(prefix.utf8, seed: fnv1a(kind.path.utf8)) }
}

extension WritePlan {
    /// Whether the response includes a timer's remaining time.
    public var showsTimers: Bool {
        if case .lock = responseKind { true } else { false }
    }
}
