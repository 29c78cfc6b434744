import Primitives
import Testing

@testable import HTTP

@Suite struct ByteSearchTests {
    @Test func `a search by words finds the same byte as a search by bytes`() {
        var random = SeededRandom(seed: 39)
        for _ in 0..<5_000 {
            let bytes = (0..<random.next(below: 30)).map { _ in UInt8(random.next(below: 256)) }
            let bounds = (0..<2).map { _ in Int(random.next(below: UInt64(bytes.count + 1))) }.sorted()
            let range = bounds[0]..<bounds[1]
            let (limit, wanted) = (UInt8(random.next(below: 34)), bytes.dropLast(3).last ?? 0)
            let found = firstOffset(bytes.span, range) { $0.below(limit) | $0.equal(to: wanted) }
            #expect(found == bytes[range].firstIndex { $0 < limit || $0 == wanted } ?? range.upperBound)
        }
    }
}
