import Platform
import Primitives

/// Measures and trims the process's memory for many replicas, without repeating the work for each.
package final class SharedMemoryGauge {
    private static let trimDelay: Instant.TimeAmount = .seconds(1)
    private static let maxTrimDelay: Instant.TimeAmount = .seconds(5)

    private var sample = (bytes: 0, validUntil: Instant.zero)
    private var nextTrim = Instant.zero
    private var postponement: (since: Instant, until: Instant) = (.zero, .zero)

    package func used() -> Int {
        let now = Clock.now()
        if now >= sample.validUntil { sample = (Memory.used(), now + .milliseconds(2)) }
        return sample.bytes
    }

    /// Lets more memory be freed first. A trim makes a system call for each free gap, and the gaps between
    /// the shards of a namespace merge only when all of them have closed.
    package func postponeTrim() {
        let now: Instant = Clock.now()
        let since: Instant = now < postponement.until + Self.trimDelay ? postponement.since : now
        postponement = (since, min(now + Self.trimDelay, since + Self.maxTrimDelay))
    }

    package var isTrimPostponed: Bool { Clock.now() < postponement.until }

    /// Returns false if it is too early for another trim.
    @discardableResult package func trim() -> Bool {
        let start = Clock.now()
        guard start >= max(nextTrim, postponement.until) else { return false }
        Memory.trim()
        let end = Clock.now()
        // Trimming a large heap is slow, so it may take only a tenth of the event loop's time.
        (nextTrim, sample.validUntil) = (end + (end - start) * 10, .zero)
        return true
    }
}
