import Platform
import Primitives
import Store
import Testing

@testable import Backups
@testable import NodeSettings

@Suite struct ReplicaDirectoryTests {
    @Test(
        arguments: [
            (3, 2, false), (3, 1, true), (3, 5, false), (2, 1, true), (4, 1, false),
        ] as [(UInt64, UInt64, Bool)])
    func `a directory is obsolete only if the catalogue has moved past it`(
        group: UInt64, replica: UInt64, isObsolete: Bool
    ) {
        let namespace = Namespace {
            ($0.group, $0.lastReplicaID) = (GroupID(3), NodeID(4))
            $0.replicas = [ReplicaAssignment { $0.id = NodeID(2) }]
        }
        let directory = ReplicaDirectory(group: GroupID(group), replica: NodeID(replica), in: "/data")
        #expect(directory.isObsolete(in: [namespace], lastGroup: GroupID(3)) == isObsolete)
    }

    @Test func `the data of another cluster is not deleted`() throws {
        let temporary = try TemporaryDirectory()
        let directory = ReplicaDirectory(group: GroupID(2), replica: NodeID(1), in: temporary.path)
        try Files.createDirectory(ReplicaDirectory.parent(in: temporary.path))
        let configuration = NodeConfiguration(
            name: "n1", listen: "127.0.0.1:0", dataDirectory: temporary.path, members: [("n1", "http://n1:1")]
        )
        _ = try createReplica(configuration.forReplica(of: "a", in: directory), try MemberList(configuration))
        #expect(throws: (any Error).self) { try directory.delete(of: ClusterID(7), on: makePool()) }
        #expect(ReplicaDirectory.all(in: temporary.path) == [directory] && directory.exists)
    }
}
