import Primitives

/// A fingerprint of a search state, made of two independent hashes. Different states collide with probability
/// 2^-128.
struct StateFingerprint: Hashable {
    private var one: UInt64 = 0
    private var other: UInt64 = 0

    /// Adds a component to the fingerprint, or removes it if already present (XOR).
    mutating func toggle(_ component: UInt64, kind: UInt64) {
        one ^= mixed(component &* 0x9E37_79B9_7F4A_7C15 &+ kind)
        other ^= mixed(mixed(component) ^ (kind &+ 1) &* 0xD6E8_FEB8_6659_FD93)
    }

    /// Replaces the state of a key.
    mutating func change(_ key: Int, from old: ExactKey?, to new: ExactKey?) {
        if let old { toggle(old.digest(key), kind: 2) }
        if let new { toggle(new.digest(key), kind: 2) }
    }
}

extension ExactKey {
    fileprivate func digest(_ key: Int) -> UInt64 {
        var sum = mixed(UInt64(bitPattern: value.code) ^ (value.isNumber ? 1 << 63 : 0))
        for part in [revision, created, version, UInt64(key)] { sum = mixed(sum &+ part) }
        return sum
    }
}

/// The search states that are known dead ends. Identical writes with unknown outcomes form a class, and each
/// dead end records how many writes of each class were used. The same state with at least as many used in
/// every class is also a dead end.
///
/// Classes on unrelated keys count too, because such a write could fill a missing revision and so free
/// another write for later.
struct DeadEndCache {
    private struct Entry {
        /// The classes of identical writes from which at least one write was used.
        var classes: [Int32]
        var used: [UInt16]
    }

    private var states: [StateFingerprint: [Entry]] = [:]
    /// The number of stored integers, as a measure of memory use.
    private(set) var size = 0

    /// Records a dead end.
    mutating func insert(_ state: StateFingerprint, used: [UInt16]) {
        let classes = used.indices.filter { used[$0] > 0 }
        let entry = Entry(classes: classes.map { Int32($0) }, used: classes.map { used[$0] })
        states[state, default: []].append(entry)
        size += 2 * classes.count + 32
    }

    /// Returns whether a state is a known dead end.
    func contains(_ state: StateFingerprint, used: [UInt16]) -> Bool {
        states[state]?.contains { entry in
            zip(entry.classes, entry.used).allSatisfy { used[Int($0)] >= $1 }
        } ?? false
    }
}
