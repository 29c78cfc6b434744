import Platform
import Primitives

/// The keys and values of one report. Their names contain a random ID, so that cleaning up deletes nothing
/// else.
struct Dataset {
    /// Each value starts with this byte, and no key has it. Watchers count it instead of parsing JSON.
    static var valueMarker: UInt8 { UInt8(ascii: "~") }

    let prefix: String
    let taskKind: String
    let values: [[UInt8]]

    init(prefix: String, valueSize: Int) {
        let id = String(Entropy.seed() >> 24 | 1 << 39, radix: 32)
        self.prefix = "\(prefix)\(id)/"
        taskKind = "bench-\(id)"
        var random = SeededRandom(seed: 1)
        values = (0..<16).map { _ in
            [Self.valueMarker]
                + (1..<valueSize).map { _ in UInt8(ascii: "a") + UInt8(random.next(below: 26)) }
        }
    }

    /// The first key after all those with the prefix.
    var end: String { prefix.dropLast() + "0" }

    func key(_ number: Int) -> String { prefix + String(100_000_000 + number) }
}
