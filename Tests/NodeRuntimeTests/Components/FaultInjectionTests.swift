import API
import HTTP
import Messaging
import Primitives
import Replication
import Testing
import Transport

@testable import NodeRuntime
@testable import NodeServices
@testable import NodeSettings
@testable import ReplicaRuntime

@Suite struct FaultInjectionTests {
    private let harness: ComponentHarness
    private let injector: FaultInjector
    private let endpoint: FaultEndpoint
    private let peer: NodeID

    init() throws {
        harness = try ComponentHarness(members: 2)
        peer = harness.environment.memberList.peers[0].id
        let control = FaultControl()
        injector = FaultInjector(
            core: harness.base.core, peerChannel: harness.base.peerChannel, control: control)
        endpoint = FaultEndpoint(
            core: harness.base.core, peerChannel: harness.base.peerChannel, tracer: harness.base.tracer,
            responder: harness.base.responder, faultControl: control, injector: injector)
    }

    @discardableResult private func setFault(_ effect: String, to name: String = "n2") throws -> RequestHandle
    {
        let (request, handle) = try harness.request(
            .put, "/faults/links/n1/\(name)?ttl=10s", fields: [("Content-Type", "application/json")],
            body: effect)
        guard case .fault(let plan) = request.plan else { throw UnexpectedPlan() }
        endpoint.serve(plan, on: handle)
        return handle
    }

    private func isSentAtOnce() -> Bool {
        injector.allowsSending(harness.core.node.envelope([], 0, to: peer)) { _ in
            Issue.record("no copy expected")
        }
    }

    @Test func `a blocked link drops batches until the fault expires`() throws {
        #expect(isSentAtOnce())
        try setFault(#"{"block":true}"#)
        #expect(!isSentAtOnce() && !injector.isCut(from: peer))
        harness.environment.now = injector.deadline
        injector.runTimers()
        #expect(isSentAtOnce() && injector.deadline == .never)
    }

    @Test func `the client gets its response when all peers have replied`() throws {
        let handle = try setFault(#"{"block":true}"#)
        let order = try #require(harness.peers.requests.first)
        #expect(order.url.hasSuffix("/peer/faults") && harness.status(of: handle) == nil)
        #expect(endpoint.handleReport(.responded(peer: peer, batch: order.batch, status: 200, body: [])))
        #expect(harness.transport.text(of: handle).contains(#"["n1","n2"]"#))
    }

    @Test func `a fault for an unknown member changes nothing`() throws {
        #expect(harness.status(of: try setFault(#"{"block":true}"#, to: "n9")) == 404)
        #expect(harness.peers.requests.isEmpty && isSentAtOnce())
    }
}
