import Platform
import Primitives
import Testing

@testable import NodeServices
@testable import NodeSettings
@testable import ReplicaRuntime

@Suite struct DiskSpaceMonitorTests {
    private static let timeout: Instant.TimeAmount = .seconds(30)
    private static let volumeBytes: Int = 1 << 40

    private let harness: ComponentHarness
    private let queues: ReplicaQueues
    private let monitor: DiskSpaceMonitor
    private let budget: DiskBudget = DiskBudget(checkpoint: 0, largestNamespace: 0, relativeSize: 1)

    init() throws {
        harness = try ComponentHarness()
        queues = try ReplicaQueues()
        monitor = DiskSpaceMonitor(
            core: harness.base.core, metrics: harness.base.metrics,
            logWorkers: harness.base.shared.workers.logs(for: harness.base.environment), queues: queues)
    }

    private func usage(free: Int) -> DiskUsage {
        DiskUsage(space: FileSystemSpace(free: free, total: Self.volumeBytes), budget: budget)
    }

    private func awaitMeasurement() -> DiskUsage? {
        var inputs: [ReplicaInput] = []
        queues.mailbox.wait(until: Clock.now() + Self.timeout, into: &inputs)
        guard inputs.count == 1, case .diskMeasured(let usage) = inputs[0] else { return nil }
        return usage
    }

    @Test func `a worker measures the disk, and lists the replica's files while space is low`() throws {
        monitor.isLogShort = true
        monitor.check()
        monitor.check()
        let measured: DiskUsage = try #require(awaitMeasurement())
        #expect(measured.contents != nil && measured.space.total > 0)
    }

    @Test func `a shortage begins and ends with a measurement`() {
        monitor.record(usage(free: 0))
        #expect(monitor.shortage != nil && harness.base.shared.ledger.disk?.space.free == 0)
        monitor.record(nil)
        #expect(monitor.shortage != nil)
        monitor.record(usage(free: budget.needed * 2))
        #expect(monitor.shortage == nil)
    }

    @Test func `another replica's measurement is not relied on if it shows little space`() throws {
        harness.base.shared.ledger.disk = (usage(free: 0).space, harness.environment.now)
        monitor.check()
        #expect(monitor.shortage == nil && awaitMeasurement() != nil)
    }
}
