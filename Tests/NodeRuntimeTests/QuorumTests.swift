// What a configuration proves: that a change is complete, that a quorum is missing, that nothing was lost.

import API
import Consensus
import Primitives
import Store
import Testing

@testable import Backups
@testable import NodeSettings
@testable import ReplicaRuntime

private func ids(_ numbers: [UInt64]) -> [NodeID] { numbers.map { NodeID($0) } }

private func configuration(
    _ voters: [UInt64], outgoing: [UInt64] = [], learners: [UInt64] = []
) -> Configuration {
    Configuration(voters: ids(voters), outgoing: ids(outgoing), learners: ids(learners))
}

@Suite struct MembershipProgressTests {
    private func list(_ parts: [DesiredRole]) -> ClusterMembers {
        var list = ClusterMembers()
        list.version = 5
        for (index, part) in parts.enumerated() {
            var member = ClusterMember(id: NodeID(UInt64(index + 1)), name: "n\(index + 1)", url: "")
            member.role = part
            list.all.append(member)
        }
        return list
    }

    private func isPending(_ status: MembershipStatus) -> Bool {
        if case .pending = status { true } else { false }
    }

    @Test func `a removal is complete only when the final configuration is committed`() {
        let list = list([.voter, .voter, .voter, .leaver])
        let (old, final) = (configuration([1, 2, 3, 4]), configuration([1, 2, 3]))
        let joint = configuration([1, 2, 3], outgoing: [1, 2, 3, 4])
        func status(_ committed: Configuration, _ latest: Configuration, version: UInt64 = 5)
            -> MembershipStatus
        {
            MembershipProgress(list: list, committed: committed, latest: latest)
                .status(of: [list.all[3]], version: version)
        }
        for (committed, latest) in [(old, old), (old, joint), (joint, joint), (joint, final)] {
            #expect(isPending(status(committed, latest)))
        }
        #expect(status(final, final) == .committed)
        #expect(isPending(status(final, final, version: 6)))
    }

    @Test func `an unreachable new voter is named and blocks only voter changes`() {
        let list = list([.voter, .leaver, .voter, .learner])
        let present = configuration([1, 2], learners: [3, 4])
        let progress = MembershipProgress(
            list: list, committed: present, latest: present, unreachable: [NodeID(3)])
        #expect(progress.awaitsAbsentVoter)
        #expect(
            progress.status(of: [list.all[1]], version: 5)
                == .pending(waitingFor: ["n3"], reason: "waiting for n3 to start and catch up"))
        #expect(progress.status(of: [list.all[3]], version: 5) == .committed)
    }

    @Test func `a change that a later one reverses is not reported as committed`() {
        let present = configuration([1], learners: [2])
        let progress = MembershipProgress(
            list: list([.voter, .learner]), committed: present, latest: present)
        #expect(progress.status(of: list([.voter, .voter]).all, version: 4) == .superseded(member: "n2"))
    }

    @Test func `a removed node confirms only what its removal proves`() {
        let list = list([.leaver, .voter, .leaver])
        let joint = configuration([2], outgoing: [1, 2, 3])
        var progress = MembershipProgress(list: list, committed: joint, latest: joint, removedSelf: NodeID(1))
        #expect(progress.status(of: list.all, version: 5) == .committed)
        // A learner is dropped before the voters change.
        progress.latest = configuration([2, 3], learners: [1])
        #expect(progress.status(of: [list.all[0]], version: 5) == .committed)
        #expect(isPending(progress.status(of: list.all, version: 5)))
    }
}

@Suite struct QuorumCheckTests {
    private func failure(
        _ configuration: Configuration, unreachable: [UInt64], abstaining: [UInt64] = []
    ) -> String? {
        QuorumCheck(
            configuration: configuration, localID: NodeID(1), unreachable: Set(ids(unreachable)),
            abstaining: Set(ids(abstaining))
        ).failure { "n\($0.rawValue)" }
    }

