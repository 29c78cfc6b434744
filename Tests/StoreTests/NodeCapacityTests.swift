import Primitives
import Testing

@testable import Store

@Suite struct NodeCapacityTests {
    private var catalogue = Catalogue(nodes: 4)

    init() {
        catalogue.create("orders")
        for node: UInt64 in 1...4 { report(node) }
    }

    /// Reports a node with room for many replicas, but for the resource that it lacks.
    private mutating func report(_ node: UInt64, lacking resource: NodeResource? = nil) {
        var action = ReportCapacity()
        action.base.node = NodeID(node)
        action.base.report.memoryLimit = 1 << 30
        if let orders = catalogue["orders"], orders.replica(on: NodeID(node)) != nil {
            action.base.report.memoryUsed = 61 << 20
            action.base.report.replicas = [
                .init {
                    $0.group = orders.group
                    $0.bytes = 60 << 20
                }
            ]
        }
        action.capacity.maxMemory = resource == .memory ? 40 << 20 : 800 << 20
        action.capacity.diskFree = resource == .disk ? 0 : 10 << 30
        action.capacity.diskReserve = 1 << 20
        action.capacity.maxReplicas = resource == .descriptors ? 0 : 200
        action.capacity.replicaMemory = 1 << 20
        action.capacity.replicaDisk = 1 << 20
        _ = catalogue.run(action)
    }

    private func plan(silence: [NodeID: Instant.TimeAmount] = [:]) -> [MoveReason] {
        let state = catalogue.store.keyspace
        var planner = PlacementPlanner(state, namespaces: state.namespaces(), silence: silence)
        return planner.plan().map(\.reason)
    }

    @Test(arguments: NodeResource.allCases)
    mutating func `no request, drain, repair or removal overfills a node`(resource: NodeResource) {
        report(4, lacking: resource)
        let pin = catalogue.run(
            PutNamespace {
                $0.name = "orders"
                $0.isUpdate = true
                $0.nodes = ["n1", "n2", "n4"]
            })
        let drain = catalogue.run(DrainNode { $0.name = "n3" })
        #expect(pin == .noCapacity("orders", node: "n4", resource))
        #expect(drain == .noReplacement("orders", node: "n3"))
        #expect(plan(silence: [NodeID(3): .seconds(3_600)]).isEmpty)
        _ = catalogue.remove("n3")
        #expect(catalogue.nodes("orders") == ["n1", "n2"])
        report(4)
        #expect(catalogue.nodes("orders") == ["n1", "n2", "n4"])
    }

    @Test(arguments: NodeResource.allCases)
    mutating func `a namespace that does not fit is rejected whole`(resource: NodeResource) {
        for node: UInt64 in [3, 4] { report(node, lacking: resource) }
        let rejection = catalogue.run(
            PutNamespace {
                $0.name = "carts"
                $0.sharding = Sharding { $0.count = 48 }
            })
        #expect(rejection == .noCapacity(resource == .memory ? "carts.40" : "carts.0", node: "n3", resource))
        #expect(catalogue.store.keyspace.namespaces().count == 1)
    }

    @Test mutating func `a new member gets data only once it has reported room for it`() {
        _ = catalogue.remove("n3", "n4")
        catalogue.add("n5")
        report(5, lacking: .memory)
        #expect(catalogue.nodes("orders") == ["n1", "n2"])
        report(5)
        #expect(catalogue.nodes("orders") == ["n1", "n2", "n5"])
    }

    @Test(arguments: [NodeResource.disk, .descriptors])
    mutating func `replicas leave a node that has run out`(resource: NodeResource) {
        #expect(plan().isEmpty)
        report(3, lacking: resource)
        #expect(plan() == [.capacity])
    }

    @Test func `below level 4 a removal places replicas as the earlier release does`() {
        var old = Catalogue(nodes: 4, level: FormatLevel(3))
        old.create("orders")
        _ = old.run(
            ReportNode {
                $0.node = NodeID(4)
                $0.report.memoryUsed = 1 << 20
                $0.report.memoryLimit = 1 << 20
            })
        _ = old.remove("n3")
        #expect(old.nodes("orders") == ["n1", "n2", "n4"])
    }
}
