public import Primitives

// The replicated state besides keys and values. All of it stands as rows in one sorted map of its own, so
// that copies are free, a checkpoint is a walk over the rows, and no order ever depends on hashing. Each kind
// of thing (leases, locks, queues ...) is an extension in files of its own, with rows of its own.

/// Leases, timers and whatever else is agreed upon besides keys and values.
///
/// A part of ``Keyspace``, changed by nothing but its `apply`.
public struct Coordination: Sendable {
    /// What happened that somebody outside the state waits for.
    ///
    /// It is no part of the state: whoever applies commands takes it out after each of them.
    public enum News: Sendable, Equatable {
        /// A timer runs, for so many milliseconds from now on.
        case armed(UInt64, milliseconds: Int64)
        /// The timer with this number stands for a time of day. It has run out by then however long it was to
        /// run; and if that time is exact, not before.
        case dated(UInt64, WallTime, isExact: Bool)
        /// A timer does not run any more.
        case disarmed(UInt64)
        /// A request whose command was applied earlier, and had to wait, has come to its end.
        case settled(RequestID, CoordinationOutcome)
        /// The thing with this row changed, and whoever waits for it may look again.
        case changed(RowKey)
        /// A lease, or somebody who wants to hold something, took a step.
        case stepped(CoordinationStep)
        /// The request says something to all nodes.
        case announced(RequestID, Announcement)
        /// The logged message with this number is in no inbox any more: it was taken, or its time is over.
        case messageEnded(UInt64, wasTaken: Bool)
    }

    var rows: SortedMap<ByKey>
    /// The bytes of all rows, keys and values.
    public internal(set) var byteCount = 0
    /// The last number that was given to anything: a timer, a lease's life, a place in a queue, a fencing
    /// token. One counter for all, so that no number is ever given twice, whatever was deleted meanwhile.
    public internal(set) var lastNumber: UInt64 = 0
    /// The things whose queues are to be looked at before the command ends; empty between commands.
    var touched: Set<RowKey> = []
    /// The groups that members have left, whose partitions are to be shared out before the command ends;
    /// empty between commands.
    var leftGroups: Set<String> = []
    /// What is known of the rows of outcomes.
    var outcomes = OutcomeSummary()
    /// The memory that the rows use.
    var footprint = RowFootprint()
    /// How much memory the caches may use; a copy of its row.
    package internal(set) var budget = CacheBudget()
    /// How many tasks there are. The row of it is written before the command ends.
    public internal(set) var taskCounts = TaskCounts() { didSet { areTaskCountsNew = true } }
    /// Whether the row of ``taskCounts`` says something else; false between commands.
    var areTaskCountsNew = false
    /// What happened since it was taken out last.
    public internal(set) var news: [News] = []

    init(leafCapacity: Int = 64, innerCapacity: Int = 64) {
        rows = SortedMap(leafCapacity: leafCapacity, innerCapacity: innerCapacity)
    }

    /// How many rows there are.
    public var count: Int { rows.count }

    /// A number that is greater than all that were given before.
    mutating func nextNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    /// Takes the news out.
    public mutating func takeNews() -> [News] {
        defer { news.removeAll(keepingCapacity: true) }
        return news
    }
}

/// What a row is about. The numbers are part of the checkpoint format and are never given to anything else.
public enum RowKind: UInt8, Sendable {
    /// A running timer, by its number.
    case timer = 1
    /// A lease, by its id.
    case lease = 2
    /// A key that ends with a lease, by the lease's id and the key.
    case leasedKey = 3
    /// A thing held under a lease, by the lease's id and the row of the thing.
    case leasedHold = 4
    /// A request that waits, or holds something: what it names is the row of its place or hold.
    case request = 5
    /// A lock, an election or a semaphore, by its kind and name.
    case seat = 10
    /// A holder of one, by the token.
    case seatHold = 11
    /// Somebody who waits for one, by priority and number.
    case seatWaiter = 12
    /// A fencing token: the row of whose holder.
    case seatToken = 13
    /// How much history is kept; one row.
    case historyBounds = 50
    /// Which forms all members can read; one row.
    case agreedLevel = 51
    /// Who belongs to the cluster; one row.
    case members = 52
    /// Whether requests are held to the rights of users; one row.
    case access = 53
    /// A user, by his name.
    case user = 54
    /// Rights under a name, by that.
    case role = 55
    /// Something by which a user is recognised, by its id.
    case token = 56
    /// How much a user may use of each node, by his name.
    case useLimits = 57
    /// How much may be stored under a prefix, by that.
    case quota = 58
    /// Which history the state belongs to; one row.
    case history = 59
    /// The revision at which a restored history began; one row.
    case firstRevision = 49
    /// What came of a request with an idempotency key, by principal and key.
    case outcome = 40
    /// A request that was cancelled before it came, by its id.
    case cancelled = 41
    /// A row of one of these two kinds, by the number it was given.
    case outcomeAge = 42
    /// For how long outcomes are remembered.
    case outcomeHours = 43
    /// A request with an idempotency key that waits in the state, by its id: the row of its outcome.
    case waitingOutcome = 44
    /// The memory budget of the caches; one row.
    case cacheBudget = 115
    /// The size of a large outcome, by the number it was given.
    case largeOutcome = 116
    /// Hashes of the keys of evicted outcomes, by their row kind and a bucket.
    case evictedKeys = 117

