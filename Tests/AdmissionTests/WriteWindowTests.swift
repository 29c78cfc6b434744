import Primitives
import Testing

@testable import Admission

@Suite struct WriteWindowTests {
    /// Keeps a window full of small writes, and returns the number in each round.
    private func rounds(_ window: WriteWindow = WriteWindow(), milliseconds: (Int) -> Int) -> [Int] {
        (0..<40).map { _ in
            let count = window.limit.count
            window.recordProposal(1, .init(count: count, bytes: count * 100), at: .zero)
            window.recordOutcome(1, isCommitted: true, at: .zero + .milliseconds(milliseconds(count)))
            return count
        }
    }

    @Test func `a busy group gets only what it commits soon`() {
        #expect(rounds { 2 + $0 }.dropFirst(4).allSatisfy { 30...70 ~= $0 })
    }

    @Test(arguments: [(1 << 20, 200, 600), (1 << 20, 20, 0), (100, 200, 0)])
    func `only a large and slow write pauses bulk writes`(bytes: Int, latency: Int, resumption: Int) {
        let window = WriteWindow()
        window.recordProposal(1, .init(count: 1, bytes: bytes), at: .zero)
        window.recordOutcome(1, isCommitted: true, at: .zero + .milliseconds(latency))
        #expect(window.bulkResumesAt == .zero + .milliseconds(resumption))
    }

    @Test func `a slow local disk opens the window within two commits`() {
        let window = WriteWindow()
        window.syncTime = .milliseconds(300)
        #expect(rounds(window) { _ in 320 }[2] >= 4_000)
    }

    @Test func `a slow disk does not limit the throughput`() {
        #expect(rounds { _ in 400 }.dropFirst(16).allSatisfy { $0 >= 1_000 })
    }

    @Test func `the window shrinks again after a slow disk has recovered`() {
        let window = WriteWindow()
        _ = rounds(window) { _ in 400 }
        window.recordProposal(1, .init(count: 1, bytes: 1), at: .zero)
        window.recordOutcome(1, isCommitted: true, at: .zero + .milliseconds(2))
        #expect(rounds(window) { 2 + $0 }.dropFirst(12).allSatisfy { $0 <= 70 })
    }
}
