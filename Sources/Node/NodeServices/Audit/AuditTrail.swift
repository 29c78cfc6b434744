// An in-memory record of the most recent mutating requests and rejected requests.
package import API
import Platform
package import Primitives
import Store
package import Watches

/// Takes the audit records of an event loop's replicas.
package protocol AuditSink: AnyObject {
    func record(_ record: consuming AuditRecord)
}

/// The in-memory audit log.
///
/// Only the node loop uses it. Denials and requests that changed nothing each have their own buffer, so that
/// they cannot displace the records of changes.
package final class AuditTrail: StreamableLog, AuditSink {
    /// A ring buffer of records of one kind, oldest first.
    private struct RecordRing {
        /// The maximum number of records, and the approximate maximum size of their paths and names.
        static let maxRecords = 5_000, maxBytes = 1 << 20

        /// The oldest record is at `head`. Allocated when the first record is added.
        private var slots: [AuditRecord?] = []
        private var head = 0
        private(set) var count = 0
        private var byteCount = 0
        /// How many of the oldest records are known to fit their share of `maxBytes`.
        private var checked: Int = 0
        private(set) var dropped: UInt64 = 0
        /// The times of the newest records that were dropped, and that lost their names.
        private(set) var droppedAt: WallTime?
        private(set) var abridgedAt: WallTime?

        subscript(number: Int) -> AuditRecord {
            guard number < count, let record = slots[(head + number) % Self.maxRecords] else {
                preconditionFailure("index out of range: the buffer has \(count) records")
            }
            return record
        }

        mutating func append(_ record: consuming AuditRecord) {
            if slots.isEmpty { slots = [AuditRecord?](repeating: nil, count: Self.maxRecords) }
            if count == Self.maxRecords { dropOldest() }
            byteCount += record.request.byteCount
            slots[(head + count) % Self.maxRecords] = consume record
            count += 1
            while byteCount > Self.maxBytes, checked < count - 1 { abridgeNext() }
        }

        /// Long names must not displace the records of other requests.
        private mutating func abridgeNext() {
            let bytes: Int = self[checked].request.byteCount
            if bytes > Self.maxBytes / Self.maxRecords {
                slots[(head + checked) % Self.maxRecords]?.abridge()
                abridgedAt = slots[(head + checked) % Self.maxRecords]?.time
                byteCount -= bytes
            }
            checked += 1
        }

        private mutating func dropOldest() {
            if let oldest = slots[head].take() {
                byteCount -= oldest.request.byteCount
                dropped = oldest.id.number
                droppedAt = oldest.time
            }
            head = (head + 1) % Self.maxRecords
            count -= 1
            checked = max(0, checked - 1)
        }

        /// Returns the number of records whose sequence number is at most `number`.
        func count(upTo number: UInt64) -> Int {
            var (low, high) = (0, count)
            while low < high {
                let middle = (low + high) / 2
                if self[middle].id.number <= number { low = middle + 1 } else { high = middle }
            }
            return low
        }
    }

    /// Limits each client's records in a period, so that they cannot displace everything else in the file.
    private struct BurstLimiter {
        private static let maxRecorded: Int = 20

        private let periodMilliseconds: Int64
        private var period: Int64 = 0
        private var counts: [String: Int] = [:]
        /// Each client's newest record that was counted but not recorded individually.
        private var withheld: [String: AuditRecord] = [:]

        init(period: Instant.TimeAmount) { periodMilliseconds = period.milliseconds }

        mutating func admits(_ record: AuditRecord, from client: String) -> Bool {
            let count: Int = counts[client, default: 0] + 1
            counts[client] = count
            guard count > Self.maxRecorded else { return true }
            withheld[client] = record
            withheld[client]?.suppressedCount = count - Self.maxRecorded - 1
            return false
        }

        /// Returns one summary for each client that exceeded the limit, once the period has ended.
        mutating func flush(at time: WallTime) -> [AuditRecord] {
            guard time.milliseconds / periodMilliseconds != period else { return [] }
            period = time.milliseconds / periodMilliseconds
            return takeSummaries()
        }

        mutating func takeSummaries() -> [AuditRecord] {
            counts = [:]
            defer { withheld = [:] }
            return withheld.sorted { $0.key < $1.key }.map(\.value)
        }
    }

    package static let topic = StreamTopic.audit
    package let history: UInt32 = UInt32(truncatingIfNeeded: Entropy.seed())
    /// Identifies this run of the node; it changes with each restart.
    private let process: UInt64
    private var changes = RecordRing(), rejections = RecordRing()
    private var unchanged: RecordRing = RecordRing()
    private var denialBursts: BurstLimiter = BurstLimiter(period: .seconds(1))
    private var unchangedBursts: BurstLimiter = BurstLimiter(period: .seconds(60))
    private var second: Int64 = 0
    /// The total number of records ever appended.
    package private(set) var lastPosition: UInt64 = 0
    /// The records of this event loop iteration that are not yet queued for the audit file; nil if there is
    /// no audit file.
    package private(set) var unwritten: [AuditRecord]?

    init(process: UInt64, hasFile: Bool) {
        self.process = process
        unwritten = hasFile ? [] : nil
    }

    package func record(_ record: consuming AuditRecord) {
        flushBursts(at: record.time)
        if record.problem?.isAccessDenial == true {
            guard denialBursts.admits(record, from: record.address) else { return }
        } else if record.changedNothing {
            let user: String? = record.principal?.user
            let client: String = "\(record.address) \(user ?? "")"
            guard unchangedBursts.admits(record, from: client) else { return }
        }
        append(record)
    }

    /// Adds the records that count the requests that were not recorded individually in a past period.
    package func flushBursts(at time: WallTime) {
        guard time.milliseconds / 1_000 != second else { return }
        second = time.milliseconds / 1_000
        for record in denialBursts.flush(at: time) + unchangedBursts.flush(at: time) { append(record) }
    }

    /// Ends the current periods, and returns what the file still lacks when the node stops.
    package func finish() -> [AuditRecord] {
        for record in denialBursts.takeSummaries() + unchangedBursts.takeSummaries() { append(record) }
        return unwritten.take() ?? []
    }

    private func append(_ record: consuming AuditRecord) {
        lastPosition += 1
        record.id = TransitionID(process: process, number: lastPosition)
        unwritten?.append(copy record)
        if record.problem?.isAccessDenial == true {
            rejections.append(record)
        } else if record.changedNothing {
            unchanged.append(record)
        } else {
            changes.append(record)
        }
    }

    /// Clears the records that were queued for the file.
    package func markWritten() { unwritten?.removeAll(keepingCapacity: true) }

    /// Returns the position at which a stream resumes after the record `id`, and whether this run of the node
    /// knows that ID.
    package func position(after id: TransitionID?) -> (place: UInt64, isKnown: Bool) {
        guard let id else { return (0, true) }
        return id.process == process && id.number <= lastPosition ? (id.number, true) : (0, false)
    }

    /// The buffers that can have records that match a query.
    private func rings(for query: AuditQuery) -> [RecordRing] {
        query.key == nil ? [changes, rejections, unchanged] : [changes]
    }

    package func dropped(_ query: AuditQuery) -> UInt64 { rings(for: query).map(\.dropped).max() ?? 0 }

    /// Returns this node's part of a list. `start` is when the node started.
    package func page(for request: AuditPageRequest, start: WallTime) -> AuditPage {
        let query: AuditQuery = request.query
        let losses: [WallTime?] =
            rings(for: query).map(\.droppedAt) + [query.key == nil ? nil : changes.abridgedAt]
        let overflow: WallTime? = losses.compactMap { $0 }.max()
        var page: AuditPage = AuditPage(
            since: overflow ?? start, overflow == nil ? .start : .overflow,
            last: TransitionID(process: process, number: lastPosition))
        if request.isForward {
            let (place, isKnown): (UInt64, Bool) = position(after: query.after)
            page.hasMissed = !isKnown || place < dropped(query)
            page.records = records(query, after: place, limit: request.limit + 1).records
        } else {
            page.records = newest(query, limit: request.limit + 1)
        }
        return page
    }

    package func chunk(
        _ query: AuditQuery, after position: UInt64, limit: Int, bytes: Int, _ format: WatchFormat,
        _ api: HTTPAPI
    ) -> LogChunk {
        LogChunk(records(query, after: position, limit: limit), upTo: lastPosition, bytes: bytes, \.id) {
            api.line(of: $0, format)
        }
    }

    /// Returns the first `limit` matching records after a position, in order.
    package func records(
        _ query: AuditQuery, after position: UInt64, limit: Int
    ) -> (records: [AuditRecord], isCut: Bool) {
        var found: [AuditRecord] = []
        let rings: [RecordRing] = self.rings(for: query)
        var rest: [Range<Int>] = rings.map { $0.count(upTo: position)..<$0.count }
        while found.count < limit, let record = next(in: rings, &rest, isOldest: true) {
            if record.matches(query) { found.append(record) }
        }
        return (found, rest.contains { !$0.isEmpty })
    }

    /// Returns the newest matching records, oldest first.
    package func newest(_ query: AuditQuery, limit: Int) -> [AuditRecord] {
        var found: [AuditRecord] = []
        let rings: [RecordRing] = self.rings(for: query)
        var rest: [Range<Int>] = rings.map { 0..<$0.count }
        while found.count < limit, let record = next(in: rings, &rest, isOldest: false) {
            if record.matches(query) { found.append(record) }
        }
        return found.reversed()
    }

    /// Takes the oldest or the newest record from the unread parts of the buffers.
    private func next(in rings: [RecordRing], _ rest: inout [Range<Int>], isOldest: Bool) -> AuditRecord? {
        var best: (ring: Int, record: AuditRecord)?
        for ring in rings.indices {
            guard let index = isOldest ? rest[ring].first : rest[ring].last else { continue }
            let record: AuditRecord = rings[ring][index]
            if let best, (best.record.id.number < record.id.number) == isOldest { continue }
            best = (ring, record)
        }
        guard let best else { return nil }
        rest[best.ring] = isOldest ? rest[best.ring].dropFirst() : rest[best.ring].dropLast()
        return best.record
    }
}
