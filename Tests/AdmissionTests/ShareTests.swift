import Primitives
import Testing

@testable import Admission

@Suite struct ShareTests {
    @Test func `shares stay fair after 18 years of bulk work`() {
        let root = Share()
        let bulk = root.child(.kind(.bulk, resource: nil))
        bulk.activate()
        for _ in 0..<18 * 365 {
            root.firstLeaf { _ in true }?.charge(.seconds(86_400), factor: Priority.bulk.costFactor)
        }
        #expect(root.firstLeaf { _ in true } === bulk)
        root.child(.kind(.ordinary, resource: nil)).activate()
        var bulkTurns = 0
        for _ in 0..<100 {
            let leaf = root.firstLeaf { _ in true }
            let priority: Priority = leaf === bulk ? .bulk : .ordinary
            leaf?.charge(.microseconds(100), factor: priority.costFactor)
            if priority == .bulk { bulkTurns += 1 }
        }
        #expect(bulkTurns == 20)
    }
}
