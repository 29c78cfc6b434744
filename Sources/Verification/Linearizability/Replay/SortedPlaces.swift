// Binary search in sorted arrays.

extension [UInt64] {
    /// Returns the index of the first element greater than `number`. The array must be sorted.
    func firstPlace(above number: UInt64) -> Int { firstPlace { $0 > number } }
}

extension Array {
    /// Returns the index of the first element that satisfies the predicate. All later elements must satisfy
    /// it too.
    func firstPlace(where isSo: (Element) -> Bool) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if isSo(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
