// Parsing of lock, election and semaphore requests.

import HTTP
import Primitives
import Store

extension NativeAPI {
    /// Plans a lock, election or semaphore request.
    func planSeat(_ route: RouteID, _ asked: Asked) throws(Problem) -> Plan {
        switch route {
        case .acquireLock: return .write(try acquire(.lock, asked))
        case .campaign: return .write(try acquire(.election, asked))
        case .acquireSemaphore: return .write(try acquire(.semaphore, asked))
        case .releaseLock: return .write(try release(.lock, asked))
        case .resign: return .write(try release(.election, asked))
        case .releaseSemaphore: return .write(try release(.semaphore, asked))
        case .renewLock: return .write(try renew(.lock, asked))
        case .renewLeadership: return .write(try renew(.election, asked))
        case .renewSemaphore: return .write(try renew(.semaphore, asked))
        case .proclaim: return .write(try proclaim(asked))
        case .putSemaphore: return .write(try configure(asked))
        case .breakLock: return .write(try change(BreakLock(try seatName(.lock, asked)), asked))
        case .deleteSemaphore: return .write(try change(BreakLock(try seatName(.semaphore, asked)), asked))
        case .watchLock: return try planSeatWatch(.lock, asked)
        case .watchElection: return try planSeatWatch(.election, asked)
        case .getLock, .checkLock, .listLocks: return try look(.lock, asked)
        case .getElection, .listElections: return try look(.election, asked)
        default: return try look(.semaphore, asked)
        }
    }

    private func acquire(_ kind: SeatKind, _ asked: Asked) throws(Problem) -> WritePlan {
        enum Mode: String { case write, read }
        let parameters = asked.parameters
        let seat = try seatName(kind, asked)
        let owner = kind == .election ? Parameter.candidate : .owner
        var request = SeatRequest(
            seat, owner: try text(owner, parameters, most: Store.Limits.nameBytes),
            value: try text(.value, parameters, most: Store.Limits.seatValueBytes))
        if kind == .election, request.owner.isEmpty {
            throw Problem(.badRequest, "candidate is required: the name of the client that campaigns")
                .with("parameter", .text("candidate"))
        }
        if try parameters.choice(.mode, of: Mode.self, words: "write or read") == .read {
            request.mode = .read
        }
        if let permits = try parameters.number(.permits, in: 1...Store.Limits.seatPermits) {
            request.permits = permits
        }
        if let priority = try parameters.number(.priority, in: 0...1_000_000) { request.priority = priority }
        try parameters.refuse(.lease, with: .ttl)
        request.lease = try parameters.text(.lease)
        if let timeToLive = try timeToLive(parameters) { request.timeToLive = timeToLive }
        request.wait = try seatWait(parameters)
        var plan = try change(AcquireLock(request), asked)
        if try parameters.flag(.hold) {
            try refuseOnceKey(asked)
            plan.hold = HoldPlan(endsAtOnce: true)
        }
        return plan
    }

    /// Returns `wait` in milliseconds. A wait above the maximum is rejected rather than shortened, because
    /// the client would otherwise get a failure earlier than it expects.
    private func seatWait(_ parameters: Parameters) throws(Problem) -> Int64 {
        let most = settings.limits.maximumClaimWait
        guard let wait = try parameters.span(.wait, most: .seconds(1 << 32)) else { return 0 }
        guard wait <= most else {
            throw Problem(.badDuration, "wait must be at most \(most.milliseconds / 3_600_000)h")
                .with("parameter", .text("wait"))
        }
        return wait.milliseconds
    }

    private func release(_ kind: SeatKind, _ asked: Asked) throws(Problem) -> WritePlan {
        let seat = try seatName(kind, asked)
        return try change(ReleaseLock(seat, token: try token(asked)), asked)
    }

    private func renew(_ kind: SeatKind, _ asked: Asked) throws(Problem) -> WritePlan {
        let seat = try seatName(kind, asked)
        return try change(RenewLock(seat, token: try token(asked)), asked)
    }

    private func proclaim(_ asked: Asked) throws(Problem) -> WritePlan {
        let seat = try seatName(.election, asked)
        guard asked.parameters[.value] != nil else {
            throw Problem(.badRequest, "proclaim needs value").with("parameter", .text("value"))
        }
        let value = try text(.value, asked.parameters, most: Store.Limits.seatValueBytes)
        return try change(ProclaimValue(seat, token: try token(asked), value: value), asked)
    }

    private func configure(_ asked: Asked) throws(Problem) -> WritePlan {
        let seat = try seatName(.semaphore, asked)
        guard let permits = try asked.parameters.number(.permits, in: 1...Store.Limits.seatPermits) else {
            throw Problem(.badRequest, "permits is required: the semaphore's total number of permits")
                .with("parameter", .text("permits"))
        }
        return try change(PutSemaphore(seat.name, permits: permits), asked)
    }

    private func look(_ kind: SeatKind, _ asked: Asked) throws(Problem) -> Plan {
        let parameters = asked.parameters
        let prefix = try text(.prefix, parameters, most: Store.Limits.nameBytes)
        var query = SeatQuery(
            kind: kind, name: asked.capture.isEmpty ? nil : try seatName(kind, asked), prefix: prefix,
            limit: try limit(parameters) ?? settings.limits.pageCount, link: PageLink(asked.request))
        if let cursor = parameters[.cursor] {
            guard case .key(let last)? = CursorPosition(cursor, of: query.fingerprint)?.place else {
                throw parameters.bad(.cursor, cursor, "must be the 'next' value from the same list")
            }
            query.after = String(decoding: last, as: UTF8.self)
        }
        if asked.request.path.suffix(6).elementsEqual("/check".utf8), query.name != nil {
            query.token = try token(asked)
        }
        return .read(
            ReadPlan(
                target: .seats(query), freshness: try freshness(parameters), wait: nil,
                traits: asked.traits))
    }

    func seatName(_ kind: SeatKind, _ asked: Asked) throws(Problem) -> SeatName {
        let name = try asked.name("name of \(kind.article)")
        guard Store.Limits.isName(name) else {
            throw Problem(
                .badRequest, "the name of \(kind.article) must be 1 to \(Store.Limits.nameBytes) bytes")
        }
        return SeatName(kind, name)
    }

    private func token(_ asked: Asked) throws(Problem) -> UInt64 {
        guard let token = try asked.parameters.number(.token, in: 1...(.max)) else {
            throw Problem(.badRequest, "token is required: the holder's fencing token")
                .with("parameter", .text("token"))
        }
        return token
    }

    private func text(_ name: Parameter, _ parameters: Parameters, most: Int) throws(Problem) -> String {
        guard let text = try parameters.text(name) else { return "" }
        guard text.utf8.count <= most else {
            throw parameters.bad(name, Array(text.utf8.prefix(40)), "must be at most \(most) bytes")
        }
        return text
    }

    private func change(_ action: any LockAction, _ asked: Asked) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .seat(action.seat), asked)
    }
}

extension SeatKind {
    /// The kind with its indefinite article, for messages.
    var article: String {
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
public struct SeatQuery: Sendable {
    let kind: SeatKind
    /// The lock to read; nil lists all whose names start with `prefix`.
    let name: SeatName?
    let prefix: String
    let limit: Int
    /// Lists only names after this one.
    var after: String?
    /// If set, the query only checks whether the lock is held with this fencing token.
    var token: UInt64?
    let link: PageLink

    init(kind: SeatKind, name: SeatName?, prefix: String, limit: Int, link: PageLink) {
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
        if case .seat = form { true } else { false }
    }
}
