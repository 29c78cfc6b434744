import Primitives
import Reservations
import Testing

@testable import Admission

/// The requests of one address.
private final class Source {
    private(set) var waits: [Int64] = []
    private(set) var rejections: [Overload] = []
    var isOpen = true
    private let address: String
    private let test: TestScheduler
    private let calls: CallScheduler

    init(_ address: String, in namespace: String = "default", on test: TestScheduler) {
        self.address = address
        self.test = test
        calls = CallScheduler(namespace: namespace, node: test.node)
    }

    var served: Int { waits.count }

    func call() -> AnyQueueableCall {
        AnyQueueableCall(
            Ticket(client: ClientInfo(address: address)), isOpen: { [self] in isOpen },
            refuse: { [self] in if case .overloaded(let reason) = $0 { rejections.append(reason) } })
    }

    func send(_ count: Int, cost: Int = 1, _ priority: Priority = .ordinary, until deadline: Instant = .never)
    {
        let start = test.now
        for _ in 0..<count {
            let call = call()
            call.ticket.deadline = deadline
            calls.enqueue(call, priority) { [self] in
                waits.append((test.now - start).milliseconds)
                test.now = test.now + .milliseconds(cost)
            }
        }
    }
}

@Suite struct SchedulerTests {
    private let test = TestScheduler()
    private let heavy: Source
    private let light: Source

    init() {
        heavy = Source("heavy", on: test)
        light = Source("light", on: test)
    }

    private func run(milliseconds: Int, beforeEachTurn: () -> Void = {}) {
        let end = test.now + .milliseconds(milliseconds)
        while test.now < end {
            let start = test.now
            beforeEachTurn()
            test.turn()
            test.now = max(test.now, start + NodeScheduler.contendedBudget)
        }
    }

    @Test func `a turn is bounded, and a burst is served whole and in order`() {
        heavy.send(1_500, cost: 4)
        test.turn()
        #expect(heavy.served == 1 && test.node.deadline == .zero)
        run(milliseconds: 6_000)
        #expect(heavy.served == 1_500 && heavy.rejections.isEmpty && test.node.deadline == .never)
    }

    @Test func `sources get equal time, whatever their requests cost`() {
        heavy.send(500, cost: 5)
        light.send(600)
        run(milliseconds: 1_000)
        #expect(abs(heavy.served * 5 - light.served) <= 5)
    }

    @Test func `a namespace gains nothing from having more sources`() {
        for number in 0..<9 { Source("\(number)", in: "crowd", on: test).send(100) }
        light.send(600)
        run(milliseconds: 1_000)
        #expect(abs(light.served - 500) <= 2)
    }

    @Test func `a renewal overtakes other sources`() {
        for number in 0..<500 { Source("\(number)", on: test).send(1) }
        light.send(1, .renewal)
        test.turn()
        #expect(light.waits == [0])
    }

    @Test func `a flood of renewals gains no larger share`() {
        heavy.send(600, .renewal)
        for number in 0..<9 { Source("\(number)", on: test).send(150, .bulk) }
        run(milliseconds: 1_000)
        #expect(95...112 ~= heavy.served)
    }

    @Test func `sustained overload is shed at its source, and ends with its cause`() {
        var turns = 0
        run(milliseconds: 6_000) {
            turns += 1
            heavy.send(3)
            if turns % 20 == 0 { light.send(1) }
        }
        #expect(light.rejections.isEmpty && light.served == 300 && light.waits.allSatisfy { $0 <= 2 })
        #expect(Set(heavy.rejections) == [.sustained] && heavy.waits.suffix(4_000).allSatisfy { $0 < 300 })
        #expect(test.node.monitor.overload?.source.source == .address("heavy"))
        run(milliseconds: 600)
        #expect(test.node.jobCount == 0)
        run(milliseconds: 62_000)
        #expect(test.node.monitor.overload == nil)
    }

    @Test func `clients that wait for each response are not shed`() {
        var sent = 0
        run(milliseconds: 10_000) {
            heavy.send(heavy.served + 1_500 - sent)
            sent = heavy.served + 1_500
        }
        #expect(heavy.rejections.isEmpty && heavy.served == 10_000)
    }

    @Test func `a full queue rejects the source that has the most`() {
        heavy.send(3_000)
        light.send(500)
        run(milliseconds: 3_000)
        #expect(light.served == 500 && Set(heavy.rejections) == [.memory])
        #expect(heavy.served + heavy.rejections.count == 3_000)
    }

