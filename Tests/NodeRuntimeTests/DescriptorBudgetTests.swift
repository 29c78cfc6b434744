import Testing

@testable import NodeServices

@Suite struct DescriptorBudgetTests {
    @Test(arguments: [(12_000, 12_224, 12_000), (12_000, 1024, 800), (200, 1024, 200), (12_000, 100, 16)])
    func `the client connection limit reserves descriptors for the node and its peers`(
        wanted: Int, descriptors: Int, clients: Int
    ) {
        #expect(DescriptorBudget(clients: wanted, descriptors: descriptors).clientConnections == clients)
        #expect(
            DescriptorBudget(clients: wanted, descriptors: DescriptorBudget.descriptors(for: wanted))
                .clientConnections == wanted)
    }

    @Test func `idle peer connections use only the descriptors that clients and files leave`() {
        #expect(DescriptorBudget.sparePeerConnections(clients: 12_000, descriptors: 4_096) == 0)
        #expect(DescriptorBudget.sparePeerConnections(clients: 12_000, descriptors: 21_264) == 4_000)
    }

    @Test func `replicas keep their connections to earlier releases without spare descriptors`() {
        #expect(DescriptorBudget.replicaConnections(descriptors: 20_000) == 256 * 8)
        #expect(DescriptorBudget.replicaConnections(descriptors: 256) == 0)
    }

    @Test(arguments: [(2, 4_000, 136), (999, 4_000, 4_124), (999, 10, 138), (79, 0, 128)])
    func `reserved inbound slots grow with the cluster, as far as descriptors allow`(
        peers: Int, spare: Int, slots: Int
    ) {
        #expect(DescriptorBudget.reservedSlots(peers: peers, spare: spare) == slots)
    }
}
