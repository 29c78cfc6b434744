// Random distributions for the simulator. They use only integers, because floating point can differ between
// machines and a seed must produce the same run everywhere.

package import Primitives

extension SeededRandom {
    /// Returns a number in `0..<bound`, or 0 if that range is empty.
    package mutating func below(_ bound: Int) -> Int { bound > 0 ? Int(next(below: UInt64(bound))) : 0 }

    /// Returns a uniformly distributed number in the range.
    package mutating func number(in range: ClosedRange<Int>) -> Int {
        range.lowerBound + below(range.upperBound - range.lowerBound + 1)
    }

    /// Returns true with a probability of `perMillion` in a million.
    package mutating func happens(_ perMillion: Int) -> Bool {
        perMillion > 0 && below(1_000_000) < perMillion
    }

    /// Returns true with probability one half.
    package mutating func coinFlip() -> Bool { next() & 1 == 0 }

    /// Returns a uniformly distributed duration between the bounds, inclusive.
    package mutating func duration(_ from: Instant.TimeAmount, _ to: Instant.TimeAmount) -> Instant.TimeAmount
    {
        Instant.TimeAmount(
            nanoseconds: from.nanoseconds + Int64(below(Int(to.nanoseconds - from.nanoseconds) + 1)))
    }

    /// Returns a log-uniformly distributed number in the range, so that each order of magnitude is equally
    /// likely. The lower bound must be positive.
    package mutating func logUniform(_ range: ClosedRange<Int>) -> Int {
        // Returns approximately 16 * log2(number), interpolating linearly between powers of two.
        func logarithm(_ number: Int) -> Int {
            let exponent = 63 - number.leadingZeroBitCount
            let fraction = exponent >= 4 ? number >> (exponent - 4) : number << (4 - exponent)
            return exponent * 16 + (fraction - 16)
        }
        func power(_ logarithm: Int) -> Int {
            let (exponent, fraction) = (logarithm / 16, logarithm % 16 + 16)
            return exponent >= 4 ? fraction << (exponent - 4) : fraction >> (4 - exponent)
        }
        let (low, high) = (logarithm(range.lowerBound), logarithm(range.upperBound))
        let step = number(in: low...max(low, high))
        let (from, upTo) = (power(step), max(power(step), power(step + 1) - 1))
        return min(max(number(in: from...upTo), range.lowerBound), range.upperBound)
    }

    /// Returns a log-uniformly distributed duration between the bounds.
    package mutating func logUniform(_ from: Instant.TimeAmount, _ to: Instant.TimeAmount)
        -> Instant.TimeAmount
    {
        Instant.TimeAmount(nanoseconds: Int64(logUniform(Int(from.nanoseconds)...Int(to.nanoseconds))))
    }

    /// Returns an approximately exponentially distributed duration with this mean, at most 64 times the mean.
    mutating func exponential(_ mean: Instant.TimeAmount) -> Instant.TimeAmount {
        let bits = next()
        // For a uniform u, -ln(u) is exponentially distributed. Compute it as ln 2 * -log2(u) in 16-bit fixed
        // point, approximating the fractional part of the logarithm linearly.
        let zeros = min(bits.leadingZeroBitCount, 48)
        let fraction = (bits << UInt64(zeros + 1)) >> 48
        let logarithm = Int64(zeros + 1) << 16 - Int64(fraction)
        // 45,426 is ln 2 in 16-bit fixed point (ln 2 * 65,536).
        let halved = (mean.nanoseconds * logarithm) >> 16
        return Instant.TimeAmount(nanoseconds: (halved * 45_426) >> 16)
    }

    /// Returns a random element.
    package mutating func pick<Element>(_ elements: [Element]) -> Element { elements[below(elements.count)] }
}
