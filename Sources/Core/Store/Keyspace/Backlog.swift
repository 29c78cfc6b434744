import Primitives

// A change has two halves: the present, which the next command needs, and the past, which few ever look at.
// Usually both are done at once. But to put hundreds of thousands of deleted keys into history takes long,
// and everybody would wait for it: so that is left for later, and whatever changes meanwhile stands in line
// behind it. Nothing that decides anything depends on how far it is.

/// Records that were taken out of a map together, in their order, until they are in history or freed.
@safe final class DeletedRecords: Sendable {
    /// Owned by this list, and never changed.
    nonisolated(unsafe) let all: [Unmanaged<Record>]
    /// Whether the end of each one's lease is the cause.
    let endedWithLeases: Bool

    /// Takes over the references.
    init(_ records: [Unmanaged<Record>], endedWithLeases: Bool = false) {
        unsafe all = unsafe records
        self.endedWithLeases = endedWithLeases
    }

    deinit { for place in unsafe all.indices { unsafe all[place].release() } }

    var count: Int { unsafe all.count }

    /// Passes over all of them, and asks for their memory ahead.
    func forEach(_ body: (Record) -> Void) {
        for place in unsafe all.indices {
            let coming = unsafe min(place + Prefetch.distance, all.count - 1)
            unsafe Prefetch.request(all[coming].toOpaque(), lines: Prefetch.fewLines)
            unsafe all[place]._withUnsafeGuaranteedRef { body($0) }
        }
    }
}

/// Changes that were made and are still to be put into history, in their order.
struct Backlog: Sendable {
    enum Part: Sendable {
        /// A value was written, in place of another one if there was any.
        case written(Row, over: Row?)
        /// A key was deleted, which leaves a mark.
        case deleted(Row, mark: Row)
        /// Keys were deleted together, whose marks are still to be made.
        case range(DeletedRecords, Revision)
        /// Keys were written together, each in place of one of these versions.
        case rewritten(DeletedRecords, as: [Row])

        var count: Int {
            switch self {
            case .written, .deleted: 1
            case .range(let records, _), .rewritten(let records, _): records.count
            }
        }
    }

    private var parts: [(part: Part, time: WallTime)?] = []
    private var next = 0
    /// How many changes there are.
    private(set) var count = 0
    /// How many single ones have come since ``takeRecent()`` was called.
    private var recent = 0
    /// What nobody needs any more, and how many records that are: never more than there are changes.
    private var waste: [DeletedRecords] = []
    private(set) var wasteCount = 0

    var isEmpty: Bool { count == 0 }

    mutating func append(_ part: Part, at time: WallTime) {
        parts.append((part, time))
        count += part.count
        switch part {
        case .written, .deleted: recent += 1
        case .range, .rewritten: break
        }
    }

    /// To free very many records takes long, too: they go in step with the changes that stand in line.
    mutating func freeLater(_ records: [DeletedRecords]) {
        waste += records
        wasteCount += records.reduce(0) { $0 + $1.count }
        freeWaste()
    }

    private mutating func freeWaste() {
        while wasteCount > count, let records = waste.popLast() { wasteCount -= records.count }
    }

    mutating func takeFirst() -> (part: Part, time: WallTime)? {
        guard next < parts.count, let first = parts[next].take() else { return nil }
        next += 1
        count -= first.part.count
        freeWaste()
        if next == parts.count {
            parts = []
            next = 0
        }
        return first
    }

    mutating func takeRecent() -> Int {
        defer { recent = 0 }
        return recent
    }
}

extension Keyspace {
    /// Whether all that has changed is in history. Who looks into the past of a state that is behind has to
    /// wait for a copy that is not, each time.
    public var isHistoryComplete: Bool { backlog.isEmpty }

    /// Puts about `limit` changes into history that were left for later, and two for each that has come since
    /// the last time: so it is complete one day however much is written, and then deleted.
    public mutating func continueHistory(_ limit: Int) {
        if !backlog.isEmpty { putIntoHistory(limit + 2 * backlog.takeRecent()) }
    }

    /// Puts everything into history that was left for later.
    public mutating func completeHistory() { putIntoHistory(.max) }

    /// This state with all of its history, if that is behind.
    var completed: Keyspace? {
        guard !backlog.isEmpty else { return nil }
        var copy = self
        copy.completeHistory()
        return copy
    }

