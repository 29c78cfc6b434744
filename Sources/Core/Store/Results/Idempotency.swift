public import Primitives

// Idempotency keys (draft-ietf-httpapi-idempotency-key-header-07). A request with a key is applied at most
// once. Its outcome is stored as a row, and a retry on any node returns that outcome.

/// A request's idempotency key.
public struct IdempotencyKey: Sendable, Equatable {
    /// The key that the client chose: 1 to 128 visible ASCII characters.
    public var key: String
    /// A hash of the request, which detects reuse of the key for a different request.
    public var fingerprint: UInt64

    package init(key: String, fingerprint: UInt64) {
        self.key = key
        self.fingerprint = fingerprint
    }

    /// Returns the idempotency key for command `number` of a request that is split into several commands.
    /// Command 0 uses the request's own key.
    public func part(_ number: Int) -> IdempotencyKey {
        number == 0 ? self : IdempotencyKey(key: "\(key)\u{1f}\(number)", fingerprint: fingerprint)
    }

    /// The maximum length of a client's key in bytes.
    public static let maxBytes = 128

    /// Returns whether a client's key is valid.
    public static func isValid(_ key: some Collection<UInt8>) -> Bool {
        (1...maxBytes).contains(key.count) && key.allSatisfy { $0 > 32 && $0 < 127 }
    }

    /// Returns whether a key in a command is valid, allowing the suffix that `part` adds.
    static func isValidInCommand(_ key: some Collection<UInt8>) -> Bool {
        let suffixStart = key.firstIndex(of: 0x1f) ?? key.endIndex
        let part = key[suffixStart...].dropFirst()
        return isValid(key[..<suffixStart]) && part.count < 20 && part.allSatisfy { (48...57).contains($0) }
    }
}

/// The stored record of a request with an idempotency key.
struct IdempotencyRecord: FieldCodable {
    var fingerprint: UInt64
    /// The id of the original request that used the idempotency key.
    var request: RequestID
    var index: LogIndex
    var term: Term
    var revision: Revision
    /// The outcome, or nil if the request was cancelled before it was applied.
    var outcome: Outcome?

    init(_ idempotencyKey: IdempotencyKey, _ request: RequestID, in keyspace: Keyspace, _ outcome: Outcome?) {
        fingerprint = idempotencyKey.fingerprint
        self.request = request
        index = keyspace.appliedIndex
        term = keyspace.appliedTerm
        revision = keyspace.revision
        self.outcome = outcome
    }

    init() {
        (fingerprint, request) = (0, RequestID(high: 0, low: 0))
        (index, term, revision) = (.zero, .zero, .zero)
    }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        var hash: FixedUInt64 = FixedUInt64(fingerprint)
        try f.hidden(&hash, &request)
        try f.hidden(&index, &term, &revision, &outcome)
        fingerprint = hash.value
    }

    var record: RequestRecord {
        RequestRecord(
            id: request, index: index, term: term, revision: revision,
            status: outcome?.status ?? .cancelled)
    }
}

/// Identifies a request in a status query or cancellation.
public enum RequestReference: Sendable, Equatable {
    /// The id that the server assigned.
    case id(RequestID)
    /// The client's idempotency key, and the principal that it belongs to.
    case key(String, principal: String)
}

/// The known status of a request.
public enum RequestState: Sendable, Equatable {
    /// The state machine applied or rejected the request.
    case known(RequestRecord)
    /// The request was cancelled and will never be applied.
    case never
    /// The request is so old that its record may have been removed.
    case expired
    /// The request is not in any applied entry.
    case unknown
}

extension Keyspace {
    /// Returns the known status of a request.
    public func state(of request: RequestReference) -> RequestState {
        switch request {
        case .id(let id):
            if let record = requests.find(id) {
                return record.status == .cancelled ? .never : .known(record)
            }
            if coordination.isCancelled(id) { return .never }
            return id.time <= requests.evictedUpTo ? .expired : .unknown
        case .key(let key, let principal):
            // An authenticated user can look up only its own idempotency keys, whichever principal the
            // request names.
            let row = RowKey(idempotencyKey: key, authorizedReader?.authorizer.owner ?? principal)
            guard let known = coordination.value(row, as: IdempotencyRecord.self) else {
                return coordination.wasEvicted(row) ? .expired : .unknown
            }
            return known.outcome == nil ? .never : .known(known.record)
        }
    }

