import Primitives
import Testing

@testable import Store

// Correct checksums do not prove that the contents are valid. These files are intact but describe impossible
// states.

/// Arbitrary checkpoint contents, which are written with correct checksums.
struct ForgedCheckpoint {
    struct Entry {
        var key: String
        var value = "v"
        var version: UInt64 = 1
        var revision: UInt64
        /// The revision minus the create revision.
        var age: UInt64 = 0
        var lease: String?

        static func tombstone(_ key: String, _ revision: UInt64) -> Entry {
            Entry(key: key, value: "", version: 0, revision: revision, age: revision)
        }
    }

    var revision: UInt64 = 9
    var compactRevision: UInt64 = 3
    var lastTime: Int64 = 100
    var oldest: (revision: UInt64, key: String) = (4, "b")
    var headerTail: [UInt8] = []
    /// The first item has a superseded version, and the second has none.
    var items = [
        Entry(key: "a", version: 2, revision: 6, age: 4), Entry(key: "b", revision: 4),
    ]
    /// A version of `a`, and one of `c`, which was deleted.
    var history = [Entry(key: "a", revision: 2), Entry(key: "c", revision: 3), .tombstone("c", 7)]
    /// Delta-encoded revisions and times, with each revision's number of changes.
    var times: [(revision: UInt64, time: UInt64, count: UInt64)] = [(4, 70, 1), (2, 10, 1), (1, 20, 1)]
    var version = CheckpointFormat.version
    var lastNumber: UInt64 = 7
    /// Coordination rows, as raw keys and values.
    var rows: [(key: [UInt8], value: [UInt8])] = [([RowKind.request.rawValue, 1], [2]), ([5, 2], [])]
    /// The errors to add to the footer's counts.
    var excess: (items: UInt64, history: UInt64, changes: UInt64, rows: UInt64) = (0, 0, 0, 0)
    var fileChecksumError: UInt64 = 0

    func bytes() -> [UInt8] {
        var chain = CheckpointChain()
        var file = CheckpointFormat.magic
        func block(_ kind: CheckpointFormat.Kind, _ write: (inout ByteWriter) -> Void) {
            var payload = ByteWriter()
            write(&payload)
            var writer = ByteWriter()
            writer.fixed(UInt32(payload.count))
            writer.fixed(UInt32(kind.rawValue))
            let checksum = writer.bytes.withUnsafeBytes { frame in
                payload.bytes.withUnsafeBytes { chain.add(frame: frame, payload: $0) }
            }
            writer.fixed(checksum)
            file += writer.bytes + payload.bytes
        }
        func write(_ entry: Entry, _ writer: inout ByteWriter) {
            let count = UInt64(entry.key.utf8.count)
            writer.varint(count << 1 | (entry.lease == nil ? 0 : 1))
            writer.varint(UInt64(entry.value.utf8.count))
            for number in [entry.version, entry.revision, entry.age] { writer.varint(number) }
            writer.raw(entry.key.utf8)
            writer.raw(entry.value.utf8)
            if let lease = entry.lease { writer.string(lease) }
        }
        block(.header) { writer in
            writer.fixed(version)
            writer.fixed(ClusterID(5).rawValue)
            for number: UInt64 in [1, 20, 2] { writer.varint(number) }
            writer.sized([])
            writer.varint(revision)
            writer.varint(compactRevision)
            writer.fixed(lastTime)
            writer.varint(oldest.revision)
            writer.string(oldest.key)
            writer.varint(lastNumber)
            RequestLog().encodeHead(into: &writer)
            writer.raw(headerTail)
        }
        block(.items) { writer in for entry in items { write(entry, &writer) } }
        block(.history) { writer in for entry in history { write(entry, &writer) } }
        block(.times) { writer in
            for (revision, time, count) in times {
                for number in [revision, time, count] { writer.varint(number) }
            }
        }
        if !rows.isEmpty {
            block(.rows) { writer in
                for row in rows {
                    writer.sized(row.key)
                    writer.sized(row.value)
                }
            }
        }
        let changes = (items + history).filter { entry in
            entry.revision > oldest.revision || entry.revision == oldest.revision && entry.key >= oldest.key
        }
        block(.footer) { [checksum = chain.file.value] writer in
            writer.varint(UInt64(items.count) + excess.items)
            writer.varint(UInt64(history.count) + excess.history)
            writer.varint(UInt64(changes.count) + excess.changes)
            writer.varint(UInt64(rows.count) + excess.rows)
            writer.fixed(checksum + fileChecksumError)
        }
        return file
    }
}

