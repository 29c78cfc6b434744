import Primitives
import Reservations
import Testing

@testable import Admission

@Suite struct MergeQueueTests {
    private typealias Claim = MergeQueue<Int>.Claim
    private let page = 1 << 20
    private let pool = BufferPool()
    private let queue: MergeQueue<Int>

    init() {
        (pool.limit, pool.ceiling) = (16 * page, 24 * page)
        queue = MergeQueue(pool: pool)
    }

    private func claim(_ slot: Int, of owner: Int = 0, isExport: Bool = true) -> Claim {
        Claim(owner: owner, request: UInt64(slot), isExport: isExport)
    }

    @Test func `an export that is not read leaves memory to pages and other clients`() {
        let export = claim(0)
        #expect(queue.reserve(page, for: export) && queue.reserve(11 * page, for: export))
        #expect(!queue.reserve(page, for: claim(1)))
        #expect(
            queue.reserve(page, for: claim(2, of: 1)) && queue.reserve(page, for: claim(3, isExport: false)))
        withExtendedLifetime(export) {}
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `lists that grow in any order all finish, within the limit and one overdraft`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let claims = (0..<40).map { claim($0, of: $0 % 5, isExport: $0.isMultiple(of: 2)) }
        let needed = claims.map { _ in (1 + Int(random.next(below: 24))) * page }
        var runnable = Set(claims.indices)
        var finished: Set<Int> = []
        queue.wake = { runnable.insert(Int($0)) }
        while !runnable.isEmpty {
            let index = runnable.sorted()[Int(random.next(below: UInt64(runnable.count)))]
            if claims[index].bytes == needed[index] {
                queue.hold(0, for: claims[index])
                finished.insert(index)
                runnable.remove(index)
            } else if !queue.reserve(claims[index].bytes + page, for: claims[index]) {
                runnable.remove(index)
            }
            #expect(pool.used <= pool.limit + pool.ceiling)
        }
        #expect(finished.count == claims.count && pool.used == 0)
    }
}