    @Test func `no work is done for an expired or cancelled request`() {
        heavy.send(100, until: test.now + .milliseconds(10))
        light.send(100)
        light.isOpen = false
        run(milliseconds: 20)
        #expect(heavy.served == 10 && heavy.rejections.count == 90 && light.served == 0)
    }

    @Test func `identical reads share only a result that began after they arrived`() {
        var state = 0
        var results: [Int] = []
        for _ in 0..<4 {
            state += 1
            let work = PoolWork<Int>(key: "list") { { [state] in state } }
            test.calls.offload(heavy.call(), work) { results.append($0) }
        }
        test.finishJobs()
        #expect(results == [1, 4, 4, 4] && test.executor.jobCount == 2 && test.calls.pendingCount == 0)
    }

    @Test func `a source that does not read waits, and leaves memory to the others`() {
        var unsent = Reservation()
        var hasRun = false
        let stalled = heavy.call()
        test.node.responses.limit = 100 << 20
        unsent.hold(50 << 20, in: test.node.responses.buffers.responses)
        test.calls.awaitMemory(stalled, bytes: 1 << 20) { hasRun = true }
        test.calls.trackResponse(of: stalled.ticket) { unsent.bytes }
        test.turn()
        #expect(!hasRun && test.node.deadline > test.now)
        #expect(test.calls.hasMemory(for: light.call().ticket, bytes: 20 << 20))
        unsent.release()
        #expect(test.node.deadline == .zero)
        test.turn()
        #expect(hasRun)
    }

    @Test func `a page gets a quarter of the free memory while it is rendered`() {
        test.node.responses.limit = 100 << 20
        let rendering = test.node.responses.buffers.rendering
        var (granted, reserved) = (0, 0)
        let work = PoolWork<Int>(key: nil, responseBytes: 1 << 20, upTo: 64 << 20) { bytes in
            (granted, reserved) = (bytes, rendering.used)
            return { 0 }
        }
        test.calls.offload(heavy.call(), work) { _ in }
        #expect(granted == 25 << 20 && reserved == granted)
    }

    @Test func `a write that scans many keys delays only its own source`() {
        let ticket = heavy.call().ticket
        test.calls.begin(ticket) {
            test.calls.recordWrite(1, .init(count: 1, bytes: 50), scannedKeys: 100_000, at: .zero)
        }
        let own = test.calls.writeRequirement(of: test.calls.flow(of: ticket), .ordinary)
        #expect(!own.isMet())
        #expect(test.calls.writeRequirement(of: test.calls.flow(of: light.call().ticket), .ordinary).isMet())
        test.calls.writes.recordOutcome(1, isCommitted: true, at: .zero)
        #expect(own.isMet())
    }

    @Test func `rows are encoded before more are read`() {
        var steps = ""
        for _ in 0..<3 {
            test.calls.offload(heavy.call(), PoolWork { { "r" } }) {
                steps += $0
                var encoding = PoolWork<String> { { "e" } }
                encoding.retainedBytes = 1
                test.calls.offload(heavy.call(), encoding) { steps += $0 }
            }
        }
        test.finishJobs()
        #expect(steps == "rerere")
    }

    @Test(arguments: [(400, "heavy"), (2, "light")])
    func `rejections are blamed on another source only if it is busy`(cost: Int, source: String) {
        test.calls.begin(heavy.call().ticket) { test.now = test.now + .milliseconds(cost) }
        light.send(20, until: test.now)
        run(milliseconds: 300)
        #expect(test.node.monitor.overload?.source.source == .address(source))
    }

    @Test func `rejections are not blamed on a source that only hashes passwords`() {
        for _ in 0..<40 {
            test.node.passwords.submit(PoolWork { { true } }, for: heavy.call(), owner: test.calls) { _ in }
            #expect(test.hasher.finishJob())
        }
        light.send(20, until: test.now)
        run(milliseconds: 300)
        #expect(test.node.monitor.overload?.source.source == .address("light"))
    }

    @Test func `the number of flows is limited, and idle ones are forgotten`() {
        let table = FlowTable(at: .zero)
        let held = table.flow(of: .user("ann"), in: "a")
        for number in 0..<20_000 { _ = table.flow(of: .address("\(number)"), in: "a") }
        #expect(table.all.count == FlowTable.maxFlows + 1)
        table.advance(to: .zero + .seconds(10))
        #expect(table.all.count == 1 && table.flow(of: .user("ann"), in: "a") === held)
    }
}
