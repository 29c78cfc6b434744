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

    @Test mutating func `the creation sets an owner, which ends with the setting`() {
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

    private func put(_ role: String, owner: String?, from previous: String) -> Store.Operation {
        var condition: SettingCondition = SettingCondition()
        condition.setting = Setting(.role, role)
        condition.owner = owner
        condition.previousOwner = previous
        return Store.Operation.act(PutRole { $0.role = role }).requiring(condition)
    }

    @Test mutating func `of two adoptions from the same owner, only one succeeds`() {
        _ = store.apply(.act(PutRole { $0.role = "r" }), by: "root")
        var results: [Bool] = []
        for (owner, previous) in [(nil, ""), ("a", ""), ("b", ""), (nil, ""), ("b", "a"), ("c", "a")]
            as [(String?, String)]
        {
            results.append(store.apply(put("r", owner: owner, from: previous), by: "root").isCoordination)
        }
        #expect(results == [true, true, false, false, true, false])
        #expect(store.keyspace.ownerLabels(after: nil, limit: 9).map(\.owner) == ["b"])
    }

    @Test mutating func `a user cannot choose its own owner`() {
        store.add("ann", [])
        var condition: SettingCondition = SettingCondition()
        condition.setting = Setting(.user, "ann")
        condition.owner = "a"
        condition.previousOwner = ""
        let adoption: Store.Operation = Store.Operation.act(PutUser { $0.user = "ann" }).requiring(condition)
        let results: [Bool] = [
            store.apply(adoption, by: "ann").isCoordination, store.apply(adoption, by: "root").isCoordination,
        ]
        #expect(results == [false, true])
    }

    @Test mutating func `a transaction applies all its writes or none`() {
        _ = create("r", owner: "a")
        let adoption: Store.Operation = put("r", owner: "b", from: "a")
        let user: Store.Operation = Store.Operation.act(PutUser { ($0.user, $0.roles) = ("u", ["r"]) })
            .naming(Setting(.user, "u"))
        let rejected: Store.Operation = Store.Operation.act(DeleteRole { $0.role = "r" }).naming(
            Setting(.role, "r"))
        var states: [String] = []
        for writes in [
            [adoption, user, rejected], [user, put("r", owner: "b", from: "c")], [adoption, user],
        ] {
            var transaction: AccessTransaction = AccessTransaction()
            transaction.writes = writes.compactMap { AccessTransaction.Write($0) }
            _ = store.apply(.act(transaction), by: "root")
            let owner: String = store.keyspace.owner(of: Setting(.role, "r")) ?? ""
            states.append("\(owner) \(store.keyspace.access.users["u"] != nil)")
        }
        #expect(states == ["a false", "a false", "b true"])
    }

    @Test func `an adoption waits for the upgrade, and a plain update does not`() {
        let old: Keyspace = Keyspace(level: .oldestServed)
        let update: Store.Operation? = old.withoutUnsupportedLabels(put("r", owner: nil, from: ""))
        #expect(update.map(old.lacksSupport(forSettingsIn:)) == false)
        #expect(old.withoutUnsupportedLabels(put("r", owner: "b", from: "")) == nil)
        #expect(old.lacksSupport(forSettingsIn: put("r", owner: "b", from: "")))
    }

    @Test mutating func `labels are listed in pages, to those that may read their settings`() {
        store.add("ann", [])
        for role in ["a", "b", "c"] { _ = create(role, owner: "o") }
        #expect(store.keyspace.ownerLabels(after: "role/a", limit: 1).map(\.cursor) == ["role/b"])
        let visible: Keyspace = store.keyspace.restricted(to: Principal(user: "ann"), with: .read)
        #expect(visible.ownerLabels(after: nil, limit: 9).isEmpty)
    }
}
