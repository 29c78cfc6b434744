import Primitives

/// The holders whose leases are too long to delay all locks after a restore.
struct LongHolders: FieldCodable, Equatable {
    struct Holder: FieldCodable, Equatable {
        /// A hash of the lock's name.
        var lock: UInt64 = 0
        /// The lease, and `#` with the fencing token if there is one, separated by a space. Empty for a
        /// key with a time to live of its own, whose client knows neither.
        var proof: String = ""
        var milliseconds: Int64 = 0

        mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&lock)
            try f.hidden(&proof)
            try f.hidden(&milliseconds)
        }

        /// The longest leases are listed, so that the omitted locks wait as briefly as possible. Among
        /// keys the shortest are, because the others are probably data, such as deduplication keys.
        fileprivate var priority: Int64 { proof.isEmpty ? -milliseconds : milliseconds }
    }

    /// Limits a catalogue entry's size.
    private static let maxListed: Int = 256

    /// In descending priority.
    private(set) var listed: [Holder] = []
    /// The locks of all other holders. They share the longest time, and no holder can end it.
    private(set) var omitted: BloomFilter = BloomFilter()
    private(set) var omittedMilliseconds: Int64 = 0

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&listed)
        try f.hidden(&omitted)
        try f.hidden(&omittedMilliseconds)
    }

    var longest: Int64 { listed.reduce(omittedMilliseconds) { max($0, $1.milliseconds) } }

    mutating func insert(_ holder: Holder) {
        // Replicas, backups and an earlier delay name the same holder, of which the longest time counts.
        if let known = listed.firstIndex(where: { $0.lock == holder.lock && $0.proof == holder.proof }) {
            guard listed[known].milliseconds < holder.milliseconds else { return }
            listed.remove(at: known)
        }
        let predecessor: Int? = listed.lastIndex { $0.priority >= holder.priority }
        listed.insert(holder, at: predecessor.map { $0 + 1 } ?? 0)
        guard listed.count > Self.maxListed else { return }
        let last: Holder = listed.removeLast()
        omitted.insert(last.lock)
        omittedMilliseconds = max(omittedMilliseconds, last.milliseconds)
    }

    /// With `isExact`, the omitted holders delay no other lock.
    mutating func insert(contentsOf holders: [Holder], isExact: Bool) {
        let sorted: [Holder] = holders.sorted { $0.priority > $1.priority }
        for holder in sorted.prefix(Self.maxListed) { insert(holder) }
        let rest: ArraySlice<Holder> = sorted.dropFirst(Self.maxListed)
        guard let longest = rest.map(\.milliseconds).max() else { return }
        omittedMilliseconds = max(omittedMilliseconds, longest)
        if isExact { return omitted.insertExactly(rest.map(\.lock)) }
        for holder in rest { omitted.insert(holder.lock) }
    }

    mutating func omit(_ locks: BloomFilter, milliseconds: Int64) {
        guard milliseconds > 0 else { return }
        omitted.formUnion(locks)
        omittedMilliseconds = max(omittedMilliseconds, milliseconds)
    }

    func subtracting(_ known: LongHolders) -> LongHolders {
        var rest: LongHolders = LongHolders()
        for holder in listed where !known.listed.contains(holder) { rest.insert(holder) }
        if omitted != known.omitted { rest.omit(omitted, milliseconds: omittedMilliseconds) }
        return rest
    }

    mutating func formUnion(_ other: LongHolders) {
        for holder in other.listed { insert(holder) }
        omit(other.omitted, milliseconds: other.omittedMilliseconds)
    }
}
