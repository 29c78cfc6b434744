import Primitives
package import Store

/// The keys that a call has changed, in a form that is small enough to keep for a large import.
package struct ChangedKeys: Sendable {
    private static let maxKeys: Int = 100_000

    private var hashes: [UInt64] = []
    private var deletedRanges: [KeyRange] = []
    /// The number of keys, apart from those in deleted ranges.
    package private(set) var count: Int = 0
    private(set) var byteCount: Int = 0

    package init() {}

    init(unknown count: Int) { self.count = count }

    /// Whether not all keys are known, so that any key may be among them.
    package var isPartial: Bool { hashes.count < count }

    var isEmpty: Bool { count == 0 && deletedRanges.isEmpty }

    package mutating func add(_ key: [UInt8]) {
        count += 1
        guard count <= Self.maxKeys else { return }
        hashes.append(fnv1a(key))
        byteCount += MemoryLayout<UInt64>.size
    }

    package mutating func addDeletion(of range: KeyRange) {
        if let key = range.onlyKey { return add(key) }
        deletedRanges.append(range)
        byteCount += range.start.count + (range.end?.count ?? 0)
    }

    func mayContain(_ key: [UInt8]) -> Bool {
        isPartial || hashes.contains(fnv1a(key)) || deletedRanges.contains { $0.contains(key) }
    }
}