    @Test func `learners neither make nor break a quorum`() {
        let members = configuration([1, 2, 3], learners: [4, 5])
        #expect(failure(members, unreachable: [3, 4, 5]) == nil)
        #expect(
            failure(members, unreachable: [2, 3])
                == "no quorum: n2 and n3 do not respond to n1; a quorum is 2 of 3 voters")
    }

    @Test func `a voter that abstains does not count`() {
        #expect(
            failure(configuration([1, 2, 3]), unreachable: [3], abstaining: [2])
                == "no quorum: n3 does not respond to n1, and n2 has no vote yet; a quorum is 2 of 3 nodes")
    }

    @Test func `a joint configuration needs both majorities`() {
        let joint = configuration([1, 4, 5], outgoing: [1, 2, 3])
        #expect(failure(joint, unreachable: [2, 4]) == nil)
        #expect(failure(joint, unreachable: [2, 3])?.contains("n2 and n3") == true)
        #expect(failure(joint, unreachable: [4, 5])?.contains("n4 and n5") == true)
    }
}

@Suite struct RecoveryAssessmentTests {
    private func directory(
        _ id: UInt64, _ members: Configuration? = configuration([1, 2, 3], learners: [4]),
        index: UInt64 = 10, history: UInt64? = nil, gap: String? = nil
    ) -> RecoveryEvidence {
        RecoveryEvidence(
            path: "n\(id)", id: NodeID(id), cluster: ClusterID(7), history: history.map { HistoryID($0) },
            last: LogPosition(index: LogIndex(index), term: Term(1)), revision: Revision(index),
            configuration: members, gap: gap)
    }

    private func isComplete(_ all: RecoveryEvidence...) throws -> Bool {
        try RecoveryAssessment(evidence: all).isComplete
    }

    @Test func `only distinct, intact voters count`() throws {
        #expect(try isComplete(directory(1), directory(3, index: 8)))
        #expect(try !isComplete(directory(3), directory(4)))
        #expect(try !isComplete(directory(3), directory(9)))
        #expect(try !isComplete(directory(3), directory(3, index: 8)))
        #expect(try !isComplete(directory(3), directory(2, gap: "lost")))
        #expect(try !isComplete(directory(3), directory(2, index: 5), directory(2, gap: "lost")))
    }

    @Test func `half of an even number of voters intersects every quorum`() throws {
        let four = configuration([1, 2, 3, 4])
        #expect(try isComplete(directory(1, four), directory(2, four)))
        #expect(try !isComplete(directory(1, four)))
    }

    @Test func `the configuration of the most advanced log decides`() throws {
        let later = directory(2, configuration([2, 5, 6]), index: 20)
        #expect(try RecoveryAssessment(evidence: [directory(1), later]).best == 1)
        #expect(try !isComplete(directory(1), later))
        #expect(try !isComplete(directory(1, nil), directory(2, nil)))
    }

    @Test func `a joint configuration needs old and new voters`() throws {
        let joint = configuration([3, 4, 5], outgoing: [1, 2, 3])
        #expect(try !isComplete(directory(1, joint), directory(2, joint)))
        #expect(try !isComplete(directory(4, joint), directory(5, joint)))
        #expect(try isComplete(directory(1, joint), directory(3, joint), directory(4, joint)))
    }

    @Test func `other clusters and histories are rejected, and an unknown history does not count`() throws {
        var (foreign, diverged) = (directory(2), directory(2))
        foreign.cluster = ClusterID(8)
        diverged.revision = Revision(3)
        for other in [foreign, diverged, directory(2, history: 2)] {
            #expect(throws: StartError.self) { try isComplete(directory(1, history: 1), other) }
        }
        #expect(try isComplete(directory(1, history: 1), directory(2, history: 1)))
        #expect(try !isComplete(directory(1, history: 1), directory(2, index: 3)))
        #expect(try !isComplete(directory(1, history: 1), directory(2, history: 1), directory(3, index: 30)))
    }
}
