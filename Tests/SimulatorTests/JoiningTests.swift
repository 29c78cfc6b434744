import Consensus
import DiskSimulator
import Primitives
import Replication
import Store
import Testing
import WAL

@testable import Simulator

/// Nodes that join or have left a running cluster, with faulty disks.
@Suite struct JoiningTests {
    private static let members = Configuration(voters: (1...3).map { NodeID($0) }, learners: [NodeID(4)])

    /// The cluster's state just after node 4 was added.
    private static let state: Keyspace = {
        var keyspace = Keyspace()
        let founders = members.voters.map { ClusterMember(id: $0, name: "n\($0)", url: "http://h\($0):1") }
        let comes = MemberSpec { ($0.name, $0.url) = ("n4", "http://h4:1") }
        let actions = [
            AnyAction(BootstrapMembers { $0.members = founders }),
            AnyAction(ChangeMembers { $0.specs = [comes] }),
        ]
        for action in actions {
            let index = keyspace.appliedIndex.next
            let command = Command(
                requestID: RequestID(high: 1, low: index.rawValue), time: WallTime(milliseconds: 1),
                operation: .coordinate(.act(action)))
            _ = keyspace.apply(encoded: command.encode(), index: index, term: Term(1))
        }
        return keyspace
    }()

    private func settings(_ node: UInt64) -> RestoreSettings {
        var settings = RestoreSettings(
            dataDirectory: "/data/n", nodeName: "n\(node)", cluster: ClusterID(7), voters: [],
            options: Raft.Options(id: NodeID(node)))
        settings.newDisk = 9
        settings.logLimits = WAL.Limits(segmentBytes: 4096, spareSliceBytes: 4096)
        return settings
    }

    private func join(_ disk: SimulatedDisk) throws {
        let position = LogPosition(index: Self.state.appliedIndex, term: Self.state.appliedTerm)
        try seedDataDirectory(
            settings(4), with: Self.state, at: position, members: Self.members, diskNumber: 8, salt: 1,
            on: disk)
    }

    @Test func `a node that crashes while joining starts over or fetches the missing state`() throws {
        var random = SeededRandom(seed: 1)
        var (anew, later, death) = (0, 0, 0)
        while true {
            let disk = SimulatedDisk(seed: 1, directories: ["/data"])
            disk.die(after: death)
            if (try? join(disk)) != nil { break }
            disk.crash(using: &random, power: random.coinFlip())
            if try DataDirectory.owner(of: "/data/n", on: disk) == nil {
                try join(disk)
                anew += 1
            } else {
                later += 1
            }
            var restored = try restore(settings(4), disk: disk, seed: 1, now: .zero)
            let replica = restored.takeReplica()
            #expect(replica.members.map(\.name) == ["n1", "n2", "n3", "n4"], "cut at change \(death)")
            #expect(replica.raft.configuration == Self.members && replica.raft.abstains)
            death += 1
        }
        #expect(anew > 5 && later > 0, "\(anew) and \(later) of \(death)")
    }

    @Test func `a new cluster inherits no state from an interrupted join`() throws {
        var random = SeededRandom(seed: 1)
        var death = 0
        while true {
            let disk = SimulatedDisk(seed: 1, directories: ["/data"])
            disk.die(after: death)
            guard (try? join(disk)) == nil else { break }
            disk.crash(using: &random, power: false)
            guard try DataDirectory.owner(of: "/data/n", on: disk) == nil else { break }
            var other = settings(1)
            other.voters = Self.members.voters
            var restored = try restore(other, disk: disk, seed: 1, now: .zero)
            #expect(restored.takeReplica().keyspace.appliedIndex == .zero, "cut at change \(death)")
            death += 1
        }
        #expect(death > 10)
    }

    @Test func `a directory that has lost its identity file is rejected and keeps its checkpoints`() throws {
        let disk = SimulatedDisk(seed: 1, directories: ["/data"])
        try join(disk)
        try disk.remove("/data/n/identity")
        let checkpoints = try disk.list("/data/n/checkpoints")
        #expect(!checkpoints.isEmpty)
        #expect(throws: RestoreError.self) { _ = try restore(settings(4), disk: disk, seed: 1, now: .zero) }
        #expect(try disk.list("/data/n/checkpoints") == checkpoints)
    }

    @Test func `a directory that has lost its identity file is not overwritten by a join`() throws {
        let disk = SimulatedDisk(seed: 1, directories: ["/data"])
        try join(disk)
        try disk.remove("/data/n/identity")
        let status = try VoterState.read(from: "/data/n", on: disk)
        let checkpoints = try disk.list("/data/n/checkpoints")
        let error = #expect(throws: RestoreError.self) { try join(disk) }
        #expect(error?.description.contains("no identity file") == true)
        #expect(try disk.list("/data/n/checkpoints") == checkpoints)
        #expect(try VoterState.read(from: "/data/n", on: disk) == status)
    }

    @Test func `a node notified of its removal never regains its vote`() throws {
        let disk = SimulatedDisk(seed: 1, directories: ["/data"])
        try join(disk)
        var restored = try restore(settings(4), disk: disk, seed: 1, now: .zero)
        let (status, newDisk) = (restored.voterState, restored.newDisk)
        let peers = Self.members.voters
        var node = RaftNode(
            cluster: ClusterID(7), peers: peers, replica: restored.takeReplica(), incarnation: 1)
        var entitlement = VoteEligibility(
            localID: NodeID(4), peers: peers, voterState: status, newDisk: newDisk, at: .zero)
        let wall = WallTime(milliseconds: 1)
        node.handleRemoval(reportedBy: NodeID(2), at: .zero, wall: wall)
        for second in 1...40 {
            let now = Instant.zero + .seconds(second)
            _ = entitlement.progress(&node, at: now, wall: wall, directory: "/data/n", on: disk)
            #expect(node.replica.raft.abstains)
        }
        #expect(entitlement.isSettled)
    }
}
