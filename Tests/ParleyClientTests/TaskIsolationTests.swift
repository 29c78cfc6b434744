import ParleyClient
import Testing

struct TaskIsolationTests {
    private let isolation = TaskIsolation()
    private let start = ContinuousClock.now

    /// One slot runs a task, and another has released a task that must run alone.
    init() {
        #expect(isolation.enter(at: start) && isolation.enter(at: start))
        #expect(!isolation.admit(needsIsolation: true, at: start))
        isolation.leave()
        #expect(!isolation.enter(at: start))
    }

    @Test func `slots take turns until an ordinary task arrives`() {
        for needsIsolation in [true, true, false] {
            isolation.leave()
            #expect(isolation.enter(at: start))
            #expect(isolation.admit(needsIsolation: needsIsolation, at: start))
            #expect(isolation.enter(at: start) != needsIsolation)
        }
    }

    @Test func `a long task delays the others only for a while`() {
        let later = start + .seconds(6)
        #expect(isolation.enter(at: later) && isolation.enter(at: later))
        #expect(isolation.admit(needsIsolation: true, at: later))
        #expect(!isolation.admit(needsIsolation: true, at: later))
        #expect(!isolation.enter(at: later + .seconds(6)))
        isolation.finishIsolatedTask(at: later)
        #expect(isolation.enter(at: later + .seconds(6)))
    }
}
