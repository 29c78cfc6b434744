// Checking recorded operations for linearizability is slow, so it runs on its own thread. The main thread
// waits, and a signal can interrupt that wait.

import Linearizability
import Platform
import Primitives
import Synchronization

/// Checks one history on a background thread.
final class BackgroundChecker: Sendable {
    private let history: History
    private let budget: Int
    private let result = Mutex<(judgement: CombinedVerdict, time: Instant.TimeAmount)?>(nil)
    private let done: EventFD

    /// `budget` is the number of search steps per key.
    private init(_ history: History, budget: Int) throws(SystemError) {
        self.history = history
        self.budget = budget
        done = try EventFD()
    }

    /// Returns the verdicts and the time taken, or nil if a signal arrives first.
    static func check(
        _ history: History, budget: Int, signals: borrowing SignalSource
    ) throws(SystemError) -> (judgement: CombinedVerdict, time: Instant.TimeAmount)? {
        let checker = try BackgroundChecker(history, budget: budget)
        var poller = try Poller()
        try poller.add(checker.done.descriptor, token: 0, for: .read)
        try poller.add(signals.descriptor, token: 1, for: .read)
        _ = try startThread(named: "judge", owning: checker) { $0.run() }
        var ready: [Poller.Ready] = []
        while true {
            poller.wait(until: .never, into: &ready)
            if let result = checker.result.withLock({ $0 }) { return result }
            if ready.contains(where: { $0.token == 1 }), signals.next() != nil { return nil }
        }
    }

    private func run() {
        let start = Clock.now()
        let verdicts = Linearizability.checkHistory(history, budget: budget)
        let time = Clock.now() - start
        result.withLock { $0 = (verdicts, time) }
        done.signal()
    }
}
