import Primitives
import Replication
import Store
import Testing

@testable import Consensus

@Suite struct MembershipStepTests {
    /// Returns the member list 1, 2, 3 after these changes.
    private func list(_ specs: [MemberSpec], isWhole: Bool = false) throws -> ClusterMembers {
        var keyspace = Keyspace()
        let founders = (1...3).map { ClusterMember(id: NodeID($0), name: "n\($0)", url: "http://h\($0):1") }
        for (index, action) in [
            AnyAction(BootstrapMembers { $0.members = founders }),
            AnyAction(ChangeMembers { ($0.specs, $0.removesUnlisted) = (specs, isWhole) }),
        ].enumerated() {
            let command = Command(
                requestID: RequestID(high: 1, low: UInt64(index)), time: WallTime(milliseconds: 1),
                operation: .coordinate(.act(action)))
            let outcome = keyspace.apply(
                encoded: command.encode(), index: LogIndex(UInt64(index + 1)), term: Term(1))
            if case .rejected(let rejection) = outcome { throw rejection }
        }
        return keyspace.memberList
    }

    private func come(_ node: Int) -> MemberSpec {
        MemberSpec { ($0.name, $0.url) = ("n\(node)", "http://h\(node):1") }
    }

    private func go(_ node: Int) -> MemberSpec { MemberSpec { ($0.name, $0.role) = ("n\(node)", .leaver) } }

    private func nodes(_ numbers: Int...) -> [NodeID] { numbers.map { NodeID(UInt64($0)) } }

    /// Returns the leader's next step if the `ready` peers have caught up.
    private func step(
        to list: ClusterMembers, from configuration: Configuration, ready: [NodeID], silent: [NodeID] = [],
        probed: [NodeID] = [], leader: Int = 1
    ) -> MembershipStep {
        let peers = configuration.members.filter { $0 != NodeID(UInt64(leader)) }.map { node in
            let match = LogIndex(ready.contains(node) ? 10_000 : 100)
            return PeerView(
                id: node, isLearner: false, match: match, next: match.next,
                state: probed.contains(node) ? .probe : .replicate, appendsInFlight: 0, lastContact: .zero,
                confirmsRounds: !silent.contains(node))
        }
        return .next(
            to: list, from: configuration, localID: NodeID(UInt64(leader)), commit: LogIndex(10_000), peers
        ) { _ in true }
    }

    private let three = Configuration(voters: [NodeID(1), NodeID(2), NodeID(3)])

    @Test func `a new member joins as a learner and is promoted once it has caught up`() throws {
        let list = try list([come(4)])
        let learning = Configuration(voters: three.voters, learners: nodes(4))
        #expect(step(to: list, from: three, ready: nodes(2, 3)) == .propose(learning))
        #expect(step(to: list, from: learning, ready: nodes(2, 3)) == .wait(for: nodes(4)))
        let joint = Configuration(voters: nodes(1, 2, 3, 4), outgoing: three.voters)
        #expect(step(to: list, from: learning, ready: nodes(2, 3, 4)) == .propose(joint))
        let four = Configuration(voters: nodes(1, 2, 3, 4))
        #expect(step(to: list, from: joint, ready: nodes(2, 3, 4)) == .propose(four))
        #expect(step(to: list, from: four, ready: nodes(2, 3, 4)) == .done)
    }

    @Test func `a learner that is being probed is promoted if it has all committed entries`() throws {
        let list = try list([come(4)])
        let learning = Configuration(voters: three.voters, learners: nodes(4))
        let joint = Configuration(voters: nodes(1, 2, 3, 4), outgoing: three.voters)
        #expect(step(to: list, from: learning, ready: nodes(2, 3, 4), probed: nodes(4)) == .propose(joint))
    }

