extension Array {
    /// Sorts the array and keeps its first `limit` elements, in O(n log limit) time.
    mutating func keepSmallest(_ limit: Int, by precedes: (Element, Element) -> Bool) {
        let minBatch: Int = 64
        var kept: [Element] = []
        var cutoff: Element?
        func trim() {
            kept.sort(by: precedes)
            kept.removeLast(Swift.max(0, kept.count - limit))
        }
        for element in self where cutoff.map({ precedes(element, $0) }) ?? true {
            kept.append(element)
            guard kept.count - limit >= Swift.max(limit, minBatch) else { continue }
            trim()
            cutoff = kept.last
        }
        trim()
        self = kept
    }
}
