/// A small, fast pseudo-random generator (SplitMix64, Steele, Lea and Flood 2014) whose sequence depends only
/// on the seed.
///
/// It has its own mapping from bits to ranges, because the standard library's may change between toolchains
/// and a seed must always reproduce its run.
public struct SeededRandom: Sendable, Equatable {
    private var state: UInt64

    /// Creates a generator from `seed`.
    public init(seed: UInt64) { state = seed }

    /// The next 64 bits.
    public mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var z = state
        z = (z ^ z >> 30) &* 0xbf58_476d_1ce4_e5b9
        z = (z ^ z >> 27) &* 0x94d0_49bb_1331_11eb
        return z ^ z >> 31
    }

    /// Returns a number in `0..<bound` (Lemire's multiplication; bias below 2^-32 for bounds below 2^32).
    /// `bound` must not be zero.
    public mutating func next(below bound: UInt64) -> UInt64 {
        precondition(bound > 0)
        return next().multipliedFullWidth(by: bound).high
    }

    /// Returns a random duration in `range`.
    public mutating func next(in range: Range<Instant.TimeAmount>) -> Instant.TimeAmount {
        let width = UInt64(range.upperBound.nanoseconds - range.lowerBound.nanoseconds)
        return Instant.TimeAmount(nanoseconds: range.lowerBound.nanoseconds + Int64(next(below: width)))
    }

    /// Returns an independent generator, so that draws for one purpose don't affect another.
    public mutating func split() -> SeededRandom { SeededRandom(seed: next()) }
}
