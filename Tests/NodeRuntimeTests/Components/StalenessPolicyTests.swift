import API
import Primitives
import Testing

@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct StalenessPolicyTests {
    private let harness: ComponentHarness
    private let clock = LoopClock()
    private let policy: StalenessPolicy

    init() throws {
        harness = try ComponentHarness(members: 3)
        policy = StalenessPolicy(environment: harness.environment, core: harness.core, clock: clock)
        harness.environment.now = clock.now
    }

    private func run(for duration: Instant.TimeAmount, isPaused: Bool) {
        harness.advance(by: duration)
        let now = harness.environment.now
        clock.beginTurn(due: isPaused ? .zero : now, at: now)
    }

    @Test func `a pause does not count as time without a leader`() {
        run(for: .seconds(60), isPaused: true)
        run(for: .seconds(2), isPaused: true)
        #expect(policy.outage(maxLag: nil) == nil)
        run(for: .seconds(3), isPaused: false)
        #expect(policy.outage(maxLag: .seconds(3))?.code == .tooStale)
        run(for: .seconds(2), isPaused: false)
        #expect(policy.outage(maxLag: nil)?.code == .noQuorum)
    }

    @Test func `repeated pauses do not keep clients at a node without a leader`() {
        for _ in 0..<12 { run(for: .seconds(2), isPaused: true) }
        #expect(policy.outage(maxLag: nil)?.code == .noQuorum)
    }
}
