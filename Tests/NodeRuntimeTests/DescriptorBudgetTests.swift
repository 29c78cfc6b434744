import Testing

@testable import NodeRuntime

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
}
