import Primitives
import Testing

@testable import Store

@Suite struct RowStorageTests {
    private func record(_ key: RowKey, in coordination: Coordination) -> Record? {
        key.withUnsafeBytes { coordination.rows.find(SearchKey($0))?.takeUnretainedValue() }
    }

    @Test(arguments: [false, true])
    func `a replaced or removed row is freed with the last copy that holds it`(isRemoved: Bool) {
        let key = RowKey(.timer, 1)
        var coordination = Coordination()
        coordination.set(key, bytes: [1])
        weak let probe = record(key, in: coordination)
        var copy: Coordination? = coordination
        if isRemoved { coordination.remove(key) } else { coordination.set(key, bytes: [2]) }
        #expect(probe != nil)
        #expect(copy?.bytes(key) == [1])
        copy = nil
        #expect(probe == nil)
        #expect(coordination.bytes(key) == (isRemoved ? nil : [2]))
    }

    @Test func `a key has the same bytes whether it is inline or allocated`() {
        for length in 0...70 {
            let name = String(repeating: "x", count: length)
            let expected = [RowKind.worker.rawValue] + Array(name.utf8) + [0, 1, 2, 3, 4, 5, 6, 7, 8]
            let prefix = RowKey(.worker, name)
            let key = prefix.followed(by: 0x0102_0304_0506_0708)
            #expect(key.bytes == expected && key.count == expected.count)
            #expect(prefix.bytes == Array(expected.dropLast(8)))
            #expect(key.kind == .worker && key.lastNumber == 0x0102_0304_0506_0708)
            #expect(
                Set([key, RowKey(bytes: expected), RowKey(.worker, name, expected.suffix(8))]).count == 1)
            #expect(key != RowKey(bytes: expected + [0]) && key != prefix.followed(by: 0))
        }
    }

    @Test func `task counts keep their encoding`() {
        var counts = TaskCounts()
        for state in TaskState.stored { counts[state] = state.ordinal }
        counts.finishedBytes = 9
        var writer = ByteWriter()
        counts.encode(into: &writer)
        #expect(writer.bytes == [0, 1, 2, 3, 4, 5, 6, 9, 0, 0, 0])
        #expect(Coordination.decode(writer.bytes) == counts)
    }
}
