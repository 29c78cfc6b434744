// The newest requests that were to change something, and those that were refused.
import API
import Primitives
import Store
import WatchProtocol

/// What a node keeps in memory of who asked for what.
///
/// An object of the node loop's, and of nobody else. Refusals have room of their own, so that nobody can wipe
/// out what he did by being refused often.
final class AuditTrail: FollowedLog {
    /// Records of one kind, the oldest first.
    private struct Shelf {
        /// So many are kept, and about so many bytes of paths and names.
        static let most = 5_000, mostBytes = 1 << 20

        /// A ring, whose oldest record is at `head`. Its places are made when there is a first record.
        private var places: [AuditRecord?] = []
        private var head = 0
        private(set) var count = 0
        private var byteCount = 0
        private(set) var dropped: UInt64 = 0

        subscript(number: Int) -> AuditRecord {
            guard number < count, let record = places[(head + number) % Self.most] else {
                preconditionFailure("there are \(count) records")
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

        /// How many are not after this number: they come first.
        func count(upTo number: UInt64) -> Int {
            var (low, high) = (0, count)
            while low < high {
                let middle = (low + high) / 2
                if self[middle].id.number <= number { low = middle + 1 } else { high = middle }
            }
            return low
        }
    }

    /// Refusals of one second to one address.
    private struct Flood {
        /// So many are written down one by one: else whoever is refused often enough would fill the file, and
        /// nothing else would be left there.
        static let most = 20

        var count = 0
        /// The newest of those that were only counted.
        var last: AuditRecord?
    }

    static let topic = StreamTopic.audit
    /// Another one for every process of the node.
    private let process: UInt64
    private var changes = Shelf(), refusals = Shelf()
    /// The refusals of this second, by address.
    private var floods: [String: Flood] = [:]
    private var second: Int64 = 0
    /// How many there ever were.
    private(set) var placed: UInt64 = 0
    /// Those of this turn, for the file; nil: there is none.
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

    /// Once its second is over, writes down how many refusals were only counted.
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

    /// The file has them.
    func wasWritten() { unwritten?.removeAll(keepingCapacity: true) }

    /// Where a stream begins that wants what came after this one, and whether that is known here.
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

    /// The first `most` records after a place that a query asks for, in their order.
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

    /// The newest records that a query asks for, the oldest first.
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