    /// A queue, by its name.
    case queue = 20
    /// The name of a queue, by the number that its messages stand under.
    case queueBatch = 21
    /// A message, by that number and its own.
    case message = 22
    /// What a message says, likewise.
    case messageBody = 23
    /// The place of a message that is ready: that number, the message's rank and its number.
    case readyMessage = 24
    /// The message with a dedupe id, by the queue's number and the id.
    case messageID = 25
    /// A dedupe id, by the queue's number and that of the message.
    case dedupeOrder = 26
    /// A message in flight, by the request that received it, the number that it stands under and its own.
    case handout = 27

    /// A barrier, by its name.
    case barrier = 30
    /// A party of a barrier, by the barrier's name, the generation and its own name.
    case barrierMember = 31

    /// A task, by its number.
    case task = 60
    /// What it says, or what is said of it, by its number and which.
    case taskPart = 61
    /// The tasks of a kind that ask for the same labels, by the kind and the labels.
    case taskLane = 62
    /// The place of a task that is ready: the lane's number, its rank, when it was due, its number.
    case readyTask = 63
    /// A task that comes after another one, by the number of the other one and its own.
    case taskDependent = 64
    /// The task with a dedupe id, by the id.
    case taskDedupe = 65
    /// No row: what is noted of a request that claimed tasks, with their numbers.
    case taskHandout = 66
    /// A finished task, in the order in which they were finished.
    case finishedTask = 67
    /// How many tasks there are; one row.
    case taskCounts = 68
    /// A worker, by its name.
    case worker = 69
    /// A task that a worker has, by the worker's name and the task's number.
    case workerClaim = 70
    /// A schedule, by its name.
    case schedule = 71
    /// The place of a schedule: when it is due next, and its name.
    case dueSchedule = 72
    /// The timer of all schedules; one row.
    case scheduleTimer = 73

    /// A job, by its number.
    case job = 100
    /// A part of a job that was handed out, by the job's number and its own.
    case jobPart = 101
    /// What is to be done in a part, likewise.
    case partPayload = 102
    /// A part that came back and is open again, likewise.
    case returnedPart = 103
    /// A part that one worker has for itself, by the job's number, the seat's token and its own number.
    case soleClaim = 104
    /// A finished job, in the order in which they were finished.
    case finishedJob = 105
    /// How many jobs there are; one row.
    case jobCounts = 106

    /// A participant, by its name.
    case participant = 80
    /// A logged message, by the name of the inbox and its number.
    case loggedMessage = 81
    /// What is known of an inbox with logged messages, by its name.
    case loggedInbox = 82

    /// A group whose members share partitions, by its name.
    case group = 90
    /// Who owns each of its partitions, likewise.
    case groupPlaces = 91
    /// A member of a group, by the group's name and its own.
    case groupMember = 92

    /// The user that owns a lease, by the lease's id.
    case leaseOwner = 130
    /// The user that waits for a lock, an election or a semaphore, by the waiter's row.
    case waiterOwner = 131
    /// The token that a token ends with, by the id of the derived one.
    case tokenParent = 132
    /// The task with a dedupe id that a task of another kind had taken, by its kind and the id.
    case kindDedupe = 133
}

/// The key of a row: its kind, then names, each ended by a zero byte, and numbers, which sort as such.
public struct RowKey: Hashable, Sendable {
    /// The bytes by which rows are ordered.
    public private(set) var bytes: [UInt8]

