import Primitives
import Testing

@testable import Store

/// A test element: a key, and a number that distinguishes elements with the same key.
final class Word {
    let bytes: [UInt8]
    let mark: Int
    init(_ bytes: [UInt8], mark: Int = 0) {
        self.bytes = bytes
        self.mark = mark
    }
}

enum ByWord: SortOrder {
    static func searchKey(of word: Word) -> SearchKey {
        // The array lives as long as the element, and its storage does not move unless it is mutated.
        SearchKey(word.bytes.withUnsafeBytes { $0 })
    }
}

extension SortedMap where Order == ByWord {
    func get(_ bytes: [UInt8]) -> Word? {
        bytes.withUnsafeBytes { find(SearchKey($0))?.takeUnretainedValue() }
    }

    @discardableResult mutating func remove(_ bytes: [UInt8]) -> Word? {
        bytes.withUnsafeBytes { remove(at: SearchKey($0)) }
    }

    func words(from start: [UInt8] = [], to end: [UInt8]? = nil, descending: Bool = false) -> [[UInt8]] {
        var found: [[UInt8]] = []
        KeyRange(start: start, end: end).withSearchKeys { start, end in
            scan(from: start, to: end, descending: descending) {
                found.append($0.bytes)
                return true
            }
        }
        return found
    }

    /// Checks every node's order, prefixes, common bytes, separators, depth and size.
    func check() -> String? {
        var depths: [Int] = []
        var total = 0
        let problem = SortedMap.check(NodeView(root), isRoot: true, depth: 0, &depths, &total)
        if let problem { return problem }
        if Set(depths).count > 1 { return "leaves at depths \(depths)" }
        return total == count ? nil : "\(total) elements, but count is \(count)"
    }

    private static func check(
        _ node: NodeView, isRoot: Bool, depth: Int, _ depths: inout [Int], _ total: inout Int
    ) -> String? {
        if node.count > node.capacity { return "too full" }
        if !isRoot && node.count < (node.isLeaf ? 1 : 2) { return "too empty" }
        for slot in node.firstKeyedSlot..<max(node.firstKeyedSlot, node.count) {
            let text = searchKey(in: node, slot).text
            if !text.starts(with: node.commonBytes) { return "common bytes are not common" }
            if SearchKey.prefix(of: text, skipping: node.common) != node.prefix(slot) {
                return "wrong prefix"
            }
            if slot > node.firstKeyedSlot,
                SearchKey.compare(searchKey(in: node, slot - 1), searchKey(in: node, slot)) >= 0
            {
                return "out of order"
            }
        }
        if node.isLeaf {
            depths.append(depth)
            total += node.count
            return nil
        }
        for slot in 0..<node.count {
            let child = node.child(slot)
            if let problem = check(child, isRoot: false, depth: depth + 1, &depths, &total) { return problem }
            let ends = (edge(child, first: true), edge(child, first: false))
            if slot > 0, SearchKey.compare(node.separatorKey(slot), ends.0) > 0 {
                return "separator too high"
            }
            if slot + 1 < node.count, SearchKey.compare(node.separatorKey(slot + 1), ends.1) <= 0 {
                return "separator too low"
            }
        }
        return nil
    }

    private static func edge(_ node: NodeView, first: Bool) -> SearchKey {
        var node = node
        while !node.isLeaf { node = node.child(first ? 0 : node.count - 1) }
        return searchKey(node.reference(first ? 0 : node.count - 1))
    }
}

/// Calls `body` with every permutation of `elements` (Heap's algorithm).
func forEachPermutation(_ elements: [Int], _ body: ([Int]) -> Void) {
    var elements = elements
    func permute(_ count: Int) {
        if count <= 1 { return body(elements) }
        for index in 0..<count {
            permute(count - 1)
            elements.swapAt(count % 2 == 0 ? index : 0, count - 1)
        }
    }
    permute(elements.count)
}

