import Primitives
import Testing

@testable import NodeRuntime
@testable import Platform

@Suite(.timeLimit(.minutes(1))) struct EventLoopTests {
    @Test(arguments: [
        (groups: 16, running: 95, waiting: 0, interval: 100), (16, 15, 40, 100), (4, 95, 0, 32),
        (2, 95, 0, 0),
        (16, 50, 10, 0), (16, 2, 10, 0),
    ])
    func `batches are spaced only while several groups saturate the CPU`(
        groups: Int, running: Int, waiting: Int, interval: Int64
    ) {
        var pacer = BatchPacer()
        for step in 1...100 {
            pacer.review(groups: groups, at: .zero + .milliseconds(100 * step)) {
                SchedulerStatistics(
                    running: .milliseconds(running * min(step, 50)),
                    waiting: .milliseconds(waiting * min(step, 50)))
            }
            if step == 50 { #expect(pacer.interval.milliseconds == interval) }
        }
        #expect(pacer.interval.milliseconds == 0)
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

    @Test(arguments: [(1, [0, 0, 0, 0]), (2, [1, 0, 1, 0]), (4, [3, 2, 1, 3])])
    func `the namespaces that have ports are spread too`(threads: Int, expected: [Int]) {
        #expect((0..<4).map { LoopAssignment.loop(forPort: $0, among: threads) } == expected)
    }
}
