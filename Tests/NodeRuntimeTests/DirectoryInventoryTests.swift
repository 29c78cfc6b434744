import Platform
import Primitives
import Testing

@testable import Backups
@testable import NodeRuntime
@testable import NodeSettings

@Suite struct DirectoryInventoryTests {
    private static let timeout: Instant.TimeAmount = .seconds(30)

    private let temporary: TemporaryDirectory
    private let configuration: NodeConfiguration
    private let directory: ReplicaDirectory

    init() throws {
        temporary = try TemporaryDirectory()
        configuration = NodeConfiguration(
            name: "n1", listen: "127.0.0.1:0", dataDirectory: temporary.path, members: [("n1", "http://n1:1")]
        )
        directory = ReplicaDirectory(group: GroupID(2), replica: NodeID(1), in: temporary.path)
        try Files.createDirectory(ReplicaDirectory.parent(in: temporary.path))
        _ = try createReplica(configuration.forReplica(of: "a", in: directory), try MemberList(configuration))
    }

    private func awaitChange(in inventory: DirectoryInventory) throws {
        let deadline: Instant = Clock.now() + Self.timeout
        while !inventory.hasFinishedChange {
            try #require(Clock.now() < deadline)
            CurrentThread.sleep(for: .milliseconds(1))
        }
    }

    @Test func `a directory is reserved until the event loop has seen its change`() throws {
        let inventory: DirectoryInventory = DirectoryInventory(configuration, pool: try makePool())
        var failures: [String?] = []
        inventory.change(directory, directory.setAside(on:)) { failures.append($0) }
        try awaitChange(in: inventory)
        #expect(inventory.changing == [directory] && inventory.isInitialized(directory) && failures.isEmpty)

        inventory.finishChanges()
        #expect(inventory.changing.isEmpty && failures == [nil])
        #expect(!inventory.isInitialized(directory) && inventory.statuses[directory]?.hasDamagedCopy == true)
    }

    @Test(arguments: [false, true])
    func `a directory leaves the list only if it has been deleted`(isForeign: Bool) throws {
        let inventory: DirectoryInventory = DirectoryInventory(configuration, pool: try makePool())
        // Without an identity, the directory belongs to no other cluster.
        if !isForeign { try directory.setAside(on: inventory.pool) }
        var failure: String?
        inventory.change(directory) { [directory] in
            try directory.delete(of: ClusterID(7), on: $0)
        } completion: {
            failure = $0
        }
        try awaitChange(in: inventory)
        inventory.finishChanges()
        #expect((failure != nil) == isForeign)
        #expect((inventory.statuses[directory] != nil) == isForeign)
    }

    @Test func `the status has the backups' progress, even if the namespace has been deleted`() throws {
        var node: NodeConfiguration = configuration
        node.scheduledBackups = try ScheduledBackups(
            to: temporary.path + "/backups", every: .seconds(3_600), count: 3, variables: { _ in nil })
        let plan: ScheduledBackups = try #require(node.forReplica(of: "a", in: directory).scheduledBackups)
        let time: WallTime = WallTime(milliseconds: 5)
        try BackupSource(namespace: "a").write(to: directory.path)
        BackupWatermark(index: LogIndex(1), time: time).write(to: directory.path, for: plan)
        let status: DirectoryStatus = try #require(DirectoryStatus(of: directory, on: node))
        #expect(status.backupSource?.namespace == "a" && status.backedUpUntil == time)
    }

    @Test func `only complete seeds are listed, and only unneeded ones are removed`() throws {
        let parent: String = ReplicaDirectory.parent(in: temporary.path)
        for name in ["3-1.seed", "4-1.seed.part", "5-1.seed"] {
            try Files.createDirectory("\(parent)/\(name)")
        }
        #expect(ReplicaSeed.groups(in: temporary.path) == [GroupID(3), GroupID(5)])
        ReplicaSeed.removeAll(in: temporary.path) { $0 == GroupID(5) }
        #expect(try Files.list(parent) == ["2-1", "5-1.seed"])
    }
}
