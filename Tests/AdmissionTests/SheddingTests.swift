import Primitives
import Store
import Testing

@testable import Admission

@Suite struct SheddingTests {
    private let node = TestNode()

    private func advance(reviews: Int) {
        for _ in 0..<reviews {
            node.scheduler.now = node.scheduler.now + Backlog.reviewInterval
            node.scheduler.turn()
        }
    }

    /// Fills the queue of the test's user with slow jobs, until it sheds.
    private func overload(requiring requirement: Requirement? = nil) {
        let call = AnyQueueableCall(node.send(), isOpen: { true }, refuse: { _ in })
        let clock = node.scheduler
        for _ in 0..<5 {
            for _ in 0..<30 {
                clock.calls.enqueue(call, .ordinary, requiring: requirement) {
                    clock.now = clock.now + .milliseconds(2)
                }
            }
            advance(reviews: 1)
        }
        _ = node.send()
    }

    @Test func `a call that has timed out in its socket is not started, unless it is a renewal`() {
        let timely = node.send { $0.socketWait = .seconds(29) }
        let late = node.send { $0.socketWait = .seconds(31) }
        let renewal = node.send {
            $0.socketWait = .seconds(31)
            $0.declaredClass = .renewal
        }
        node.scheduler.turn()
        #expect([timely, late, renewal].map(\.outcome) == ["served", "overloaded", "served"])
    }

    @Test(arguments: [false, true], [false, true])
    func `a late relayed write is served if it may renew, unless such writes are shed`(
        mayRenew: Bool, areRenewalsShed: Bool
    ) {
        let room = Requirement(on: node.scheduler) { true }
        let renewals = node.scheduler.calls.requirement(ofPossibleRenewal: room)
        overload(requiring: areRenewalsShed ? renewals : room)
        let put = node.send {
            $0.socketWait = .seconds(31)
            $0.mayWrite = true
            $0.relayedNamespace = "default"
            $0.relayRequirement = room
            $0.hasRenewalRoute = mayRenew
        }
        advance(reviews: 1)
        #expect(put.outcome == (mayRenew && !areRenewalsShed ? "served" : "overloaded"))
    }

    @Test(arguments: [100, LeaseTraffic.maxBytes])
    func `a late renewal is recognized by its operation`(size: Int) {
        let renewal = node.send {
            $0.socketWait = .seconds(31)
            $0.mayWrite = true
            $0.hasRenewalRoute = true
            $0.size = size
            $0.operation = .act(RevokeLease(id: "a"))
        }
        node.scheduler.turn()
        #expect(renewal.outcome == "served")
    }

    @Test func `calls that expire in their sockets mean overload only if that goes on`() {
        func sendLate() -> [Bool] {
            let calls = (0..<20).map { _ in node.send { $0.socketWait = .seconds(31) } }
            advance(reviews: 1)
            return calls.map(\.isExcess)
        }
        #expect(!sendLate().contains(true))
        advance(reviews: 3)
        #expect(node.scheduler.node.monitor.overload == nil)
        #expect((0..<4).map { _ in sendLate().contains(true) } == [false, false, true, true])
        #expect(node.scheduler.node.monitor.overload != nil)
    }

    @Test func `an excess call occupies its connection for a second, but not beyond its deadline`() {
        overload()
        let multiplexed = node.send()
        let held = node.send { $0.occupiesConnection = true }
        let hurried = node.send {
            $0.occupiesConnection = true
            $0.deadline = node.scheduler.now + .milliseconds(300)
        }
        #expect(multiplexed.outcome == "overloaded" && multiplexed.isExcess)
        node.scheduler.turn()
        #expect(hurried.outcome == "overloaded")
        advance(reviews: 3)
        #expect(held.outcome == "waiting")
        advance(reviews: 1)
        #expect(held.outcome == "overloaded")
    }

    @Test(arguments: [100, LeaseTraffic.maxBytes], [false, true])
    func `an overloading client's large write is parsed only on a renewal route`(size: Int, hasRoute: Bool) {
        overload(requiring: Requirement(on: node.scheduler.calls.writes) { true })
        let renewal = node.send {
            $0.socketWait = .seconds(31)
            $0.mayWrite = true
            $0.hasRenewalRoute = hasRoute
            $0.size = size
            $0.operation = .act(RevokeLease(id: "a"))
        }
        advance(reviews: 1)
        #expect(renewal.outcome == (size == 100 || hasRoute ? "served" : "overloaded"))
    }

    @Test func `an excess call does not occupy a scarce connection`() {
        overload()
        #expect(node.send(isScarce: true) { $0.occupiesConnection = true }.outcome == "overloaded")
    }

    @Test func `the rejections of a transport are counted`() {
        _ = node.send { $0.earlierRejections = 7 }
        #expect(node.scheduler.node.monitor.rejections == [.sustained: 7])
    }
}
