import Platform
import Primitives

/// Measures and trims the process's memory for many replicas, without repeating the work for each.
package final class SharedMemoryGauge {
    private var sample = (bytes: 0, validUntil: Instant.zero)
    private var nextTrim = Instant.zero

    package func used() -> Int {
        let now = Clock.now()
        if now >= sample.validUntil { sample = (Memory.used(), now + .milliseconds(2)) }
        return sample.bytes
    }

    /// Returns false if it is too early for another trim.
    @discardableResult package func trim() -> Bool {
        let start = Clock.now()
        guard start >= nextTrim else { return false }
        Memory.trim()
        let end = Clock.now()
        // Trimming a large heap is slow, so it may take only a tenth of the event loop's time.
        (nextTrim, sample.validUntil) = (end + (end - start) * 10, .zero)
        return true
    }
}
