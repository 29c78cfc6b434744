import Primitives
import Testing

@testable import Store

@Suite struct SettingTests {
    private var store: GuardedStore = GuardedStore()

    init() {
        store.add("ann", [])
    }

    private func condition(_ tags: [UInt64]?, mustMatch: Bool = true) -> SettingCondition {
        SettingCondition {
            $0.setting = Setting(.user, "ann")
            $0.tags = tags
            $0.mustMatch = mustMatch
        }
    }

    private func put(_ user: String = "ann", _ change: (inout PutUser) -> Void) -> Store.Operation {
        var action: PutUser = PutUser(change)
        action.user = user
        return .act(action)
    }

    @Test mutating func `only one of two changes with the same tag is applied`() throws {
        let tag: UInt64 = try #require(store.keyspace.tag(of: Setting(.user, "ann")))
        let change: Store.Operation = put { $0.roles = [] }.requiring(condition([1, tag]))
        #expect(store.apply(change, by: "root").isCoordination)
        #expect(store.apply(change, by: "root") == .rejected(.preconditionFailed(current: nil)))
        let creation: Store.Operation = put { _ in }.requiring(condition(nil, mustMatch: false))
        #expect(store.apply(creation, by: "root") == .rejected(.preconditionFailed(current: nil)))
    }

    @Test mutating func `a conditional change needs its permission, also while authentication is off`() {
        let change: Store.Operation = put { $0.roles = ["admin"] }.requiring(condition(nil))
        #expect(store.apply(change, by: "ann").isDenied)
        _ = store.apply(.act(SetAccessEnabled()), by: "root")
        #expect(store.apply(change, by: "ann").isDenied)
    }

    @Test mutating func `conditions cannot be nested`() {
        let nested: Store.Operation = put { _ in }.requiring(condition(nil)).requiring(condition(nil))
        let payload: [UInt8] = CommandTests.command(nested).encode()
        #expect((try? Command(decoding: payload)) == nil)
    }

    @Test mutating func `repeating a user's settings is no change from level 5`() {
        let repeated: Store.Operation = put("root") { $0.roles = ["admin"] }
        let version: UInt64 = store.keyspace.access.version
        #expect(store.apply(repeated, by: "root").isCoordination)
        #expect(store.keyspace.access.version == version)
        var old: GuardedStore = GuardedStore(level: FormatLevel(4))
        let oldVersion: UInt64 = old.keyspace.access.version
        _ = old.apply(repeated, by: "root")
        #expect(old.keyspace.access.version > oldVersion)
    }

    @Test mutating func `only a write that repeats the preceding one is unchanged`() {
        var requests: [RequestID] = []
        for permits: UInt64 in [1, 1, 2, 1, 1] {
            let write: Store.Operation = .act(PutSemaphore("pool", permits: permits))
            _ = store.apply(write.naming(Setting(.semaphore, "pool")), by: "root")
            requests.append(RequestID(high: 1, low: store.keyspace.appliedIndex.rawValue))
        }
        let unchanged: [Bool] = requests.map(store.keyspace.leftSettingUnchanged)
        #expect(unchanged == [false, true, false, false, true])
    }

    @Test mutating func `a maximum lifetime bounds old and new tokens, and ends with its user`() {
        for id in ["old", "new"] {
            var create: CreateToken = CreateToken { $0.user = "ann" }
            create.token = GuardedStore.token(id)
            _ = store.apply(.act(create), by: "ann")
            if id == "old" { _ = store.apply(put { $0.maxTokenLifetime = 5_000 }, by: "root") }
            #expect(store.keyspace.access.tokens[id]?.expiresAt?.milliseconds == 6_000)
        }
        #expect(Access(store.keyspace.coordination)?.maxTokenLifetime(of: "ann") == 5_000)
        let password: Outcome = store.apply(put { $0.password = Redacted([1]) }, by: "ann")
        let removal: Outcome = store.apply(put { $0.maxTokenLifetime = 0 }, by: "ann")
        #expect(password.denial == .passwordNotAllowed && removal.isDenied)
        _ = store.apply(.act(DeleteUser { $0.user = "ann" }), by: "root")
        #expect(store.keyspace.coordination.count(RowKey(.tokenLifetime)) == 0)
    }

    @Test mutating func `a maximum lifetime cannot lock out the last administrator`() {
        let outcome: Outcome = store.apply(put("root") { $0.maxTokenLifetime = 5_000 }, by: "root")
        #expect(outcome.denial == .lastAdministrator)
        #expect(store.keyspace.access.hasPermanentAdministrator)
        #expect(store.keyspace.access.maxTokenLifetime(of: "root") == nil)
    }
}
