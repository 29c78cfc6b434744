import Primitives
import Testing

@testable import Store

@Suite struct PinTests {
    private func replacing(_ old: String..., by new: String) -> ChangeMembers {
        let removals = old.map { name in MemberSpec { ($0.name, $0.role) = (name, .leaver) } }
        return ChangeMembers {
            $0.specs = removals + [MemberSpec { ($0.name, $0.url) = (new, "http://new:1") }]
        }
    }

    @Test func `a pinned node is neither removed nor drained nor repaired`() {
        var catalogue = Catalogue(nodes: 7)
        catalogue.create("a", on: ["n1", "n2", "n3"])
        #expect(catalogue.remove("n3") == .pinned("a", node: "n3"))
        #expect(catalogue.run(DrainNode { $0.name = "n3" }) == .pinned("a", node: "n3"))
        let state = catalogue.store.keyspace
        var planner = PlacementPlanner(
            state, namespaces: state.namespaces(), silence: [NodeID(3): .seconds(3_600)])
        #expect(planner.plan().isEmpty)
        catalogue.move("a", to: ["n1", "n2", "n4"])
        catalogue.settle("a")
        #expect(catalogue.remove("n3") == nil)
    }

    @Test(arguments: [true, false]) func `a replacement takes the pin over`(isReady: Bool) {
        var catalogue = Catalogue(nodes: 5)
        _ = catalogue.run(PutNamespace { ($0.name, $0.nodes) = ("a", ["n1", "n2", "n3"]) })
        if isReady { catalogue.settle("a") }
        #expect(catalogue.run(replacing("n3", by: "n6")) == nil)
        #expect(catalogue.nodes("a") == ["n1", "n2", "n6"] && catalogue["a"]?.isPinned == true)
    }

    @Test func `one node can't replace two of a pin`() {
        var catalogue = Catalogue(nodes: 6)
        catalogue.create("a", on: ["n1", "n2", "n3", "n4", "n5"])
        #expect(catalogue.run(replacing("n4", "n5", by: "n7")) == .pinned("a", node: "n5"))
    }

    @Test func `an entry of level 5 still moves the pin`() {
        var catalogue = Catalogue(nodes: 4, level: .oldestServed)
        catalogue.create("a", on: ["n1", "n2", "n3"])
        #expect(catalogue.remove("n3") == nil && catalogue.nodes("a") == ["n1", "n2", "n4"])
    }
}
