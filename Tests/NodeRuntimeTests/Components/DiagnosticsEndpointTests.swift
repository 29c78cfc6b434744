import API
import Diagnostics
import HTTP
import NodeServices
import Primitives
import Replication
import Store
import Testing
import Transport

@testable import NodeRuntime
@testable import ReplicaRuntime

@Suite struct DiagnosticsEndpointTests {
    private func makeEndpoint(_ harness: ComponentHarness, stats: [any DiagnosticCheck] = [])
        -> DiagnosticsEndpoint
    {
        let core = harness.core
        let sources = DiagnosticsCollector.Sources(
            process: { stats }, replica: { [] }, watchers: { (0, 0) }, rejectedConnections: { 0 },
            peerVersion: { _ in nil })
        let collector = DiagnosticsCollector(
            core: harness.base.core, sources: sources,
            observers: DiagnosticsCollector.Observers(
                doctor: harness.base.doctor, metrics: harness.base.metrics, trail: harness.base.trail,
                health: harness.base.health),
            process: DiagnosticsCollector.Process(
                gate: harness.base.gate, datagrams: harness.main.datagrams,
                faultControl: harness.main.faultControl, scheduler: harness.base.shared.scheduler,
                auditFile: harness.base.shared.auditFile))
        let breakdown = MemoryBreakdown(
            counted: core.node.replica.memoryUsage, used: 0,
            caches: core.keyspace.coordination.budget, entryCache: 0, inboxes: 0, responses: 0)
        let endpoint = DiagnosticsEndpoint(
            core: harness.base.core, gate: harness.base.gate, responder: harness.base.responder,
            permissions: harness.base.permissions, collector: collector, memoryBreakdown: { breakdown },
            peers: DiagnosticsEndpoint.Peers(
                peerChannel: harness.base.peerChannel,
                validator: PeerValidator(
                    core: harness.base.core, gate: harness.base.gate, responder: harness.base.responder,
                    submitter: harness.base.submitter), faultControl: harness.main.faultControl))
        return endpoint
    }

    @Test func `a diagnostic source's findings appear in the /doctor response`() throws {
        let harness = try ComponentHarness()
        let endpoint = makeEndpoint(harness, stats: [ClockStats(correction: .seconds(3_600))])
        let (_, handle) = try harness.request(.get, "/doctor")
        endpoint.serve(RequestTraits(), on: handle)
        #expect(harness.transport.text(of: handle).contains("clock_wrong"))
    }

    @Test func `concurrent clients share one query, which ends at its deadline`() throws {
        let harness = try ComponentHarness(members: 3)
        let endpoint = makeEndpoint(harness)
        let handles = try (0..<3).map { _ in try harness.request(.get, "/doctor").1 }
        for handle in handles { endpoint.serve(RequestTraits(), on: handle) }
        try #require(harness.peers.requests.count == 2)
        endpoint.requestClosed(handles[2])

        let query = harness.peers.requests[0]
        #expect(
            endpoint.handleReport(
                .failed(peer: query.peer, batch: query.batch, reason: "refused", reached: false)))
        #expect(
            !endpoint.handleReport(.failed(peer: query.peer, batch: 1, reason: "refused", reached: false)))
        #expect(harness.transport.responses.isEmpty)

        harness.environment.now = endpoint.deadline
        endpoint.expireQuery()
        #expect(handles.map { harness.transport.text(of: $0).contains("node_down") } == [true, true, false])
        #expect(endpoint.deadline == .never)
    }
}
