import API
import Platform
import Primitives
import Replication
import Store
import Testing

@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct ResourceLimitEnforcerTests {
    private final class Probe {
        var usedMemory = 10 << 20
        var freedMemory = 0
        var published: ResourcePressure?
    }

    private let harness: ComponentHarness
    private let probe = Probe()
    private let resources: ResourceLimitEnforcer

    init() throws {
        harness = try ComponentHarness()
        resources = ResourceLimitEnforcer(
            core: harness.base.core, doctor: harness.base.doctor, submitter: harness.base.submitter,
            diskSpace: DiskSpaceMonitor(
                core: harness.base.core, metrics: harness.base.metrics,
                logWorkers: harness.base.shared.workers.logs(for: harness.base.environment),
                queues: try ReplicaQueues()), publish: { [probe] shortage, _ in probe.published = shortage },
            consumers: ResourceLimitEnforcer.Consumers(
                transport: harness.base.transport, node: harness.base.shared.node,
                buffers: harness.base.buffers, checkpointQueue: WorkQueue(capacity: 4)),
            heap: ResourceLimitEnforcer.Heap(
                measureMemory: { [probe] in probe.usedMemory + probe.freedMemory },
                trimMemory: { [probe] in probe.freedMemory = 0 }))
    }

    private func check() {
        harness.advance(by: ResourceMonitor.checkInterval)
        resources.checkIfDue()
    }

    /// Whether a put is accepted.
    private func put() -> Bool {
        let revision = harness.core.keyspace.revision
        harness.commit(.put(key: [1], value: [2], guard: nil, returnPrevious: false))
        return harness.core.keyspace.revision > revision
    }

    @Test func `writes stop while memory is full, and the peers are informed`() {
        check()
        #expect(put() && resources.shortage == nil)

        probe.usedMemory = 1 << 30
        check()
        #expect(!put())
        #expect(resources.rejectionReason.code == .memoryFull && probe.published?.kind == .memory)
        #expect(harness.takeWarnings().count == 1)

        probe.usedMemory = 10 << 20
        check()
        #expect(put() && probe.published == nil)
    }

    @Test func `clients that have stopped reading are disconnected while memory is full`() {
        check()
        #expect(!harness.transport.hasDroppedReaders)
        probe.usedMemory = 1 << 30
        harness.advance(by: ResourceMonitor.idleCheckInterval)
        check()
        #expect(harness.transport.hasDroppedReaders)
    }

    @Test func `the memory of responses is returned to the kernel after their clients have left`() {
        let responses = 300 << 20
        probe.usedMemory += responses
        harness.transport.bufferedOutput = responses
        check()
        probe.usedMemory -= responses
        (probe.freedMemory, harness.transport.bufferedOutput) = (responses, 0)
        harness.advance(by: .seconds(1))
        check()
        #expect(resources.usedMemory == probe.usedMemory)
    }

    @Test func `output that is not allocated yet does not raise the limit on responses`() {
        check()
        let limit = harness.base.buffers.limit
        harness.transport.bufferedOutput = 300 << 20
        harness.advance(by: .seconds(1))
        check()
        #expect(harness.base.buffers.limit <= limit + probe.usedMemory / 2)
    }

    @Test func `freed memory is trimmed before it makes responses wait`() {
        check()
        let limit = harness.base.buffers.limit
        harness.transport.bufferedOutput = limit / 10 * 9
        probe.usedMemory += harness.transport.bufferedOutput
        probe.freedMemory = limit / 5
        harness.advance(by: .seconds(1))
        check()
        #expect(harness.base.buffers.limit == limit)
    }

    @Test func `an idle node notices a shortage within half a second`() {
        check()
        check()
        probe.usedMemory = 1 << 30
        for _ in 1...5 { check() }
        #expect(resources.shortage?.kind == .memory)
    }

    @Test func `freed memory is trimmed before writes are rejected, even right after another trim`() {
        for _ in 1...2 {
            probe.freedMemory = 1 << 30
            harness.advance(by: .milliseconds(500))
            check()
            #expect(put() && resources.shortage == nil)
        }
    }

    @Test func `a peer's resource pressure blocks writes until its report expires`() {
        let shortage = ResourcePressure(kind: .memory, node: "n2", current: 99 << 20, threshold: 100 << 20)
        resources.recordPeerStatus(Array(shortage.query.utf8), from: NodeID(2))
        check()
        #expect(resources.shortage?.node == "n2" && !put())
        harness.advance(by: ResourceMonitor.reportTTL)
        check()
        #expect(resources.shortage == nil && put())
    }
}
