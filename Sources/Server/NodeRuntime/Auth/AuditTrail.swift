// The most recent mutating requests and rejected requests.
import API
import Primitives
import Store
import WatchProtocol

/// The in-memory audit log.
///
/// Only the node loop uses it. Rejections have their own buffer, so that a client cannot erase the record of
/// its changes by provoking many rejections.
final class AuditTrail: FollowedLog {
    /// A ring buffer of records of one kind, oldest first.
    private struct Shelf {
        /// The maximum number of records, and the approximate maximum size of their paths and names.
        static let most = 5_000, mostBytes = 1 << 20

        /// The oldest record is at `head`. Allocated when the first record is added.
        private var places: [AuditRecord?] = []
        private var head = 0
        private(set) var count = 0
        private var byteCount = 0
        private(set) var dropped: UInt64 = 0

        subscript(number: Int) -> AuditRecord {
            guard number < count, let record = places[(head + number) % Self.most] else {
                preconditionFailure("index out of range: the buffer has \(count) records")
            }
            return record
        }

        mutating func append(_ record: AuditRecord) {
            if places.isEmpty { places = [AuditRecord?](repeating: nil, count: Self.most) }
            if count == Self.most { dropOldest() }
            places[(head + count) % Self.most] = record
            count += 1
            byteCount += record.request.byteCount
            while byteCount > Self.mostBytes, count > 1 { dropOldest() }
        }

        private mutating func dropOldest() {
            if let oldest = places[head].take() {
                byteCount -= oldest.request.byteCount
                dropped = oldest.id.number
            }
            head = (head + 1) % Self.most
            count -= 1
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

    /// The rejections of one address within one second.
    private struct Flood {
        /// The maximum number that are recorded individually. Without it, one client's rejections could
        /// displace everything else in the file.
        static let most = 20

        var count = 0
        /// The newest rejection that was only counted.
        var last: AuditRecord?
    }

    static let topic = StreamTopic.audit
    /// Differs for each process of the node.
    private let process: UInt64
    private var changes = Shelf(), refusals = Shelf()
    /// The rejections of the current second, by address.
    private var floods: [String: Flood] = [:]
    private var second: Int64 = 0
    /// The total number of records ever appended.
    private(set) var placed: UInt64 = 0
    /// The records of this turn that are not yet queued for the file; nil if there is no audit file.
    private(set) var unwritten: [AuditRecord]?

    init(process: UInt64, isWritten: Bool) {
        self.process = process
        unwritten = isWritten ? [] : nil
    }

    func note(_ record: AuditRecord) {
        endFloods(at: record.time)
        guard record.problem?.isRefusal == true else { return append(record) }
        let count = (floods[record.address]?.count ?? 0) + 1
        floods[record.address, default: Flood()].count = count
        if count <= Flood.most { append(record) } else { floods[record.address]?.last = record }
    }

    /// At the end of each second, records how many rejections were only counted.
    func endFloods(at time: WallTime) {
        guard time.milliseconds / 1_000 != second else { return }
        second = time.milliseconds / 1_000
        guard !floods.isEmpty else { return }
        for (_, flood) in floods.sorted(by: { $0.key < $1.key }) {
            guard var record = flood.last else { continue }
            record.more = flood.count - Flood.most - 1
            append(record)
        }
        floods = [:]
    }

    private func append(_ record: AuditRecord) {
        placed += 1
        var record = record
        record.id = TransitionID(process: process, number: placed)
        if record.problem?.isRefusal == true { refusals.append(record) } else { changes.append(record) }
        unwritten?.append(record)
    }

    /// Clears the records that were queued for the file.
    func wasWritten() { unwritten?.removeAll(keepingCapacity: true) }

    /// Returns the position at which a stream resumes after `id`, and whether this process knows `id`.
    func place(after id: TransitionID?) -> (place: UInt64, isKnown: Bool) {
        guard let id else { return (0, true) }
        return id.process == process && id.number <= placed ? (id.number, true) : (0, false)
    }

    func dropped(_: AuditQuery) -> UInt64 { max(changes.dropped, refusals.dropped) }

    func piece(
        _ query: AuditQuery, after place: UInt64, most: Int, bytes: Int, _ format: WatchFormat,
        _ api: NativeAPI
    ) -> LogPiece {
        LogPiece(records(query, after: place, most: most), upTo: placed, bytes: bytes, \.id) {
            api.line(of: $0, format)
        }
    }

    /// Returns the first `limit` matching records after a position, in order.
    func records(
        _ query: AuditQuery, after place: UInt64, most: Int
    ) -> (records: [AuditRecord], isCut: Bool) {
        var found: [AuditRecord] = []
        var places = (changes.count(upTo: place), refusals.count(upTo: place))
        while found.count < most, let record = next(&places) {
            if matches(record, query) { found.append(record) }
        }
        return (found, places.0 < changes.count || places.1 < refusals.count)
    }

    /// Returns the newest matching records, oldest first.
    func newest(_ query: AuditQuery, most: Int) -> [AuditRecord] {
        var found: [AuditRecord] = []
        var (change, refusal) = (changes.count, refusals.count)
        while found.count < most, change + refusal > 0 {
            let isChange =
                refusal == 0 || change > 0 && changes[change - 1].id.number > refusals[refusal - 1].id.number
            if isChange { change -= 1 } else { refusal -= 1 }
            let record = isChange ? changes[change] : refusals[refusal]
            if matches(record, query) { found.append(record) }
        }
        return found.reversed()
    }

    private func next(_ places: inout (Int, Int)) -> AuditRecord? {
        let change = places.0 < changes.count ? changes[places.0] : nil
        let refusal = places.1 < refusals.count ? refusals[places.1] : nil
        guard let change, change.id.number < refusal?.id.number ?? .max else {
            places.1 += refusal == nil ? 0 : 1
            return refusal
        }
        places.0 += 1
        return change
    }

    private func matches(_ record: AuditRecord, _ query: AuditQuery) -> Bool {
        query.user == nil || query.user == record.who?.user
    }
}
