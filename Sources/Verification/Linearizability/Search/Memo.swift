import Primitives

/// Remembers the dead ends of the search. Each consists of the model's state, the completed ("required")
/// operations applied, and the operations with unknown outcomes ("optional") applied. The same point with
/// more optional operations applied is also a dead end.
///
/// Required operations are sorted by call time, so the bitset of applied ones starts with a long run of ones.
/// That run is not stored.
struct Memo {
    /// A bitset stored from word `first` on. Earlier words are all ones and later words all zeros.
    struct Window {
        var first: Int
        var words: ArraySlice<UInt64>
    }

    private struct Entry {
        var hash: UInt64
        var state: Int32
        var first: Int32
        var count: Int32
        var words: Int
        /// The offset in `arena` of this entry's newest set of applied operations with unknown outcomes, or
        /// -1 if there is none.
        var used: Int
    }

    private let usedCount: Int
    private var entries: [Entry] = []
    /// A linear-probing hash table of 1-based indices into `entries`. Its length is a power of two.
    private var table = [UInt32](repeating: 0, count: 1024)
    /// Storage for the bitsets of applied operations. An entry may have several sets of operations with
    /// unknown outcomes. They form a linked list, in which each set is preceded by the offset of the next.
    private var arena: [UInt64] = []

    /// `usedCount` is the number of 64-bit words in a bitset of operations with unknown outcomes.
    init(usedCount: Int) { self.usedCount = usedCount }

    /// The number of memoized states.
    var count: Int { entries.count }

    /// Records a search state. Returns false if the same state was already reached using the same operations
    /// with unknown outcomes, or a subset of them.
    mutating func insert(_ state: Int32, hash: UInt64, done: Window, used: [UInt64]) -> Bool {
        if 2 * entries.count >= table.count { grow() }
        let hash = hash ^ mixed(UInt64(UInt32(bitPattern: state)))
        var slot = Int(truncatingIfNeeded: hash) & (table.count - 1)
        while table[slot] != 0 {
            let index = Int(table[slot]) - 1
            if matches(entries[index], state, hash, done) { return add(used, to: index) }
            slot = (slot + 1) & (table.count - 1)
        }
        let entry = Entry(
            hash: hash, state: state, first: Int32(done.first), count: Int32(done.words.count),
            words: arena.count, used: -1)
        arena.append(contentsOf: done.words)
        entries.append(entry)
        table[slot] = UInt32(entries.count)
        return add(used, to: entries.count - 1)
    }

    private func matches(_ entry: Entry, _ state: Int32, _ hash: UInt64, _ done: Window) -> Bool {
        guard entry.hash == hash, entry.state == state, Int(entry.first) == done.first,
            Int(entry.count) == done.words.count
        else { return false }
        for (offset, word) in done.words.enumerated() where arena[entry.words + offset] != word {
            return false
        }
        return true
    }

    /// Adds the set `used` to the entry at `index`. Returns false if the entry already has a subset of it.
    private mutating func add(_ used: [UInt64], to index: Int) -> Bool {
        var slot = entries[index].used
        while slot >= 0 {
            var isSubset = true
            for (offset, word) in used.enumerated() where arena[slot + 1 + offset] & ~word != 0 {
                isSubset = false
                break
            }
            if isSubset { return false }
            slot = Int(Int64(bitPattern: arena[slot]))
        }
        let next = Int64(entries[index].used)
        entries[index].used = arena.count
        arena.append(UInt64(bitPattern: next))
        arena.append(contentsOf: used)
        return true
    }

    private mutating func grow() {
        table = [UInt32](repeating: 0, count: 2 * table.count)
        for (index, entry) in entries.enumerated() {
            var slot = Int(truncatingIfNeeded: entry.hash) & (table.count - 1)
            while table[slot] != 0 { slot = (slot + 1) & (table.count - 1) }
            table[slot] = UInt32(index + 1)
        }
    }
}

/// Mixes the bits of a number with the SplitMix64 finalizer.
func mixed(_ number: UInt64) -> UInt64 {
    var generator = SeededRandom(seed: number)
    return generator.next()
}