/// One way to corrupt a checkpoint's contents.
struct Corruption: Sendable, CustomTestStringConvertible {
    let testDescription: String
    let apply: @Sendable (inout ForgedCheckpoint) -> Void

    init(_ description: String, _ apply: @escaping @Sendable (inout ForgedCheckpoint) -> Void) {
        testDescription = description
        self.apply = apply
    }
}

@Suite struct ForgedCheckpointTests {
    @Test func `a valid hand-built checkpoint is restored`() throws {
        let keyspace = try Keyspace.restored(ForgedCheckpoint().bytes())
        #expect(keyspace.text() == "a=v b=v")
        #expect(keyspace.text(at: 3) == "a=v c=v")
        #expect(keyspace.history(of: Array("c".utf8)).changes.map(\.isDelete) == [false, true])
        #expect(keyspace.historyCount == 3 && keyspace.events.count == 3 && keyspace.deleted.count == 1)
        #expect(keyspace.coordination.lastNumber == 7 && keyspace.coordination.count == 2)
        #expect(keyspace.coordination.byteCount == 5)
    }

    @Test func `a checkpoint with an unknown version is rejected with that version`() {
        for version: UInt32 in [0, 1, 3, .max] {
            var forged = ForgedCheckpoint()
            forged.version = version
            #expect(throws: CheckpointError.unknownVersion(version)) { try Keyspace.restored(forged.bytes()) }
        }
    }

    static let wrongHistory = [
        Corruption("a superseded version that no change superseded") {
            $0.history.insert(.init(key: "c", revision: 2), at: 1)
        },
        Corruption("a version of a key that has gone without a deletion") {
            $0.history.append(.init(key: "d", revision: 3))
        },
        Corruption("the mark of a deletion whose change is forgotten") {
            $0.history.append(.tombstone("d", 3))
        },
        Corruption("the mark of a deletion, forgotten, and then a change of the key") {
            $0.history += [.tombstone("d", 2), .init(key: "d", revision: 5)]
            $0.times = [(4, 70, 1), (1, 0, 1), (1, 10, 1), (1, 20, 1)]
        },
        Corruption("a deletion later than the version that exists") {
            $0.history.insert(.tombstone("b", 5), at: 1)
            $0.times = [(4, 70, 1), (1, 0, 1), (1, 10, 1), (1, 20, 1)]
        },
        Corruption("a deletion of a key that exists since long") {
            $0.items.append(.init(key: "e", revision: 2))
            $0.history.append(.tombstone("e", 8))
            $0.times.append((1, 0, 1))
        },
        Corruption("a version before that of a key that did not change since long") {
            $0.items.append(.init(key: "e", revision: 2))
            $0.history.append(.init(key: "e", revision: 1))
        },
        Corruption("a superseded version later than the one that exists") {
            $0.history.insert(.init(key: "a", revision: 8), at: 1)
            $0.times.append((1, 0, 1))
        },
        Corruption("a superseded version as late as the one that exists") {
            $0.history.insert(.init(key: "a", revision: 6), at: 1)
            $0.times[1].count = 2
        },
        Corruption("a change without a time") { $0.times.removeLast() },
        Corruption("a time without a change") { $0.times.append((1, 0, 1)) },
        Corruption("the time of another revision") { ($0.times[0].revision, $0.times[1].revision) = (5, 1) },
        Corruption("a revision with more changes than there are") { $0.times[2].count = 2 },
        Corruption("a number of changes beyond all bounds") { $0.times[2].count = UInt64(Int.max) },
        Corruption("a revision of two changes that were two revisions") {
            $0.times = [(4, 70, 2), (3, 20, 1)]
        },
        Corruption("a change after the last time") { $0.lastTime = 99 },
    ]

