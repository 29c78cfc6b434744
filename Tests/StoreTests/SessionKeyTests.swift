import Primitives
import Testing

@testable import Store

@Suite struct SessionKeyTests {
    private let key = Array("k".utf8)

    private func locked(at level: FormatLevel = .newest) -> Keyspace {
        var keyspace = Keyspace(level: level)
        keyspace.apply(.act(CreateSession { $0.session.id = "s" }))
        var step = KeyOperation(.lock, key)
        step.session = "s"
        keyspace.apply(.act(ApplyKeyOperations([step])))
        keyspace.grant("a")
        return keyspace
    }

    @Test(arguments: [LeaseChoice.dedicated(milliseconds: 1_000), .existing("a")])
    func `a locked key takes no other lease`(choice: LeaseChoice) {
        var keyspace = locked()
        let revision = keyspace.revision
        #expect(keyspace.put("k", "1", under: choice) == .rejected(.coordination(.lockedBySession)))
        let step = Transaction.Step.leasedPut(key: key, value: [], returnPrevious: false, lease: choice)
        let outcome = keyspace.apply(.transaction(Transaction(then: [step])))
        #expect(outcome == .rejected(.transaction(.step(at: [0], .lockedBySession))))
        #expect(keyspace.revision == revision && keyspace.leases(limit: 9).count == 2)
    }

    @Test(arguments: [LeaseChoice.current, .existing("s")])
    func `a put can name the session`(choice: LeaseChoice) {
        var keyspace = locked()
        keyspace.put("k", "1", under: choice)
        #expect(keyspace.text() == "k=1" && keyspace.lease(ofKey: "k") == "s")
    }

    @Test func `old entries ignore the lease`() {
        var keyspace = locked(at: .oldestServed)
        keyspace.put("k", "1", under: .existing("a"))
        #expect(keyspace.text() == "k=1" && keyspace.lease(ofKey: "k") == "s")
    }
}