    /// All rows of a kind begin with this.
    public init(_ kind: RowKind) { self.init(kind, room: 24) }

    /// As many bytes may follow without the need to move those before.
    private init(_ kind: RowKind, room: Int) {
        bytes = []
        bytes.reserveCapacity(1 + room)
        bytes.append(kind.rawValue)
    }

    /// The bytes of a row's key, as they are.
    init(bytes: [UInt8]) { self.bytes = bytes }

    /// A row with a name. Names hold no zero bytes.
    public init(_ kind: RowKind, _ name: String) {
        self.init(kind, room: name.utf8.count + 9)
        bytes.append(contentsOf: name.utf8)
        bytes.append(0)
    }

    /// A row with a number.
    public init(_ kind: RowKind, _ number: UInt64) {
        self.init(kind)
        append(number)
    }

    /// A row of a named thing, with a number.
    public init(_ kind: RowKind, _ name: String, _ number: UInt64) {
        self.init(kind, name)
        append(number)
    }

    /// A row of a named thing, with bytes to the end.
    public init(_ kind: RowKind, _ name: String, _ rest: some Sequence<UInt8>) {
        self.init(kind, name)
        bytes.append(contentsOf: rest)
    }

    /// Goes on with a number, so that rows sort by it.
    public mutating func append(_ number: UInt64) {
        unsafe withUnsafeBytes(of: number.bigEndian) { unsafe bytes.append(contentsOf: $0) }
    }

    /// What the row is about.
    var kind: RowKind {
        guard let kind = bytes.first.flatMap(RowKind.init) else { preconditionFailure("no row: \(self)") }
        return kind
    }

    /// The number in the last eight bytes.
    var lastNumber: UInt64 { bytes.suffix(8).reduce(0) { $0 << 8 | UInt64($1) } }
}

extension Coordination {
    /// Things of one kind in the order of their names, from the one after `cursor` on.
    func things<Thing: Coded>(_ kind: RowKind, after cursor: String?, limit: Int) -> [Thing] {
        var things: [Thing] = []
        forEach(RowKey(kind), after: cursor.map { RowKey(kind, $0) }) { _, value in
            guard things.count < limit else { return false }
            things.append(Self.decode(value))
            return true
        }
        return things
    }
}

extension RowKey {
    /// The row of a request that waits or holds something.
    init(_ request: RequestID) {
        self.init(.request)
        append(request.high)
        append(request.low)
    }
}

extension Coordination {
    /// The row of the place or the hold that a request has; nil if it neither waits nor holds anything.
    public func row(of request: RequestID) -> RowKey? { bytes(RowKey(request)).map { RowKey(bytes: $0) } }

    /// Remembers in which row a request waits, or what it holds. To be removed with that row.
    mutating func note(_ request: RequestID, in row: RowKey) { set(RowKey(request), bytes: row.bytes) }

    /// A request neither waits nor holds anything any more.
    mutating func forget(_ request: RequestID) { remove(RowKey(request)) }
}

extension Coordination {
    /// What a row holds, nil if there is none.
    func value<Value: Coded>(_ key: RowKey, as _: Value.Type = Value.self) -> Value? {
        bytes(key).map { Self.decode($0) }
    }

    /// What the only row of a kind holds, or `fallback` if there is none. Nil if it makes no sense, for it
    /// may come from a checkpoint.
    func only<Value: Coded>(_ kind: RowKind, or fallback: Value) -> Value? {
        guard let bytes = bytes(RowKey(kind)) else { return fallback }
        var reader = ByteReader(bytes)
        guard let value = try? Value(reading: &reader), (try? reader.expectEnd()) != nil else { return nil }
        return value
    }

    /// The bytes that a row holds, nil if there is none.
    func bytes(_ key: RowKey) -> [UInt8]? {
        unsafe key.bytes.withUnsafeBytes { bytes in
            unsafe rows.find(Place(bytes)).map { unsafe Row($0).value }
        }
    }

    /// Whether there is a row.
    func has(_ key: RowKey) -> Bool {
        unsafe key.bytes.withUnsafeBytes { unsafe rows.find(Place($0)) != nil }
    }

    /// Makes a row, or replaces it.
    mutating func set(_ key: RowKey, _ value: some Coded) {
        var writer = ByteWriter(capacity: 64)
        value.encode(into: &writer)
        set(key, bytes: writer.take())
    }

