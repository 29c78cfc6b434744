import Testing

@testable import Store

@Suite struct KeyRangeTests {
    private static let keys: [[UInt8]] = [[], [0], [1], [1, 0], [1, 0, 0], [1, 1], [2], [255]]

    @Test(arguments: keys)
    func `a range behaves as its bounds say, also if it has one key`(start: [UInt8]) {
        #expect(Set([KeyRange.only(start), KeyRange(start: start, end: start + [0])]).count == 1)
        for end in Self.keys {
            let range: KeyRange = KeyRange(start: start, end: end)
            #expect(range.end == end)
            #expect(range.isEmpty != start.lexicographicallyPrecedes(end))
            for key in Self.keys {
                let isInside: Bool =
                    !key.lexicographicallyPrecedes(start) && key.lexicographicallyPrecedes(end)
                #expect(range.ends(after: key) == key.lexicographicallyPrecedes(end))
                #expect(range.contains(key) == isInside)
                #expect(range.overlaps(.only(key)) == isInside)
            }
        }
    }

    @Test func `a summary covers the ranges of nested branches`() {
        var put: RangeTransaction.Put = RangeTransaction.Put(key: [1, 2], value: [3])
        put.returnsPrevious = true
        let nested: RangeTransaction = RangeTransaction(
            if: [.init(.prefix([4]), .equal, .version(0))], then: [.put(put)],
            else: [.delete(.only([5]), returnsPrevious: true)])
        let transaction: RangeTransaction = RangeTransaction(
            then: [.read(RangeRead(.only([6])))], else: [.transaction(nested)])
        var bytes: Int = 0
        transaction.forEachRange { range, _ in bytes += range.start.count + (range.end ?? []).count }
        #expect(transaction.summary.rangeBytes == bytes)
        #expect(transaction.summary.steps == 4)
        #expect(transaction.putBytes == 3)
        #expect(!transaction.isReadOnly && !transaction.summary.hasOnlySingleKeys)
    }
}
