import Platform
import Primitives
import Synchronization
import Testing

@testable import NamespaceHosting

@Suite(.timeLimit(.minutes(1))) struct EventLoopTests {
    private final class Counters: Sendable {
        let owners = Atomic(0)
        let overlaps = Atomic(0)
        let turns = Atomic(0)
        let isDone = Atomic(false)

        func own() {
            if owners.add(1, ordering: .relaxed).newValue > 1 { overlaps.add(1, ordering: .relaxed) }
            CurrentThread.sleep(for: .microseconds(20))
            owners.subtract(1, ordering: .relaxed)
        }
    }

    @Test func `a loop has one owner, and both threads get turns although each wants it at once again`()
        throws
    {
        let ownership = try LoopOwnership(loop: Wakeup())
        let counters = Counters()
        let thread = try startThread(named: "loop", owning: ownership) { ownership in
            while !counters.isDone.load(ordering: .relaxed) {
                ownership.enter()
                counters.own()
                counters.turns.add(1, ordering: .relaxed)
                ownership.leave()
            }
        }
        var borrowings = 0
        while borrowings < 500 || counters.turns.load(ordering: .relaxed) < 500 {
            ownership.request()
            ownership.awaitHandover()
            counters.own()
            ownership.giveBack()
            borrowings += 1
        }
        counters.isDone.store(true, ordering: .relaxed)
        thread.join()
        let overlaps = counters.overlaps.load(ordering: .relaxed)
        #expect(overlaps == 0)
    }

    @Test(arguments: [(1, [8]), (2, [4, 4]), (4, [0, 3, 3, 2])])
    func `the shards of a namespace are spread, and the main loop has none beside two others`(
        threads: Int, expected: [Int]
    ) {
        var loops = [[LoopAssignment.Candidate]](repeating: [], count: threads)
        for shard in 0..<8 {
            let replica = LoopAssignment.Candidate(namespace: "orders", leads: shard.isMultiple(of: 3))
            loops[LoopAssignment.loop(for: replica, among: loops)].append(replica)
        }
        #expect(loops.map(\.count).sorted() == expected.sorted())
        #expect(threads < 4 || loops.map { $0.count(where: \.leads) } == [0, 1, 1, 1])
    }
}
