import Primitives
import Reservations
import Testing

@testable import Admission

@Suite struct NodeLoadTests {
    private let first = TestScheduler()

    private func secondLoop() -> NodeScheduler {
        let second = NodeScheduler(
            meter: CostMeter(now: { [first] in first.now }, cpuTime: { .zero }), memoryLimit: 64 << 20,
            reads: ManualExecutor(), passwords: ManualExecutor(), first: first.node)
        first.node.others = { [LoopLoad(of: second)] }
        return second
    }

    private func request(from address: String, on node: NodeScheduler) {
        node.beginTurn(at: first.now)
        CallScheduler(namespace: "orders", node: node).begin(Ticket(client: ClientInfo(address: address))) {}
    }

    @Test func `a client of several event loops is one flow, until the window has passed`() {
        request(from: "a", on: first.node)
        first.now = .zero + .seconds(3)
        let second = secondLoop()
        for address in ["a", "a", "b"] { request(from: address, on: second) }
        for node in [first.node, second] { node.beginTurn(at: .zero + .seconds(7)) }
        let flows = first.node.load.flows
        #expect(flows.all.map(\.usage.requests) == [3, 1] && flows.window == .seconds(7))
        for node in [first.node, second] { node.beginTurn(at: .zero + .seconds(60)) }
        #expect(first.node.load.flows.all.isEmpty)
    }

    @Test func `a queue may use the memory that the others leave, and always an equal share`() {
        let second = secondLoop()
        func fill(_ node: NodeScheduler) -> Int {
            let calls = CallScheduler(namespace: "orders", node: node)
            while node.queue.removed.isEmpty {
                let ticket = Ticket(client: ClientInfo(address: "a"))
                calls.enqueue(AnyQueueableCall(ticket, isOpen: { true }, refuse: { _ in }), .ordinary) {}
            }
            return (node.jobCount - 1) * Job.overheadBytes
        }
        #expect(fill(second) == 4 << 20)
        #expect(fill(first.node) == 2 << 20)
        for node in [first.node, second] { node.close() }
    }

    @Test func `unread responses count against their client on every event loop`() {
        var unsent = 50 << 20
        let nodes = [first.node, secondLoop()]
        let calls = nodes.map { CallScheduler(namespace: "orders", node: $0) }
        func hasMemory(_ address: String) -> Bool {
            calls[1].hasMemory(for: Ticket(client: ClientInfo(address: address)), bytes: 1 << 20)
        }
        first.node.responses.limit = 100 << 20
        var output = Reservation()
        output.hold(50 << 20, in: first.node.responses.buffers.responses)
        defer { output.release() }
        let stalled = Ticket(client: ClientInfo(address: "a"))
        calls[0].begin(stalled) {}
        calls[0].trackResponse(of: stalled) { unsent }
        #expect(!hasMemory("a") && hasMemory("b"))
        unsent = 0
        #expect(first.node.deadline == first.node.now + .milliseconds(10), "a loop polls scarce memory")
        #expect(hasMemory("a"))
    }

    @Test func `all event loops have one limit for responses`() {
        let second = secondLoop()
        first.node.responses.limit = 1_000
        #expect(second.responses.limit == 1_000)
    }
}