    mutating func putIntoHistory(_ limit: Int) {
        var left = limit
        while left > 0, let (part, time) = backlog.takeFirst() {
            left -= part.count
            switch part {
            case .written(let row, let old):
                unsafe enter(
                    written: .passUnretained(row.record), over: old.map { unsafe .passRetained($0.record) },
                    at: time)
            case .deleted(let old, let mark):
                unsafe enter(deleted: .passRetained(old.record), mark: .passRetained(mark.record), at: time)
            case .range(let records, let revision): enter(deleted: records, by: revision, at: time)
            case .rewritten(let records, let rows): enter(rewritten: records, as: rows, at: time)
            }
        }
    }

    // MARK: Single changes

    /// Notes that a value was written, and what it took the place of, the reference to which is taken over.
    mutating func remember(written record: Unmanaged<Record>, over old: Unmanaged<Record>?) {
        if isPlanted(.writeOvertakesBacklog) { return unsafe enter(written: record, over: old, at: lastTime) }
        guard backlog.isEmpty else {
            let (row, old) = unsafe (Row(record), old.map { unsafe Row($0.takeRetainedValue()) })
            return backlog.append(.written(row, over: old), at: lastTime)
        }
        unsafe enter(written: record, over: old, at: lastTime)
    }

    /// Notes that a key was deleted. The references to its last version and to the mark are taken over.
    mutating func remember(deleted old: Unmanaged<Record>, mark: Unmanaged<Record>) {
        guard backlog.isEmpty else {
            let (row, mark) = unsafe (Row(old.takeRetainedValue()), Row(mark.takeRetainedValue()))
            return backlog.append(.deleted(row, mark: mark), at: lastTime)
        }
        unsafe enter(deleted: old, mark: mark, at: lastTime)
    }

    private mutating func enter(
        written record: Unmanaged<Record>, over old: Unmanaged<Record>?, at time: WallTime
    ) {
        unsafe record._withUnsafeGuaranteedRef { written in
            // A key that was deleted has the mark of that before it.
            let mark =
                unsafe old == nil && deleted.count > 0 ? deleted.remove(at: Place(written.key)) : nil
            unsafe events.append(
                revision: written.modRevision, time: time, record: record,
                superseded: old ?? mark.map { unsafe .passRetained($0) }, isDelete: false)
        }
    }

    private mutating func enter(deleted old: Unmanaged<Record>, mark: Unmanaged<Record>, at time: WallTime) {
        unsafe mark._withUnsafeGuaranteedRef { record in
            unsafe events.append(
                revision: record.modRevision, time: time, record: mark, superseded: old, isDelete: true)
            unsafe deleted.put(mark, at: deleted.spot(at: Place(record.key)))
        }
    }

    // MARK: Many keys

    /// Notes that keys were deleted together, whose last versions these are: at once if they are few.
    mutating func remember(deleted parts: [DeletedRecords], count: Int) {
        for records in parts {
            if entersAtOnce(count) {
                enter(deleted: records, by: revision, at: lastTime)
            } else {
                backlog.append(.range(records, revision), at: lastTime)
            }
        }
    }

    /// The same for keys that were written together, in place of these versions.
    mutating func remember(rewritten records: DeletedRecords, as rows: [Row], count: Int) {
        guard entersAtOnce(count) else { return backlog.append(.rewritten(records, as: rows), at: lastTime) }
        enter(rewritten: records, as: rows, at: lastTime)
    }

    private func entersAtOnce(_ count: Int) -> Bool {
        if isPlanted(.historyInOneTurn) { return backlog.isEmpty }
        return backlog.isEmpty && count <= limits.deletionsAtOnce
    }

    private mutating func enter(rewritten records: DeletedRecords, as rows: [Row], at time: WallTime) {
        for (place, row) in rows.enumerated() {
            unsafe enter(written: .passUnretained(row.record), over: records.all[place].retain(), at: time)
        }
    }

    private mutating func enter(deleted records: DeletedRecords, by revision: Revision, at time: WallTime) {
        // What was written together is deleted together: the changes of such keys stand in a row.
        var guess: Int?
        var marks: [Unmanaged<Record>] = unsafe []
        unsafe marks.reserveCapacity(records.count)
        records.forEach { record in
            let mark = unsafe Record.tombstone(
                key: record.key, modRevision: revision, cause: records.endedWithLeases ? record.lease : nil)
            unsafe marks.append(mark)
            unsafe events.append(
                revision: revision, time: time, record: mark, superseded: .passRetained(record),
                isDelete: true, guess: guess)
            guess = events.placeBeforeLast.map { $0 + 1 }
        }
        unsafe deleted.insertAll(marks)
    }
}
