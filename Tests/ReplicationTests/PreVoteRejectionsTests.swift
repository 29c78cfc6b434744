import Primitives
import Testing

@testable import Replication

@Suite struct PreVoteRejectionsTests {
    private var rejections = PreVoteRejections()

    private mutating func reject(at times: Int...) {
        for time in times {
            rejections.record(at: .zero + .milliseconds(time), electionTimeout: .milliseconds(500))
        }
    }

    private func areRepeated(at time: Int) -> Bool { rejections.areRepeated(at: .zero + .milliseconds(time)) }

    @Test mutating func `separate elections do not add up`() {
        reject(at: 100, 600, 60_000, 60_500)
        #expect(!areRepeated(at: 61_500))
        rejections.recordLeader()
        reject(at: 61_600)
        #expect(!areRepeated(at: 61_600))
    }

    @Test mutating func `rejections count until they cease or a leader is known`() {
        reject(at: 100, 600, 1_100)
        #expect(areRepeated(at: 2_500))
        #expect(!areRepeated(at: 2_600))
        rejections.recordLeader()
        #expect(!areRepeated(at: 1_200))
    }
}
