import Admission
import NodeServices
import Primitives
import Replication
import Store
import Testing

@testable import ReplicaRuntime

/// Plays the root replica's side of the link.
@Suite final class AccessMirrorTests {
    private let root: ComponentHarness
    private let replica: ComponentHarness
    private var sent: [RootRequest] = []
    private lazy var link = RootLink(snapshot: snapshot()) { [unowned self] in sent.append($0) }
    private lazy var mirror = AccessMirror(
        core: replica.base.core, submitter: replica.base.submitter, access: replica.base.shared.access,
        passwords: replica.base.shared.passwords, root: link, namespace: "orders")

    init() throws {
        root = try ComponentHarness()
        replica = try ComponentHarness()
    }

    private func snapshot() -> RootSnapshot {
        RootSnapshot(
            of: root.core, freshness: CatalogueFreshness(at: .zero), servesClients: true)
    }

    @Test func `a verdict reaches its own caller, in the replica's next turn`() throws {
        let pendingBefore = replica.core.pending.count
        var rejected: [String] = []
        for user in ["ann", "bob"] {
            mirror.verify(Redacted([1]), of: user, for: WaitingClient(address: "127.0.0.1") { true }) {
                if case .wrong = $0 { rejected.append(user) }
            }
        }
        guard case .verifyPassword(let id, _, "bob", _, _)? = sent.last else { throw UnexpectedPlan() }
        mirror.receive(.verdict(id: id, .wrong))
        #expect(rejected.isEmpty && mirror.deadline == .zero)
        mirror.advance()
        #expect(rejected == ["bob"])
        #expect(replica.core.pending.count == pendingBefore + 1, "a drain must wait for the other verdict")
    }

    @Test func `a call waits for the version that the root replica reports, but not forever`() throws {
        var hasResumed = false
        mirror.catchUp { _ in hasResumed = true }
        guard case .catchUp(let id)? = sent.last else { throw UnexpectedPlan() }
        mirror.receive(.caughtUp(id: id, accessVersion: 7, failure: nil))
        mirror.advance()
        #expect(!hasResumed)
        replica.advance(by: .seconds(1))
        mirror.advance()
        #expect(hasResumed)
    }
}
