// An in-memory record of the most recent mutating requests and rejected requests.
package import API
package import Primitives
import Store
package import WatchProtocol

/// Takes the audit records of an event loop's replicas.
package protocol AuditSink: AnyObject {
    func record(_ record: consuming AuditRecord)
}

/// The in-memory audit log.
///
/// Only the node loop uses it. Rejections have their own buffer, so that a client cannot erase the record of
/// its changes by provoking many rejections.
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
                byteCount -= bytes
            }
            checked += 1
        }

        private mutating func dropOldest() {
            if let oldest = slots[head].take() {
                byteCount -= oldest.request.byteCount
                dropped = oldest.id.number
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

    /// The rejected requests from one client address within one second.
    private struct RejectionBurst {
        /// The maximum number of rejections that are recorded individually. Without this limit, one client's
        /// rejections could displace everything else in the audit file.
        static let maxRecorded = 20

        var count = 0
        /// The newest rejection that was counted but not recorded individually.
        var last: AuditRecord?
    }

    package static let topic = StreamTopic.audit
    /// Identifies this run of the node; it changes with each restart.
    private let process: UInt64
    private var changes = RecordRing(), rejections = RecordRing()
    /// The rejections of the current second, by address.
    private var bursts: [String: RejectionBurst] = [:]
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
        guard record.problem?.isAccessDenial == true else { return append(record) }
        let count = (bursts[record.address]?.count ?? 0) + 1
        bursts[record.address, default: RejectionBurst()].count = count
        if count <= RejectionBurst.maxRecorded {
            append(record)
        } else {
            bursts[record.address]?.last = record
        }
    }

    /// Once a second has ended, adds a summary record that counts the rejections that were not recorded
    /// individually.
    package func flushBursts(at time: WallTime) {
        guard time.milliseconds / 1_000 != second else { return }
        second = time.milliseconds / 1_000
        guard !bursts.isEmpty else { return }
        for (_, burst) in bursts.sorted(by: { $0.key < $1.key }) {
            guard var record = burst.last else { continue }
            record.suppressedCount = burst.count - RejectionBurst.maxRecorded - 1
            append(record)
        }
        bursts = [:]
    }

    private func append(_ record: consuming AuditRecord) {
        lastPosition += 1
        record.id = TransitionID(process: process, number: lastPosition)
        unwritten?.append(copy record)
        if record.problem?.isAccessDenial == true {
            rejections.append(record)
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

    package func dropped(_: AuditQuery) -> UInt64 { max(changes.dropped, rejections.dropped) }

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
        var cursors = (changes.count(upTo: position), rejections.count(upTo: position))
        while found.count < limit, let record = next(&cursors) {
            if matches(record, query) { found.append(record) }
        }
        return (found, cursors.0 < changes.count || cursors.1 < rejections.count)
    }

    /// Returns the newest matching records, oldest first.
    package func newest(_ query: AuditQuery, limit: Int) -> [AuditRecord] {
        var found: [AuditRecord] = []
        var (change, rejection) = (changes.count, rejections.count)
        while found.count < limit, change + rejection > 0 {
            let isChange =
                rejection == 0
                || change > 0 && changes[change - 1].id.number > rejections[rejection - 1].id.number
            if isChange { change -= 1 } else { rejection -= 1 }
            let record = isChange ? changes[change] : rejections[rejection]
            if matches(record, query) { found.append(record) }
        }
        return found.reversed()
    }

    private func next(_ cursors: inout (Int, Int)) -> AuditRecord? {
        let change = cursors.0 < changes.count ? changes[cursors.0] : nil
        let rejection = cursors.1 < rejections.count ? rejections[cursors.1] : nil
        guard let change, change.id.number < rejection?.id.number ?? .max else {
            cursors.1 += rejection == nil ? 0 : 1
            return rejection
        }
        cursors.0 += 1
        return change
    }

    private func matches(_ record: AuditRecord, _ query: AuditQuery) -> Bool {
        query.user == nil || query.user == record.principal?.user
    }
}
