import Primitives
import Testing
import WAL

@testable import NodeCore

/// Drives the bootstrap protocol by hand, to test which nodes may vote and when.
@Suite struct FoundingTests {
    private static func node(_ number: UInt64, disk: UInt64? = nil) -> Founding {
        Founding(
            own: NodeID(number), peers: (1...3).filter { $0 != number }.map { NodeID($0) },
            standing: Standing(disk: disk ?? number, hasVote: false))
    }

    private static func empty(_ disk: UInt64) -> Founding.Answer {
        .standing(Standing(disk: disk, hasVote: false))
    }

    private static let founders = (1...3).map { Founder(node: NodeID($0), disk: $0) }
    private static let founded = Founding.Answer.standing(
        Standing(disk: 2, hasVote: true, founders: founders))

    /// Queries all due peers and delivers the replies that the closure returns.
    private func round(
        _ node: inout Founding, isEmpty: Bool = true, _ answer: (UInt64) -> Founding.Answer
    ) -> Standing? {
        let now = node.deadline
        var result: Standing?
        for question in node.questions(at: now) {
            let answer = answer(question.node.rawValue)
            let standing = node.take(
                answer, to: question.number, from: question.node, isEmpty: isEmpty, at: now)
            result = result ?? standing
        }
        return result
    }

    @Test func `the first member founds the cluster when all have said twice that they are empty`() {
        var first = Self.node(1)
        #expect(round(&first) { Self.empty($0) } == nil)
        #expect(first.awaited.isEmpty)
        #expect(
            round(&first) { Self.empty($0) } == Standing(disk: 1, hasVote: true, founders: Self.founders))
    }

    @Test func `nobody else does, nor who holds entries, nor while one is silent`() {
        var second = Self.node(2)
        var held = Self.node(1)
        var lonely = Self.node(1)
        for _ in 0..<5 {
            #expect(round(&second) { Self.empty($0) } == nil)
            #expect(round(&held, isEmpty: false) { Self.empty($0) } == nil)
            #expect(round(&lonely) { $0 == 2 ? Self.empty(2) : .none } == nil)
        }
        #expect(lonely.awaited == [NodeID(3)])
    }

    @Test func `a disk that changes between the two rounds begins them anew`() {
        var first = Self.node(1)
        #expect(round(&first) { Self.empty($0) } == nil)
        #expect(round(&first) { Self.empty($0 == 2 ? 22 : 3) } == nil)
        // Each peer is queried once more, in turn.
        #expect(round(&first) { Self.empty($0 == 2 ? 22 : 3) } == nil)
        #expect(round(&first) { Self.empty($0 == 2 ? 22 : 3) }?.founders[1].disk == 22)
    }

    @Test func `who is among the founders has a vote, and whose disk is not has lost one`() {
        var third = Self.node(3)
        #expect(round(&third) { $0 == 2 ? Self.founded : .none }?.hasVote == true)
        var replaced = Self.node(3, disk: 33)
        #expect(round(&replaced) { $0 == 2 ? Self.founded : Self.empty($0) } == nil)
        #expect(replaced.isReplaced && replaced.deadline == .never)
    }

    @Test func `a member that does not know the question is one of a cluster`() {
        var first = Self.node(1)
        #expect(round(&first) { $0 == 2 ? .unaware : Self.empty($0) } == nil)
        #expect(first.isReplaced)
    }

    @Test func `a standing is read as it was written, and nothing else is`() {
        let standing = Standing(disk: .max, hasVote: true, founders: Self.founders)
        var bytes = standing.encode()
        #expect(Standing(decoding: bytes) == standing)
        #expect(Standing(decoding: []) == nil)
        bytes[30] ^= 1
        #expect(Standing(decoding: bytes) == nil)
    }
}