    @Test(arguments: wrongHistory)
    func `a checkpoint whose changes do not match its records is rejected`(lie: Corruption) throws {
        var forged = ForgedCheckpoint()
        lie.apply(&forged)
        let bytes = forged.bytes()
        #expect(
            throws: CheckpointError.corrupt(
                offset: bytes.count, reason: "the revision history does not match the stored keys")
        ) { try Keyspace.restored(bytes) }
    }

    static let wrongRecords = [
        Corruption("a current version that is the mark of a deletion") { $0.items[1] = .tombstone("b", 4) },
        Corruption("a mark of a deletion with a value") { $0.history[2].value = "v" },
        Corruption("a mark of a deletion that was made") { $0.history[2].age = 3 },
        Corruption("an empty key") { $0.items[0].key = "" },
        Corruption("a key that is too long") { $0.items[1].key = String(repeating: "b", count: 65_536) },
        Corruption("a record of no revision") { ($0.items[1].revision, $0.items[1].age) = (0, 0) },
        Corruption("a record of a revision to come") { $0.items[1].revision = 10 },
        Corruption("a record made at no revision") { $0.items[1].age = 4 },
        Corruption("a record made before all revisions") { $0.items[1].age = 5 },
        Corruption("items that are not in order") { $0.items.swapAt(0, 1) },
        Corruption("an item twice") { $0.items.append($0.items[1]) },
        Corruption("history that is not in the order of its keys") { $0.history.swapAt(0, 1) },
        Corruption("history that is not in the order of its revisions") { $0.history.swapAt(1, 2) },
        Corruption("a record of history twice") { $0.history.insert($0.history[0], at: 0) },
    ]

    static let wrongRows = [
        Corruption("a row without a key") { $0.rows[0].key = [] },
        Corruption("a row of an unknown kind") { $0.rows[0].key = [0, 1] },
        Corruption("rows that are not in order") { $0.rows.swapAt(0, 1) },
        Corruption("a row twice") { $0.rows.append($0.rows[1]) },
        Corruption("one row more than there are") { $0.excess.rows = 1 },
        Corruption("a record under a lease without a name") { $0.items[0].lease = "" },
        Corruption("a record under a lease with a long name") {
            $0.items[0].lease = String(repeating: "l", count: Limits.leaseIDBytes + 1)
        },
    ]

    static let wrongNumbers = [
        Corruption("a revision without changes") { $0.times[1].count = 0 },
        Corruption("a revision twice") { $0.times[1].revision = 0 },
        Corruption("a revision beyond the last") { $0.times[2].revision = 4 },
        Corruption("a revision beyond all numbers") { $0.times[2].revision = .max },
        Corruption("a time beyond all numbers") { $0.times[2].time = UInt64(Int64.max) },
        Corruption("a step of time beyond all numbers") { $0.times[2].time = .max },
        Corruption("one item more than there are") { $0.excess.items = 1 },
        Corruption("one record of history more than there are") { $0.excess.history = 1 },
        Corruption("one change more than there are") { $0.excess.changes = 1 },
        Corruption("another checksum of the file") { $0.fileChecksumError = 1 },
        Corruption("a compact revision that is to come") { $0.compactRevision = 10 },
        Corruption("no revision") { ($0.revision, $0.compactRevision) = (0, 0) },
        Corruption("a revision that no store reaches") { $0.revision = 1 << 63 },
        Corruption("a time before 1970") { $0.lastTime = -1 },
        Corruption("more in the header than there should be") { $0.headerTail = [0] },
    ]

    @Test(arguments: wrongRecords + wrongRows + wrongNumbers)
    func `a checkpoint with impossible records or counters is rejected`(lie: Corruption) {
        var forged = ForgedCheckpoint()
        lie.apply(&forged)
        let error = #expect(throws: CheckpointError.self) { try Keyspace.restored(forged.bytes()) }
        guard case .corrupt(_, "contents") = error else {
            Issue.record("\(String(describing: error))")
            return
        }
    }
}
