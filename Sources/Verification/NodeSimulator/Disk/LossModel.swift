import Primitives
import Simulator

/// Decides which unsynced changes survive one power failure.
struct LossModel {
    enum Loss: String {
        case lostWrite, tornWrite, lostResize, lostCreation, lostRename, lostRemoval
    }

    /// Per million. With one fixed rate, the loss of everything, or of a single sector, would be too rare.
    static let survivalRates: [Int] = [0, 0, 250_000, 500_000, 500_000, 900_000]

    private(set) var losses: [(kind: Loss, path: String)] = []
    private var random: SeededRandom
    private let survivalRate: Int

    init(survivalRate: Int, seed: UInt64) {
        self.survivalRate = survivalRate
        random = SeededRandom(seed: seed)
    }

    mutating func survives() -> Bool { random.happens(survivalRate) }

    mutating func record(_ kind: Loss, at path: String) { losses.append((kind, path)) }
}