    /// Returns the outcome of a command that must not be applied, for example because it was cancelled or
    /// already applied. Returns nil if it should be applied.
    mutating func knownOutcome(of request: RequestID, _ idempotencyKey: IdempotencyKey?, principal: String)
        -> Outcome?
    {
        coordination.evictOutcomes(steps: 4)
        if coordination.outcomes.hasCancelled, coordination.isCancelled(request) {
            return .rejected(.cancelled)
        }
        guard let idempotencyKey else { return nil }
        let row = RowKey(idempotencyKey: idempotencyKey.key, principal)
        if let known = coordination.value(row, as: IdempotencyRecord.self) {
            guard let outcome = known.outcome else { return .rejected(.cancelled) }
            if isPlanted(.carriesOutRepeats) { return nil }
            if isPlanted(.repeatWaitsAgain), outcome.isWaiting { return nil }
            if isPlanted(.ignoresFingerprint) { return .replayed(outcome, original: known.request) }
            guard known.fingerprint == idempotencyKey.fingerprint else { return .rejected(.keyReused) }
            return .replayed(outcome, original: known.request)
        }
        if coordination.wasEvicted(row) { return .rejected(.coordination(.outcomeEvicted)) }
        return hasCapacity ? nil : .rejected(.coordination(.full))
    }

    /// Stores the outcome of a request with an idempotency key.
    mutating func storeOutcome(
        _ outcome: Outcome, of request: RequestID, _ idempotencyKey: IdempotencyKey, principal: String
    ) {
        let row = RowKey(idempotencyKey: idempotencyKey.key, principal)
        let size = coordination.setOutcome(row, IdempotencyRecord(idempotencyKey, request, in: self, outcome))
        let number = coordination.trackExpiry(row)
        if outcome.isWaiting {
            coordination.set(RowKey(waiting: request), bytes: row.bytes)
            coordination.outcomes.waiting += 1
        }
        guard coordination.budget.isSet else { return }
        coordination.recordSize(size, ofOutcome: number)
        coordination.evictOutcomes(steps: Limits.sweepCount)
    }

    /// Cancels a request unless it has already been applied. A cancelled request is never applied later.
    mutating func cancel(_ request: RequestReference) -> Outcome {
        let state = state(of: request)
        guard state == .unknown else { return .coordinated(.request(state)) }
        guard hasCapacity else { return .rejected(.coordination(.full)) }
        switch request {
        case .id(let id):
            coordination.setOutcome(RowKey(cancelled: id), nil)
            coordination.trackExpiry(RowKey(cancelled: id))
            coordination.outcomes.hasCancelled = true
            if isPlanted(.cancelDoesNotStick) { coordination.outcomes.hasCancelled = false }
        case .key(let key, let principal):
            let row = RowKey(idempotencyKey: key, principal)
            coordination.setOutcome(
                row, IdempotencyRecord(IdempotencyKey(key: key, fingerprint: 0), .none, in: self, nil))
            coordination.trackExpiry(row)
        }
        return .coordinated(.request(.never))
    }
}

extension RowKey {
    init(idempotencyKey key: String, _ principal: String) { self.init(.outcome, principal, key.utf8) }

    init(cancelled request: RequestID) { self.init(.cancelled, request) }

    init(waiting request: RequestID) { self.init(.waitingOutcome, request) }

    private init(_ kind: RowKind, _ request: RequestID) {
        self.init(kind)
        append(request.high)
        append(request.low)
    }
}

// MARK: - Waiting requests

extension Coordination {
    /// Updates the idempotency records of waiting requests that have completed.
    mutating func settleOutcomes() {
        for case .settled(let request, let outcome) in notifications {
            let waiting = RowKey(waiting: request)
            guard let row = bytes(waiting).map({ RowKey(bytes: $0) }) else { continue }
            remove(waiting)
            outcomes.waiting -= 1
            if isPlanted(.endOfWaitForgotten) { continue }
            guard var record = value(row, as: IdempotencyRecord.self) else { continue }
            record.outcome = .coordinated(outcome)
            setOutcome(row, record)
        }
    }

    fileprivate func isCancelled(_ request: RequestID) -> Bool {
        let row = RowKey(cancelled: request)
        return contains(row) || wasEvicted(row)
    }

    /// Stores or removes an idempotency record. Returns the number of bytes by which the rows grew.
    @discardableResult fileprivate mutating func setOutcome(_ row: RowKey, _ value: IdempotencyRecord?) -> Int
    {
        let before = byteCount
        if let value { set(row, value) } else { set(row) }
        outcomes.bytes += byteCount - before
        return byteCount - before
    }

    mutating func deleteOutcomeRow(_ row: RowKey) {
        if let record = row.kind == .outcome ? value(row, as: IdempotencyRecord.self) : nil,
            record.outcome?.isWaiting == true,
            remove(RowKey(waiting: record.request))
        {
            outcomes.waiting -= 1
        }
        let before = byteCount
        remove(row)
        outcomes.bytes += byteCount - before
    }
}

// MARK: - Retention

