import API
import Clocks
import Primitives
import Testing

@testable import NodeServices

@Suite struct `Participant state history` {
    private func state(_ time: Int64, bytes: Int = 1) -> ParticipantState {
        let wall = WallTime(milliseconds: time)
        return ParticipantState(
            json: [UInt8](repeating: 49, count: bytes), time: wall, stamp: Stamp(hybrid: HybridTime(wall, 1)))
    }

    private func time(_ milliseconds: Int64, _ counter: UInt16 = 0) -> HybridTime {
        HybridTime(WallTime(milliseconds: milliseconds), counter)
    }

    @Test func `a lookup returns the latest state at or before the given time`() {
        let inboxes = Inboxes(localName: "n1")
        for milliseconds in [10, 20, 30] as [Int64] { #expect(inboxes.publish(state(milliseconds), of: "a")) }
        #expect(inboxes.state(of: "a") == state(30) && inboxes.firstState(of: "a") == state(10))
        #expect(inboxes.state(of: "a", at: time(10)) == nil, "its counter is smaller")
        #expect(inboxes.state(of: "a", at: time(10, 1)) == state(10))
        #expect(inboxes.state(of: "a", at: time(29)) == state(20))
        #expect(inboxes.state(of: "a", at: time(99)) == state(30))
        #expect(inboxes.state(of: "b", at: time(99)) == nil && inboxes.firstState(of: "b") == nil)
        _ = inboxes.close("a")
        #expect(inboxes.state(of: "a", at: time(99)) == nil)
    }

    @Test func `history is limited in count and in bytes, excluding the current state`() {
        var showing = StateHistory()
        for milliseconds in 1...150 as ClosedRange<Int64> { showing.publish(state(milliseconds)) }
        #expect(showing.states.count == StateHistory.maxStates && showing.byteCount == StateHistory.maxStates)
        showing.publish(state(200, bytes: StateHistory.byteLimit))
        #expect(showing.states.count == StateHistory.maxStates)
        showing.publish(state(201, bytes: StateHistory.byteLimit))
        #expect(showing.states.map(\.time.milliseconds) == [200, 201])
        showing.publish(state(202), keepsHistory: false)
        #expect(showing.states == [state(202)] && showing.byteCount == 1)
    }

    @Test func `old states are evicted to make space for a new state`() {
        let inboxes = Inboxes(localName: "n1")
        var count = 0
        // Each has a state and an older one.
        while inboxes.hasCapacity(for: 2 * StateHistory.byteLimit) {
            for time in 1...2 as ClosedRange<Int64> {
                #expect(inboxes.publish(state(time, bytes: StateHistory.byteLimit), of: "p\(count)"))
            }
            count += 1
        }
        #expect(count == Inboxes.byteLimit / StateHistory.byteLimit / 2)
        #expect(inboxes.publish(state(3, bytes: StateHistory.byteLimit), of: "p0"))
        #expect(inboxes.state(of: "p0", at: time(2, 9)) == nil && inboxes.state(of: "p0") != nil)
        #expect(inboxes.publish(state(3, bytes: StateHistory.byteLimit), of: "other"))
        #expect(!inboxes.publish(state(3, bytes: StateHistory.byteLimit), of: "another"))
        #expect(inboxes.state(of: "another") == nil)
    }
}