@Suite struct SortedMapTests {
    /// Keys that are prefixes of each other, that end in zeros, and that differ late.
    static let keys: [[UInt8]] = [
        [], [0], [0, 0], [1], Array("aaaaaaaaaaaaaaaa".utf8), Array("aaaaaaaaaaaaaaaab".utf8),
        Array("aaaaaaaaaaaaaaaab".utf8) + [0], [255],
    ]

    @Test(arguments: [(2, 4), (3, 4), (4, 5)])
    func `every order of insertion and then of deletion keeps a valid tree`(leaf: Int, inner: Int) {
        let indices = Array(0..<6)
        forEachPermutation(indices) { insertion in
            var map = SortedMap<ByWord>(leafCapacity: leaf, innerCapacity: inner)
            for index in insertion { map.insert(Word(Self.keys[index])) }
            let problem = map.check()
            if problem != nil || map.words() != Array(Self.keys[0..<6]) {
                Issue.record("\(insertion): \(problem ?? "wrong words")")
            }
            // All pairs of insertion and deletion orders would be 518,400 cases. The first and last deletions
            // matter most, so use rotations instead.
            for turn in 0..<6 {
                var copy = map
                for step in 0..<6 {
                    let index = insertion[(turn + step * 5) % 6]
                    if copy.remove(Self.keys[index]) == nil { Issue.record("\(insertion) lost \(index)") }
                    if let problem = copy.check() { Issue.record("\(insertion), \(turn): \(problem)") }
                }
                if copy.count != 0 || map.count != 6 { Issue.record("counts after \(insertion)") }
            }
        }
    }

    @Test(arguments: [(2, 4), (3, 4), (5, 4)])
    func `every order of deletion empties a deep tree`(leaf: Int, inner: Int) {
        // 24 elements make three levels, and the seven deleted ones are spread across the tree.
        var full = SortedMap<ByWord>(leafCapacity: leaf, innerCapacity: inner)
        let keys = (0..<24).map { Array("key".utf8) + [UInt8($0)] }
        for key in keys { full.insert(Word(key)) }
        #expect(full.check() == nil)
        forEachPermutation([0, 1, 2, 11, 12, 23]) { order in
            var map = full
            for index in order { map.remove(keys[index]) }
            if let problem = map.check() { Issue.record("\(order): \(problem)") }
            if map.count != 18 { Issue.record("\(order): count \(map.count)") }
        }
        #expect(full.words() == keys)
        #expect(full.check() == nil)
    }

