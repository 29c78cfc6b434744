import Primitives
import Testing
import WAL

@testable import Replication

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

    @Test func `the first member bootstraps the cluster after all peers report empty disks twice`() {
        var first = Self.node(1)
        #expect(round(&first) { Self.empty($0) } == nil)
        #expect(first.pendingPeers.isEmpty)
        #expect(
            round(&first) { Self.empty($0) }
                == VoterState(disk: 1, hasVote: true, bootstrapDisks: Self.founders))
    }

    @Test func `no bootstrap by a later member, a member with entries, or while a peer is silent`() {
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

    @Test func `a peer's disk changing between the two bootstrap rounds restarts them`() {
        var first = Self.node(1)
        #expect(round(&first) { Self.empty($0) } == nil)
        #expect(round(&first) { Self.empty($0 == 2 ? 22 : 3) } == nil)
        // Each peer is queried once more, in turn.
        #expect(round(&first) { Self.empty($0 == 2 ? 22 : 3) } == nil)
        #expect(round(&first) { Self.empty($0 == 2 ? 22 : 3) }?.bootstrapDisks[1].disk == 22)
    }

    @Test func `a node on its bootstrap disk may vote, and a node on a replaced disk may not`() {
        var third = Self.node(3)
        #expect(round(&third) { $0 == 2 ? Self.founded : .none }?.hasVote == true)
        var replaced = Self.node(3, disk: 33)
        #expect(round(&replaced) { $0 == 2 ? Self.founded : Self.empty($0) } == nil)
        #expect(replaced.isReplaced && replaced.deadline == .never)
    }

    @Test func `voter state round-trips through its encoding, and corrupt bytes are rejected`() {
        let voterState = VoterState(disk: .max, hasVote: true, bootstrapDisks: Self.founders)
        var bytes = voterState.encode()
        #expect(VoterState(decoding: bytes) == voterState)
        #expect(VoterState(decoding: []) == nil)
        bytes[30] ^= 1
        #expect(VoterState(decoding: bytes) == nil)
    }
}