/// Tracks when idempotency records expire. Every hour it notes the latest sequence number, and records up to
/// that number expire a day later.
struct OutcomeExpiry: FieldCodable {
    /// The retention period in hours.
    static let count = 24
    static let key = RowKey(.outcomeHours)

    var timer: UInt64
    var ends: [UInt64] = []
    /// Idempotency records with this sequence number or a lower one have expired.
    var expiredUpTo: UInt64 = 0

    init(timer: UInt64) { self.timer = timer }

    init() { self.init(timer: 0) }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&timer, &expiredUpTo, &ends)
    }
}

extension Coordination {
    private static let hour: Int64 = 3_600_000

    /// Adds a row to the index that orders idempotency records by age, so that the row expires after a day.
    /// Returns the row's sequence number in that index.
    @discardableResult mutating func trackExpiry(_ row: RowKey) -> UInt64 {
        let number = nextNumber()
        set(RowKey(.outcomeAge, number), bytes: row.bytes)
        if outcomes.count == 0 { outcomes.oldest = number }
        outcomes.count += 1
        guard !contains(OutcomeExpiry.key) else { return number }
        set(OutcomeExpiry.key, OutcomeExpiry(timer: arm(.outcomes, milliseconds: Self.hour)))
        return number
    }

    /// Handles the hourly timer that marks day-old idempotency records as expired.
    mutating func endOutcomeHour() {
        guard var hours = value(OutcomeExpiry.key, as: OutcomeExpiry.self) else { return }
        hours.ends.append(lastNumber)
        if hours.ends.count > OutcomeExpiry.count { hours.expiredUpTo = hours.ends.removeFirst() }
        outcomes.expiredUpTo = hours.expiredUpTo
        if outcomes.count == 0 {
            remove(OutcomeExpiry.key)
            // No records are left, so the newest one has expired (it is never evicted early). All evicted
            // records were older, so their hashes are no longer needed.
            removeEvictedKeys()
            outcomes = OutcomeSummary()
            return
        }
        hours.timer = arm(.outcomes, milliseconds: Self.hour)
        set(OutcomeExpiry.key, hours)
    }

    /// Recomputes the in-memory totals and cached values from the rows, as after loading a checkpoint.
    mutating func recount() {
        if isPlanted(.restoreForgetsWaiters) { keys(RowKey(.lockWaiter)).forEach { remove($0) } }
        taskCounts = value(RowKey(.taskCounts)) ?? TaskCounts()
        areTaskCountsDirty = false
        tokenSeed = value(RowKey(.tokenSeed)) ?? TokenSeed()
        taskKinds = TaskKindIndex(of: self)
        outcomes.count = count(RowKey(.outcomeAge))
        outcomes.hasCancelled = first(RowKey(.cancelled)) != nil || first(EvictedKeys.cancellations) != nil
        if isPlanted(.restoreForgetsCancelled) { outcomes.hasCancelled = false }
        outcomes.waiting = count(RowKey(.waitingOutcome))
        if isPlanted(.restoreForgetsWaitingKeys) { outcomes.waiting = 0 }
        outcomes.bytes = 0
        for kind in [RowKind.outcome, .cancelled] {
            forEach(RowKey(kind)) { key, value in
                outcomes.bytes += key.count + value.count
                return true
            }
        }
        outcomes.oldest = first(RowKey(.outcomeAge))?.key.lastNumber ?? 0
        outcomes.expiredUpTo = value(OutcomeExpiry.key, as: OutcomeExpiry.self)?.expiredUpTo ?? 0
        let largeSizes = keys(RowKey(.largeOutcome)).compactMap { value($0, as: Int.self) }
        (outcomes.largeCount, outcomes.largeBytes) = (largeSizes.count, largeSizes.reduce(0, +))
        budget = value(RowKey(.cacheBudget)) ?? CacheBudget()
        var counted = RowFootprint()
        forEachRecord(RowKey(bytes: [])) { row in
            counted.add(row)
            return true
        }
        footprint = counted
    }

    /// In-memory totals of the stored idempotency and cancellation records. They let a command without an
    /// idempotency key skip looking up those rows.
    struct OutcomeSummary: Sendable {
        /// The number of stored idempotency and cancellation records.
        var count = 0
        /// The total size in bytes of the keys and values of the outcome rows.
        var bytes = 0
        /// The number of records of requests that are still waiting.
        var waiting = 0
        /// The number and total size of large records.
        var largeCount = 0, largeBytes = 0
        /// The sequence number of the oldest idempotency or cancellation record.
        var oldest: UInt64 = 0
        /// Idempotency records with this sequence number or a lower one have expired.
        var expiredUpTo: UInt64 = 0
        /// Whether any request may have been cancelled by id. If false, commands skip the check for a
        /// cancellation.
        var hasCancelled = false
    }
}
