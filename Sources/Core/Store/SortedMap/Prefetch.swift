import CPrimitives

// Records are scattered across the heap, so a scan would stall on a CPU cache miss at each one. Prefetching
// the next records halves the scan time.

/// CPU cache prefetching.
enum Prefetch {
    /// The number of elements that a scan prefetches ahead.
    static let distance = 8
    /// The number of cache lines to prefetch when only the start of an element is read.
    static let minLines = 2
    /// The maximum number of cache lines to prefetch per element. Prefetching more would evict lines that
    /// were prefetched earlier.
    static let maxLines = 8
    /// The cache lines of a tree node's header and slots. A search would otherwise wait for them in turn.
    static let nodeLines = 17
    /// The cache lines of a typical record.
    static let recordLines = 6

    /// Returns the number of cache lines to prefetch for `count` bytes.
    static func lines(_ count: Int) -> Int { min(max(count / 64 + 1, minLines), maxLines) }

    /// Prefetches the cache lines starting at `address`. Nothing is dereferenced, so any address is safe.
    @inline(__always) static func request(_ address: UnsafeRawPointer, lines: Int = 1) {
        for line in 0..<lines { unsafe parley_prefetch(address + line &* 64) }
    }
}
