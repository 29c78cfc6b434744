import JSON
import Primitives
import Store
import Testing

@testable import API

@Suite struct NamespaceWriterTests {
    @Test(arguments: [(1, "moving"), (2, "ready")])
    func `a move ends when the group has removed its old replicas`(settled: UInt64, state: String) throws {
        var namespace = Namespace()
        namespace.replicas = [ReplicaAssignment { $0.isVoter = true }]
        namespace.isReady = true
        namespace.version = 2
        namespace.settledVersion = settled
        var json = JSONWriter()
        json.beginObject()
        NamespaceWriter().writeGroup(namespace, to: &json)
        json.endObject()
        #expect(try JSONValue(parsing: json.take())["state"]?.string == state)
    }

    @Test func `a shard that moves to another group shows the nodes of the group that has it`() throws {
        var shard = Namespace()
        shard.name = "carts.3"
        shard.group = GroupID(17)
        shard.replicas = [ReplicaAssignment { ($0.nodeName, $0.isVoter) = ("n1", true) }]
        shard.isReady = true
        shard.residence = Residence {
            ($0.shard, $0.destination, $0.reason) = (GroupID(5), GroupID(18), .memory)
        }
        var status = ShardStatus()
        status.bytes = 42
        var json = JSONWriter()
        json.beginObject()
        NamespaceWriter(statuses: [GroupID(5): status]).writeGroup(shard, to: &json)
        json.endObject()
        let value = try JSONValue(parsing: json.take())
        #expect(value["state"]?.string == "moving" && value["reason"]?.string == "memory")
        #expect(value["nodes"]?.elements == [.string("n1")] && value["size_bytes"]?.integer == 42)
    }
}