    /// Makes a row that holds these bytes, or replaces it.
    mutating func set(_ key: RowKey, bytes value: [UInt8] = []) {
        unsafe key.bytes.withUnsafeBytes { key in
            unsafe value.withUnsafeBytes { value in
                let spot = unsafe rows.spot(at: Place(key))
                if let old = unsafe rows.element(at: spot) {
                    byteCount -= unsafe old._withUnsafeGuaranteedRef { $0.keyCount + $0.valueCount }
                    unsafe footprint.remove(old.takeUnretainedValue())
                }
                byteCount += key.count + value.count
                let record = unsafe Record.make(
                    key: key, value: value, createRevision: .zero, modRevision: .zero, version: 1)
                unsafe footprint.add(record.takeUnretainedValue())
                unsafe rows.put(record, at: spot)
            }
        }
    }

    /// Removes a row; false if there was none.
    @discardableResult mutating func remove(_ key: RowKey) -> Bool {
        unsafe key.bytes.withUnsafeBytes { bytes in
            guard let old = unsafe rows.remove(at: Place(bytes)) else { return false }
            byteCount -= old.keyCount + old.valueCount
            footprint.remove(old)
            return true
        }
    }

    /// Removes all rows that begin with `prefix`. Their memory is freed with the answer.
    mutating func removeAll(_ prefix: RowKey) -> [DeletedRecords] {
        let parts = unsafe KeyRange.prefix(prefix.bytes).withPlaces {
            unsafe rows.removeAll(from: $0, to: $1, inPartsOf: Limits.sweepCount)
        }.map { unsafe DeletedRecords($0) }
        for part in parts { part.forEach { byteCount -= $0.keyCount + $0.valueCount } }
        for part in parts { part.forEach { footprint.remove($0) } }
        return parts
    }

    /// Calls `body` for each row that begins with `prefix`, in their order, from the one after `last` on,
    /// until it says false.
    func forEach(
        _ prefix: RowKey, after last: RowKey? = nil, _ body: (RowKey, [UInt8]) -> Bool
    ) {
        forEachRecord(prefix, after: last) { record in
            let row = Row(record)
            return body(RowKey(bytes: row.key), row.value)
        }
    }

    func forEachRecord(_ prefix: RowKey, after last: RowKey? = nil, _ body: (Record) -> Bool) {
        let start = last.map { $0.bytes + [0] } ?? prefix.bytes
        unsafe start.withUnsafeBytes { start in
            unsafe prefix.bytes.withUnsafeBytes { prefix in
                unsafe rows.scan(from: Place(start), to: nil) { record in
                    guard unsafe Place.commonCount(prefix, record.key, limit: prefix.count) == prefix.count
                    else { return false }
                    return body(record)
                }
            }
        }
    }

    /// The first row that begins with `prefix`.
    func first(_ prefix: RowKey) -> (key: RowKey, value: [UInt8])? {
        var found: (RowKey, [UInt8])?
        forEach(prefix) { key, value in
            found = (key, value)
            return false
        }
        return found
    }

    /// The keys of at most `limit` rows that begin with `prefix`.
    func keys(_ prefix: RowKey, limit: Int = .max) -> [RowKey] {
        var keys: [RowKey] = []
        guard limit > 0 else { return keys }
        forEach(prefix) { key, _ in
            keys.append(key)
            return keys.count < limit
        }
        return keys
    }

    /// How many rows begin with `prefix`.
    func count(_ prefix: RowKey) -> Int {
        guard let end = KeyRange.prefix(prefix.bytes).end else { return 0 }
        return countRows(from: prefix, to: RowKey(bytes: end))
    }

    /// How many rows there are from one on and before another.
    func countRows(from start: RowKey, to end: RowKey) -> Int {
        unsafe start.bytes.withUnsafeBytes { start in
            unsafe end.bytes.withUnsafeBytes { unsafe rows.count(from: Place(start), to: Place($0)) }
        }
    }

    /// What a row's bytes say. They were written by this code or came out of a checkpoint whose checksums
    /// hold: what can't be read means that the state is lost, and the process stops.
    static func decode<Value: Coded>(_ bytes: [UInt8]) -> Value {
        do throws(ByteReaderError) {
            var reader = ByteReader(bytes)
            let value = try Value(reading: &reader)
            try reader.expectEnd()
            return value
        } catch {
            preconditionFailure("a row is no \(Value.self): \(bytes)")
        }
    }
}
