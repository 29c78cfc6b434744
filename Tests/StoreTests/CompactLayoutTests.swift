import Primitives
import Testing

@testable import Store

struct CompactLayoutTests {
    @Test(
        arguments: [(7, 7, 1), (6, 7, 1), (7, 7, 2), (0, 7, 0), (.max, .max, 1)] as [(UInt64, UInt64, UInt64)]
    )
    func `a record keeps its fields, whether or not they are implied`(
        created: UInt64, modified: UInt64, version: UInt64
    ) {
        let bytes = [UInt8](0..<UInt8(6 + Limits.contentTypeBytes))
        let record = bytes.withUnsafeBytes {
            Record.make(
                key: .init(rebasing: $0[..<1]), value: .init(rebasing: $0[1..<3]),
                createRevision: Revision(created), modRevision: Revision(modified), version: version,
                lease: .init(rebasing: $0[3..<6]), type: .init(rebasing: $0[6...]), eventSlot: 255
            ).takeRetainedValue()
        }
        #expect(record.createRevision == Revision(created) && record.modRevision == Revision(modified))
        let parts = [record.key, record.value, record.lease, record.type].map { Array($0) }
        #expect(parts == [[0], [1, 2], [3, 4, 5], Array(bytes[6...])])
        #expect(record.version == version && record.eventSlot == 255)
    }

    @Test func `packed creations can be linked to, rewound and removed`() {
        var changes = LoggedChanges()
        for number in UInt64(1)...512 { changes.add("k\(number)", at: number) }
        #expect(changes.log.byteCount == 512 * 16)
        changes.add("k5", at: 600)
        #expect(changes.check() == nil && changes.log.previousIndexOfLast == 4)
        let copy = changes
        changes.log.rewind(to: WallTime(milliseconds: 300), by: 1_000)
        #expect(changes.log[400].time.milliseconds == 300 && copy.log[400].time.milliseconds == 401)
        changes.forget(300)
        #expect(changes.log.byteCount == 213 * 48 && changes.check() == nil && copy.check() == nil)
    }

    @Test(arguments: [("k1", 256), ("new", 1 << 40)] as [(String, UInt64)])
    func `a chunk with an update or a large gap is not packed`(key: String, revision: UInt64) {
        var changes = LoggedChanges()
        for number in UInt64(1)...255 { changes.add("k\(number)", at: number) }
        changes.add(key, at: revision)
        #expect(changes.log.byteCount == 256 * 48 && changes.check() == nil)
    }

    @Test(arguments: [(1 << 32, 16), (1 << 32 + 1, 48)] as [(Int64, Int)])
    func `a chunk that spans more than 49 days is not packed`(time: Int64, eventBytes: Int) {
        var changes = LoggedChanges()
        for number in UInt64(1)...255 { changes.add("k\(number)", at: number) }
        changes.add("last", at: 256, time: time)
        #expect(changes.log.byteCount == 256 * eventBytes && changes.log[255].time.milliseconds == time)
    }

    @Test func `ascending insertion before another key fills the leaves`() {
        var map = SortedMap<ByWord>()
        map.insert(Word([255]))
        var copies: [SortedMap<ByWord>] = []
        for number in 0..<1_280 {
            map.insert(Word([UInt8(number / 256), UInt8(number % 256)]))
            if number % 50 == 0 { copies.append(map) }
        }
        #expect(NodeView(map.root).count <= 22)
        #expect((copies + [map]).allSatisfy { $0.check() == nil && $0.words().count == $0.count })
    }
}