    @Test(arguments: [(2, 4, 1), (3, 5, 2), (8, 8, 3), (64, 64, 4)])
    func `a map matches a reference model while copies of it are held`(leaf: Int, inner: Int, seed: Int) {
        var random = TestRandom(seed: UInt64(seed))
        var map = SortedMap<ByWord>(leafCapacity: leaf, innerCapacity: inner)
        var model: [[UInt8]: Int] = [:]
        var copies: [(map: SortedMap<ByWord>, words: [[UInt8]])] = []
        for step in 0..<3000 {
            let key = random.key()
            // Phases of growth and of shrinking.
            if random.below(10) < (step / 500 % 2 == 0 ? 7 : 3) {
                let old = map.insert(Word(key, mark: step))
                if old?.mark != model.updateValue(step, forKey: key) { Issue.record("replaced at \(step)") }
            } else {
                let old = map.remove(key)
                if old?.mark != model.removeValue(forKey: key) { Issue.record("removed at \(step)") }
            }
            if map.get(key)?.mark != model[key] { Issue.record("found at \(step)") }
            guard step % 100 == 0 else { continue }
            let words = model.keys.sorted { $0.lexicographicallyPrecedes($1) }
            if let problem = map.check() { Issue.record("step \(step): \(problem)") }
            #expect(map.words() == words)
            let (a, b) = (random.key(), random.key())
            let inside = words.filter { KeyRange(start: a, end: b).contains($0) }
            #expect(map.words(from: a, to: b) == inside)
            #expect(map.words(from: a, to: b, descending: true) == inside.reversed())
            let count = KeyRange(start: a, end: b).withSearchKeys { map.count(from: $0, to: $1) }
            #expect(count == inside.count)
            copies.append((map, words))
            if copies.count > 5 { copies.remove(at: random.below(5)) }
            for copy in copies { #expect(copy.map.words() == copy.words) }
        }
    }

    @Test(arguments: [(2, 4), (3, 4), (5, 4), (64, 64)])
    func `removing a range leaves the other elements and copies intact`(leaf: Int, inner: Int) {
        let keys: [[UInt8]] = (0..<300).map { (number: Int) -> [UInt8] in
            Array("key".utf8) + [UInt8(number / 256), UInt8(number % 256)]
        }
        var full = SortedMap<ByWord>(leafCapacity: leaf, innerCapacity: inner)
        for key in keys { full.insert(Word(key)) }
        let ranges = [(0, 300), (0, 1), (299, 300), (0, 299), (1, 300), (17, 17), (40, 260), (100, 103)]
        for (first, end) in ranges {
            var map = full
            let removed = KeyRange(start: keys[first], end: end < 300 ? keys[end] : nil).withSearchKeys {
                map.removeAll(from: $0, to: $1, inPartsOf: 3).joined().map { $0.takeRetainedValue().bytes }
            }
            #expect(removed == Array(keys[first..<end]))
            #expect(map.words() == Array(keys[..<first] + keys[end...]))
            if let problem = map.check() { Issue.record("\(first)..<\(end): \(problem)") }
        }
        #expect(full.words() == keys && full.check() == nil)
    }

    @Test(arguments: [2, 3, 5, 64], [1, 5, 9, 10])
    func `bulk removal of elements found with a cursor leaves the others intact`(
        capacity: Int, tenths: UInt64
    ) {
        let keys = (0..<600).map { [UInt8(ascii: "k"), UInt8($0 / 256), UInt8($0 % 256)] }
        var full = SortedMap<ByWord>(leafCapacity: capacity, innerCapacity: max(4, capacity))
        for key in keys { full.insert(Word(key)) }
        var random = SeededRandom(seed: tenths)
        let chosen = keys.filter { _ in random.next() % 10 < tenths }
        var cursor = SortedMap<ByWord>.Cursor(full)
        // Some of the searched keys do not exist.
        let found = chosen.flatMap { $0[2] % 4 == 3 ? [$0, $0 + [0]] : [$0] }
            .compactMap { key in key.withUnsafeBytes { cursor.find(SearchKey($0)) } }
        var map = full
        map.removeAll(found)
        #expect(found.map { $0.takeRetainedValue().bytes } == chosen)
        #expect(map.words() == keys.filter { !chosen.contains($0) })
        #expect(map.check() == nil)
        #expect(full.words() == keys && full.check() == nil)
    }

    @Test(arguments: [2, 3, 5, 64], [1, 2, 3, 7])
    func `bulk insertion gives the same order as inserting one by one`(capacity: Int, step: Int) {
        let keys = (0..<600).map { [UInt8(ascii: "k"), UInt8($0 / 256), UInt8($0 % 256)] }
        let late = keys.indices.filter { $0 % step == 0 && !(200..<300).contains($0) }
        var map = SortedMap<ByWord>(leafCapacity: capacity, innerCapacity: max(4, capacity))
        for index in keys.indices where !late.contains(index) { map.insert(Word(keys[index])) }
        let before = map
        map.insertAll(late.map { Unmanaged.passRetained(Word(keys[$0])) })
        #expect(map.words() == keys)
        #expect(map.check() == nil)
        #expect(before.count == keys.count - late.count && before.check() == nil)
    }

    @Test(arguments: [2, 3, 5, 64], [0, 1, 2, 3, 7, 8, 9, 100, 1000])
    func `a map built in bulk equals one filled one by one`(capacity: Int, count: Int) {
        var builder = SortedMap<ByWord>.Builder(leafCapacity: capacity, innerCapacity: max(4, capacity))
        let keys = (0..<count).map { [UInt8(ascii: "k"), UInt8($0 / 256), UInt8($0 % 256)] }
        for key in keys {
            let accepted = builder.append(Word(key))
            #expect(accepted)
        }
        var map = builder.finish()
        #expect(map.check() == nil)
        #expect(map.words() == keys)
        for key in keys.reversed() { map.remove(key) }
        #expect(map.count == 0)
        #expect(map.check() == nil)
    }

    @Test func `a bulk build rejects out-of-order and duplicate keys`() {
        var builder = SortedMap<ByWord>.Builder()
        let results = [[1], [2], [2], [1], [3]].map { builder.append(Word($0)) }
        #expect(results == [true, true, false, false, true])
    }

    @Test func `ascending insertion fills the leaves`() {
        var map = SortedMap<ByWord>(leafCapacity: 8, innerCapacity: 8)
        for number in 0..<80 { map.insert(Word([UInt8(number)])) }
        #expect(map.check() == nil)
        var leaf = NodeView(map.root)
        while !leaf.isLeaf { leaf = leaf.child(0) }
        #expect(leaf.count == 8)
    }

    @Test func `firstSlot finds the lower bound of a prefix in any slot range of a node`() {
        var random = TestRandom(seed: 9)
        for count in 0...64 {
            let node = TreeNode.make(isLeaf: true, capacity: 64)
            let view = NodeView(node)
            // Small numbers produce duplicates. The last few are the maximum value.
            var prefixes = (0..<count).map { _ in UInt64(random.below(max(1, count))) * 2 + 1 }.sorted()
            for index in prefixes.indices.suffix(random.below(3)) { prefixes[index] = .max }
            for (slot, prefix) in prefixes.enumerated() { view.setPrefix(slot, prefix) }
            for _ in 0..<60 {
                let low = random.below(count + 1)
                let range = low..<(low + random.below(count - low + 1))
                let wanted = [UInt64(random.below(2 * count + 3)), 0, .max][min(2, random.below(20))]
                let expected = range.first { prefixes[$0] >= wanted } ?? range.upperBound
                let found = view.firstSlot(in: range, notBelow: wanted)
                if found != expected { Issue.record("\(wanted) in \(range) of \(prefixes): \(found)") }
            }
        }
    }

    /// Without the first key, the common prefix would be stripped.
    @Test(arguments: [[], [0], [255]] as [[UInt8]])
    func `keys with equal, maximal prefixes are distinguished`(first: [UInt8]) {
        var map = SortedMap<ByWord>(leafCapacity: 16, innerCapacity: 4)
        let keys = [first] + (0..<120).map { [UInt8](repeating: 255, count: 8 + $0 / 40) + [UInt8($0)] }
        for step in keys.indices { map.insert(Word(keys[step * 50 % keys.count])) }
        #expect(map.check() == nil)
        let sorted = keys.sorted { $0.lexicographicallyPrecedes($1) }
        #expect(map.words() == sorted)
        for (index, key) in sorted.enumerated() {
            if map.get(key)?.bytes != key { Issue.record("\(key) is lost") }
            if map.get(key + [0]) != nil { Issue.record("\(key) is found in another's place") }
            if map.words(from: key + [0]).first != sorted.dropFirst(index + 1).first {
                Issue.record("what follows \(key)")
            }
        }
        for key in keys { map.remove(key) }
        #expect(map.count == 0 && map.check() == nil)
    }

    @Test func `elements are freed with the last map that holds them`() {
        weak var probe: Word?
        var copy: SortedMap<ByWord>?
        do {
            var map = SortedMap<ByWord>(leafCapacity: 2, innerCapacity: 4)
            for number in 0..<50 {
                let word = Word([UInt8(number)])
                if number == 20 { probe = word }
                map.insert(word)
            }
            copy = map
            for number in 0..<50 { map.remove([UInt8(number)]) }
            #expect(probe != nil)
        }
        #expect(copy?.count == 50)
        copy = nil
        #expect(probe == nil)
    }
}
