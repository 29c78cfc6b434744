import Primitives
import Testing
import WAL

@testable import NodeCore

/// Drives the bootstrap protocol by hand, to test which nodes may vote and when.
@Suite struct BootstrapTests {
    private static func node(_ number: UInt64, disk: UInt64? = nil) -> Bootstrap {
        Bootstrap(
            localID: NodeID(number), peers: (1...3).filter { $0 != number }.map { NodeID($0) },
            voterState: VoterState(disk: disk ?? number, hasVote: false))
    }

    private static func empty(_ disk: UInt64) -> Bootstrap.Reply {
        .voterState(VoterState(disk: disk, hasVote: false))
    }

    private static let founders = (1...3).map { BootstrapDisk(node: NodeID($0), disk: $0) }
    private static let founded = Bootstrap.Reply.voterState(
        VoterState(disk: 2, hasVote: true, bootstrapDisks: founders))

    /// Queries all due peers and delivers the replies that the closure returns.
    private func round(
        _ node: inout Bootstrap, isEmpty: Bool = true, _ response: (UInt64) -> Bootstrap.Reply
    ) -> VoterState? {
        let now = node.deadline
        var result: VoterState?
        for request in node.dueQueries(at: now) {
            let response = response(request.node.rawValue)
            let voterState = node.handle(
                response, to: request.number, from: request.node, isEmpty: isEmpty, at: now)
            result = result ?? voterState
        }
        return result
    }

    @Test func `the first member founds the cluster when all have said twice that they are empty`() {
        var first = Self.node(1)
        #expect(round(&first) { Self.empty($0) } == nil)
        #expect(first.pendingPeers.isEmpty)
        #expect(
            round(&first) { Self.empty($0) }
                == VoterState(disk: 1, hasVote: true, bootstrapDisks: Self.founders))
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
        #expect(lonely.pendingPeers == [NodeID(3)])
    }

    @Test func `a disk that changes between the two rounds begins them anew`() {
        var first = Self.node(1)
        #expect(round(&first) { Self.empty($0) } == nil)
        #expect(round(&first) { Self.empty($0 == 2 ? 22 : 3) } == nil)
        // Each peer is queried once more, in turn.
        #expect(round(&first) { Self.empty($0 == 2 ? 22 : 3) } == nil)
        #expect(round(&first) { Self.empty($0 == 2 ? 22 : 3) }?.bootstrapDisks[1].disk == 22)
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
        #expect(round(&first) { $0 == 2 ? .unsupported : Self.empty($0) } == nil)
        #expect(first.isReplaced)
    }

    @Test func `a standing is read as it was written, and nothing else is`() {
        let voterState = VoterState(disk: .max, hasVote: true, bootstrapDisks: Self.founders)
        var bytes = voterState.encode()
        #expect(VoterState(decoding: bytes) == voterState)
        #expect(VoterState(decoding: []) == nil)
        bytes[30] ^= 1
        #expect(VoterState(decoding: bytes) == nil)
    }
}
