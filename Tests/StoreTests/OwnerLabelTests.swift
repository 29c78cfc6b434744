import Primitives
import Testing

@testable import Store

@Suite struct OwnerLabelTests {
    private var store: GuardedStore = GuardedStore()

    private mutating func apply(_ action: any Action, to role: String, exists: Bool, owner: String) -> Bool {
        var condition: SettingCondition = SettingCondition()
        condition.setting = Setting(.role, role)
        condition.mustMatch = exists
        condition.owner = owner
        return store.apply(Store.Operation.act(action).requiring(condition), by: "root").isCoordination
    }

    private mutating func create(_ role: String, owner: String) -> Bool {
        apply(PutRole { $0.role = role }, to: role, exists: false, owner: owner)
    }

    @Test mutating func `only the creation sets an owner, which ends with the setting`() {
        let put: PutRole = PutRole { $0.role = "r" }
        let delete: DeleteRole = DeleteRole { $0.role = "r" }
        var results: [Bool] = [create("r", owner: "a"), create("r", owner: "b")]
        results.append(apply(delete, to: "r", exists: true, owner: "b"))
        results.append(apply(delete, to: "r", exists: true, owner: "a"))
        _ = store.apply(.act(put), by: "root")
        results.append(apply(put, to: "r", exists: true, owner: "a"))
        #expect(results == [true, false, false, true, false])
        #expect(store.keyspace.ownerLabels(after: nil, limit: 9).isEmpty)
    }

    @Test mutating func `labels are listed in pages, to those that may read their settings`() {
        store.add("ann", [])
        for role in ["a", "b", "c"] { _ = create(role, owner: "o") }
        #expect(store.keyspace.ownerLabels(after: "role/a", limit: 1).map(\.cursor) == ["role/b"])
        let visible: Keyspace = store.keyspace.restricted(to: Principal(user: "ann"), with: .read)
        #expect(visible.ownerLabels(after: nil, limit: 9).isEmpty)
    }
}
