import Primitives
import Testing

@testable import Store

@Suite struct SelectionTests {
    @Test(arguments: [1, 10, 200, 999, Int.max]) func `a selection is the start of the sorted array`(
        limit: Int
    ) {
        var random = SeededRandom(seed: 1)
        let numbers = (0..<1_000).map { _ in random.next(below: 300) }
        for var input in [numbers, numbers.sorted(), numbers.sorted(by: >)] {
            input.keepSmallest(limit, by: <)
            #expect(input == Array(numbers.sorted().prefix(limit)))
        }
    }
}
