import Primitives
import Testing

@testable import Store

@Suite struct SitePlacerTests {
    /// Each node has room for 100 bytes. Returns the nodes of each namespace; none if it waits for hosts.
    private func place(_ sizes: [Int], replicas: Int, zones: [String]) -> [[String]] {
        var state = Keyspace()
        var bytes: [GroupID: Int] = [:]
        for (index, size) in sizes.enumerated() {
            var entry = Namespace()
            entry.name = "s\(index)"
            entry.group = state.nextGroupID()
            entry.replicaCount = replicas
            entry.isReady = true
            state.set(entry)
            bytes[entry.group] = size
        }
        let nodes = zones.enumerated().map { index, zone in
            SitePlacer.Node(
                ClusterMember(id: NodeID(UInt64(index + 1)), name: "\(zone)\(index)", url: ""), zone: zone,
                maxBytes: 100, preferredBytes: 60)
        }
        SitePlacer(nodes: nodes, sizes: bytes).place(in: &state)
        #expect(state.namespaces().allSatisfy { !$0.voters.isEmpty && $0.servesClients != $0.awaitsHosts })
        return state.namespaces().map { $0.desiredReplicas.map(\.nodeName) }
    }

    @Test func `replicas are spread over the zones`() {
        let placed = place([1, 1, 1, 1], replicas: 3, zones: ["a", "a", "b", "b", "c"])
        #expect(placed.map { String($0.compactMap(\.first)) } == ["abc", "abc", "abc", "abc"])
    }

    @Test func `a large namespace gets a node for itself`() {
        #expect(
            place([30, 30, 90, 30], replicas: 1, zones: ["a", "b"]) == [["b1"], ["b1"], ["a0"], ["b1"]])
    }

    @Test func `what does not fit waits, and the voter keeps room to pass it on`() {
        #expect(place([55, 50, 40], replicas: 3, zones: ["a"]) == [[], [], ["a0"]])
    }
}
