import Primitives
import Testing

@testable import Diagnostics

@Suite struct ShardFindingTests {
    private let reporter = ReportingNode(node: "n1", url: "http://n1", time: WallTime(milliseconds: 1 << 40))

    @Test func `a carrier's findings name its namespace and shards`() {
        var stats = NamespaceStats(name: "carts", requestedReplicas: 3)
        stats.voters = ["n1", "n2", "n3"]
        stats.hasNoLeader = true
        stats.carrier = (17, ["carts.2", "carts.5"])
        let finding = stats.findings(by: reporter)[0]
        #expect(finding.detail.hasPrefix("The namespace carts (group 17, with carts.2 and carts.5) has no"))
        #expect(finding.severity == .critical && finding.next == "curl 'http://n1/ns/carts.2/readyz?verbose'")
        stats.carrier = (17, [])
        #expect(stats.findings(by: reporter).map(\.severity) == [.notice])
    }

    @Test(arguments: [
        (59, false, nil), (61, false, "namespace_degraded"), (1, true, "namespace_unavailable"),
    ])
    func `a move is reported if it is slow, or strands its shard`(seconds: Int, isSealed: Bool, code: String?)
    {
        var stats = ShardMoveStats(
            shard: "carts.2", destination: ["n4", "n5", "n6"], duration: .seconds(seconds))
        stats.unreachable = ["n4", "n5"]
        stats.isSealed = isSealed
        #expect(stats.findings(by: reporter).first?.code == code)
    }

    @Test func `a namespace that outgrows its nodes is advised more shards`() {
        var stats = OutgrownShardStats(shard: "orders", lacks: .memory, spareNodes: ["n4", "n5", "n6"])
        #expect(stats.findings(by: reporter)[0].next == "parley ns set orders --shards 64")
        (stats.shardCount, stats.maxShardCount) = (48, 256)
        #expect(stats.findings(by: reporter)[0].next == "parley ns set orders --shards 96")
        stats.shardCount = 200
        #expect(stats.findings(by: reporter).isEmpty)
    }
}
