import Primitives

/// Decides what happens to unsynced data in a power failure.
///
/// Each crash first draws its own probability of keeping a sector. With a fixed probability, extreme outcomes
/// such as "all but one sector survive" or "only one survives" would almost never occur.
struct CrashModel {
    enum SectorOutcome { case kept, lost, garbled }

    private(set) var losses = DiskLosses()
    private var random: SeededRandom
    /// The probability that an unsynced sector survives, in sixteenths. `garbleWeight` and `nameKeepWeight`
    /// use the same unit.
    private let sectorKeepWeight: UInt64
    private let garbleWeight: UInt64
    private let nameKeepWeight: UInt64
    /// Whether unsynced directory changes survive in order, as in a journaling file system: a prefix of them
    /// is kept and the rest is lost.
    private let isOrdered: Bool

    /// Draws the probabilities for one crash.
    init(using random: inout SeededRandom, garbling: Bool) {
        var generator = random.split()
        let weights: [UInt64] = [0, 1, 4, 8, 8, 12, 15, 16]
        sectorKeepWeight = weights[Int(generator.next(below: 8))]
        nameKeepWeight = weights[Int(generator.next(below: 8))]
        let garbleWeights: [UInt64] = [0, 0, 2, 6]
        garbleWeight = garbling ? garbleWeights[Int(generator.next(below: 4))] : 0
        isOrdered = generator.next(below: 2) == 0
        self.random = generator
    }

    private init() {
        random = SeededRandom(seed: 0)
        (sectorKeepWeight, garbleWeight, nameKeepWeight, isOrdered) = (0, 0, 0, false)
    }

    /// A crash that loses all unsynced data.
    static let loseAll = CrashModel()

    private mutating func draw(_ weight: UInt64) -> Bool {
        weight > 0 && (weight >= 16 || random.next(below: 16) < weight)
    }

    mutating func nextSectorOutcome() -> SectorOutcome {
        if draw(garbleWeight) {
            losses.sectorsGarbled += 1
            return .garbled
        }
        if draw(sectorKeepWeight) {
            losses.sectorsKept += 1
            return .kept
        }
        losses.sectorsLost += 1
        return .lost
    }

    /// Returns a file's size after the crash, given its last synced size, its cached size and its smallest
    /// size since the sync.
    mutating func size(durable: Int, cached: Int, lowest: Int) -> Int {
        if draw(sectorKeepWeight) { return cached }
        losses.sizesLost += 1
        let low = min(durable, lowest)
        let high = max(durable, cached)
        // A file that grew through several writes may be left with any intermediate size.
        guard sectorKeepWeight > 0, high > low, random.next(below: 4) == 0 else { return durable }
        return low + Int(random.next(below: UInt64(high - low)))
    }

    /// Returns which of a directory's `count` unsynced changes survive.
    mutating func survivingChanges(of count: Int) -> [Bool] {
        var result = [Bool](repeating: false, count: count)
        if isOrdered && nameKeepWeight > 0 {
            let end = Int(random.next(below: UInt64(count + 1)))
            for index in 0..<end { result[index] = true }
        } else {
            for index in 0..<count { result[index] = draw(nameKeepWeight) }
        }
        for isKept in result {
            losses.namesKept += isKept ? 1 : 0
            losses.namesLost += isKept ? 0 : 1
        }
        return result
    }

    /// Returns the contents of a garbled sector: random bytes, a mix of `old` and `new`, zeros, or one
    /// flipped bit.
    mutating func garbled(old: [UInt8], new: [UInt8]) -> [UInt8] {
        var result = new
        switch random.next(below: 4) {
        case 0:
            for index in result.indices { result[index] = UInt8(truncatingIfNeeded: random.next()) }
        case 1:
            let boundary = Int(random.next(below: UInt64(new.count + 1)))
            for index in boundary..<new.count { result[index] = old[index] }
        case 2:
            for index in result.indices { result[index] = 0 }
        default:
            let bit = Int(random.next(below: UInt64(8 * new.count)))
            result[bit / 8] ^= 1 << (bit % 8)
        }
        return result
    }
}