    @Test func `a leader that is being removed transfers leadership first`() throws {
        let list = try list([go(1)])
        #expect(step(to: list, from: three, ready: nodes(2, 3)) == .transferLeadership(to: NodeID(2)))
        let joint = Configuration(voters: nodes(2, 3), outgoing: three.voters)
        #expect(step(to: list, from: three, ready: nodes(1, 3), leader: 2) == .propose(joint))
        #expect(step(to: list, from: joint, ready: nodes(2, 3)) == .transferLeadership(to: NodeID(2)))
        #expect(step(to: list, from: joint, ready: []) == .propose(Configuration(voters: nodes(2, 3))))
    }

    @Test func `a membership change does not start until the new quorum is ready`() throws {
        let list = try list([go(3)])
        #expect(step(to: list, from: three, ready: nodes(3)) == .wait(for: nodes(2)))
        #expect(step(to: list, from: three, ready: nodes(2)) != .wait(for: nodes(2)))
    }

    @Test func `a membership change waits for a needed voter that lost its disk to regain its vote`() throws {
        let list = try list([go(2)])
        #expect(step(to: list, from: three, ready: nodes(2, 3), silent: nodes(3)) == .wait(for: nodes(3)))
        let joint = Configuration(voters: nodes(1, 3), outgoing: three.voters)
        #expect(step(to: list, from: three, ready: nodes(2, 3)) == .propose(joint))
    }

    @Test func `all three voters are replaced in one change once the new ones have caught up`() throws {
        let list = try list([come(4), come(5), come(6)], isWhole: true)
        let learning = Configuration(voters: three.voters, learners: nodes(4, 5, 6))
        #expect(step(to: list, from: learning, ready: nodes(2, 3, 4, 5)) == .wait(for: nodes(6)))
        let joint = Configuration(voters: nodes(4, 5, 6), outgoing: three.voters)
        #expect(step(to: list, from: learning, ready: nodes(2, 3, 4, 5, 6)) == .propose(joint))
        #expect(
            step(to: list, from: joint, ready: nodes(2, 3, 4, 5, 6)) == .transferLeadership(to: NodeID(4)))
    }

    @Test func `a demoted voter stays on as a learner`() throws {
        let list = try list([MemberSpec { ($0.name, $0.role) = ("n3", .learner) }])
        let joint = Configuration(voters: nodes(1, 2), outgoing: three.voters)
        #expect(step(to: list, from: three, ready: nodes(2, 3)) == .propose(joint))
        let rest = Configuration(voters: nodes(1, 2), learners: nodes(3))
        #expect(step(to: list, from: joint, ready: nodes(2, 3)) == .propose(rest))
        #expect(step(to: list, from: rest, ready: nodes(2, 3)) == .done)
    }

    @Test func `member IDs are never reused, but names can be`() throws {
        let replaced = try list([
            go(3), MemberSpec { ($0.name, $0.url, $0.presence) = ("n3", "http://h9:1", .new) },
        ])
        #expect(replaced.active.map(\.id) == nodes(1, 2, 4) && replaced.member(named: "n3")?.id == NodeID(4))
    }

    @Test func `an invalid membership change is rejected as a whole`() throws {
        func rejection(_ specs: [MemberSpec], isWhole: Bool = false) -> MembershipRejection? {
            do {
                _ = try list(specs, isWhole: isWhole)
                return nil
            } catch {
                guard case .coordination(.member(let rejection)) = error as? Rejection else { return nil }
                return rejection
            }
        }
        #expect(rejection([go(1), go(2), go(3)]) == .noVoter)
        #expect(rejection([], isWhole: true) == .noVoter)
        #expect(rejection([MemberSpec { $0.name = "n9" }]) == .notFound("n9"))
        #expect(
            rejection([MemberSpec { ($0.name, $0.url, $0.presence) = ("n2", "http://h9:1", .new) }])
                == .exists("n2"))
        #expect(
            rejection([MemberSpec { ($0.name, $0.url) = ("n9", "http://h2:1") }])
                == .duplicateURL("http://h2:1", of: "n9"))
    }
}
