import Primitives

// The event log sorts the changes of a revision by key. If a range transaction wrote in another order, a row
// records that order until the revision is compacted.

extension Keyspace {
    mutating func recordWriteOrder(_ ranges: [KeyRange]) {
        let isSorted = zip(ranges, ranges.dropFirst()).allSatisfy {
            $0.start.lexicographicallyPrecedes($1.start)
        }
        if !isSorted { coordination.set(RowKey(.writeOrder, revision.rawValue), ranges) }
    }

    /// Returns the indices of one revision's changes in the order in which they were written; nil if that is
    /// the order of the keys. The revision history must be complete.
    package func writeOrder(of changes: Range<Int>) -> [Int]? {
        guard changes.count > 1,
            let ranges: [KeyRange] = coordination.value(
                RowKey(.writeOrder, changeRevision(at: changes.lowerBound).rawValue))
        else { return nil }
        var order: [Int] = []
        // Deletions may overlap, and a key belongs to the first of them.
        var isTaken = [Bool](repeating: false, count: changes.count)
        for range in ranges {
            for index in changeIndices(in: range, among: changes)
            where !isTaken[index - changes.lowerBound] {
                isTaken[index - changes.lowerBound] = true
                order.append(index)
            }
        }
        return order
    }

    /// Returns the part of one revision's changes whose keys are in a range.
    package func changeIndices(in range: KeyRange, among changes: Range<Int>) -> Range<Int> {
        func firstIndex(from key: [UInt8]) -> Int {
            var (low, high) = (changes.lowerBound, changes.upperBound)
            while low < high {
                let middle = (low + high) / 2
                if change(at: middle).key.lexicographicallyPrecedes(key) {
                    low = middle + 1
                } else {
                    high = middle
                }
            }
            return low
        }
        let start: Int = firstIndex(from: range.start)
        return start..<max(start, range.end.map(firstIndex) ?? changes.upperBound)
    }
}
