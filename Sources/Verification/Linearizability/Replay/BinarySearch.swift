// Binary search in sorted arrays.

extension [UInt64] {
    /// Returns the index of the first element greater than `number`. The array must be sorted.
    func partitionIndex(above number: UInt64) -> Int { partitionIndex { $0 > number } }
}

extension Array {
    /// Returns the index of the first element that satisfies the predicate. All later elements must satisfy
    /// it too.
    func partitionIndex(where predicate: (Element) -> Bool) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if predicate(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
