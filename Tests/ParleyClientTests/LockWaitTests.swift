import Primitives
import Testing

@testable import Commands

@Suite struct LockWaitTests {
    private let day: Instant.TimeAmount = .seconds(86_400)

    @Test func `a command without a wait queues again each day, with a new idempotency key`() {
        var wait = LockWait(limit: nil, at: .zero)
        var keys: Set<String> = [wait.key]
        for days in 1...3 {
            let endings: [Instant] = [.zero + day * days, .zero + day * days + .seconds(1)]
            let restarts: [Bool] = endings.map { wait.restart(at: $0) }
            #expect(restarts == [true, false])
            keys.insert(wait.key)
        }
        #expect(keys.count == 4 && wait.duration == day)
    }

    @Test func `a wait of a day ends`() {
        var wait = LockWait(limit: day, at: .zero)
        let restarts: Bool = wait.restart(at: .zero + day)
        #expect(!restarts)
    }
}
