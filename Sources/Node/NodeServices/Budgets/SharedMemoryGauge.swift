import Platform
import Primitives
import Synchronization

/// Measures and trims the process's memory for many replicas, without repeating the work for each.
package final class SharedMemoryGauge: Sendable {
    private static let sampleLifetime: Instant.TimeAmount = .milliseconds(2)
    private static let trimDelay: Instant.TimeAmount = .seconds(1)
    private static let maxTrimDelay: Instant.TimeAmount = .seconds(5)

    private struct State {
        var sample: (bytes: Int, validUntil: Instant) = (0, .zero)
        var nextTrim: Instant = .zero
        var postponement: (since: Instant, until: Instant) = (.zero, .zero)
    }

    private let state: Mutex<State> = Mutex(State())

    package func used() -> Int {
        let now: Instant = Clock.now()
        let sample: (bytes: Int, validUntil: Instant) = state.withLock { $0.sample }
        guard now >= sample.validUntil else { return sample.bytes }
        let bytes: Int = Memory.used()
        state.withLock { $0.sample = (bytes, now + Self.sampleLifetime) }
        return bytes
    }

    /// Lets more memory be freed first. A trim makes a system call for each free gap, and the gaps between
    /// the shards of a namespace merge only when all of them have closed.
    package func postponeTrim() {
        let now: Instant = Clock.now()
        state.withLock { state in
            let since: Instant =
                now < state.postponement.until + Self.trimDelay ? state.postponement.since : now
            state.postponement = (since, min(now + Self.trimDelay, since + Self.maxTrimDelay))
        }
    }

    package var isTrimPostponed: Bool { Clock.now() < state.withLock { $0.postponement.until } }

    /// Returns false if it is too early for another trim, or one is running.
    @discardableResult package func trim() -> Bool {
        let start: Instant = Clock.now()
        let isDue: Bool = state.withLock { state in
            guard start >= max(state.nextTrim, state.postponement.until) else { return false }
            state.nextTrim = .never
            return true
        }
        guard isDue else { return false }
        Memory.trim()
        let end: Instant = Clock.now()
        state.withLock { state in
            // Trimming a large heap is slow, so it may take only a tenth of an event loop's time.
            state.nextTrim = end + (end - start) * 10
            state.sample.validUntil = .zero
        }
        return true
    }
}
