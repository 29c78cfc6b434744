import Primitives
import Testing

@testable import Store

@Suite struct KeyRangeSetTests {
    private func subtract(_ parts: [KeyRange], _ other: KeyRange) -> [KeyRange] {
        guard !other.isEmpty else { return parts }
        var outside = [KeyRange(start: [], end: other.start)]
        if let end = other.end { outside.append(KeyRange(start: end, end: nil)) }
        return parts.flatMap { outside.map($0.intersection) }.filter { !$0.isEmpty }
    }

    @Test func `overlaps and gaps agree with a comparison to every member`() {
        var random = SeededRandom(seed: 39)
        func key() -> [UInt8] { (0..<random.next(below: 4)).map { _ in UInt8(random.next(below: 4)) } }
        func range() -> KeyRange {
            switch random.next(below: 12) {
            case 0: KeyRange(start: key(), end: nil)
            case 1...3: KeyRange(start: key(), end: key())
            default: .only(key())
            }
        }
        for _ in 0..<200 {
            var (set, members) = (KeyRangeSet(), [KeyRange]())
            for _ in 0..<20 {
                let next = range()
                #expect(set.overlaps(next) == members.contains(where: next.overlaps), "\(next) in \(members)")
                #expect(set.gaps(in: next) == members.reduce([next].filter { !$0.isEmpty }, subtract))
                set.insert(next)
                members.append(next)
            }
        }
    }
}
