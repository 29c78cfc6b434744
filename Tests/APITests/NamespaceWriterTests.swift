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
}
