// Ordered iteration. Nodes are shared between copies and cannot link to their siblings, so a cursor keeps the
// path from the root.

extension SortedMap {
    /// A position in a map, or beyond one of its ends. It must not outlive the map.
    @unsafe struct Cursor {
        private var path: [(node: NodeView, slot: Int)] = unsafe []
        private let root: NodeView
        /// The current leaf.
        private(set) var leaf: NodeView
        /// The slot in the leaf. It is out of range if the cursor is beyond an end.
        var slot = 0

        init(_ map: borrowing SortedMap) {
            unsafe root = unsafe NodeView(map.root)
            unsafe leaf = unsafe root
            unsafe slot = -1
        }

        /// The current element, unretained, or nil if the cursor is beyond either end of the map.
        var element: Unmanaged<Element>? {
            guard unsafe slot >= 0, unsafe slot < leaf.count else { return nil }
            return unsafe SortedMap.element(leaf.reference(slot))
        }

        /// The current element's key, or nil if the cursor is beyond either end of the map.
        var searchKey: SearchKey? {
            guard unsafe slot >= 0, unsafe slot < leaf.count else { return nil }
            return unsafe SortedMap.searchKey(leaf.reference(slot))
        }

        /// Moves to the first element that is not before `target`.
        mutating func seek(atOrAfter target: SearchKey) {
            unsafe descend(to: target)
            if unsafe slot == leaf.count { _ = unsafe nextLeaf() }
        }

        /// Moves to the element with this key and returns it, if it exists. No search is needed if it is the
        /// next element.
        mutating func find(_ target: SearchKey) -> Unmanaged<Element>? {
            if unsafe element != nil { unsafe next() }
            if unsafe isAt(target) { return unsafe element }
            unsafe seek(atOrAfter: target)
            return unsafe isAt(target) ? element : nil
        }

        private func isAt(_ target: SearchKey) -> Bool {
            unsafe searchKey.map { unsafe SearchKey.compare($0, target) == 0 } ?? false
        }

        /// Moves to the last element before `target`, or to the last of all if `target` is nil.
        mutating func seek(before target: SearchKey?) {
            if let target = unsafe target { unsafe descend(to: target) } else { unsafe descendToEnd() }
            unsafe slot -= 1
            if unsafe slot < 0 { _ = unsafe previousLeaf() }
        }

        mutating func next() {
            unsafe slot += 1
            if unsafe slot == leaf.count { _ = unsafe nextLeaf() }
            unsafe prefetch(slot + Prefetch.distance)
        }

        mutating func previous() {
            unsafe slot -= 1
            if unsafe slot < 0 { _ = unsafe previousLeaf() }
            unsafe prefetch(slot - Prefetch.distance)
        }

        /// Prefetches an upcoming element of the leaf.
        private func prefetch(_ upcoming: Int) {
            guard upcoming >= 0, unsafe upcoming < leaf.count else { return }
            unsafe Prefetch.request(leaf.reference(upcoming), lines: Prefetch.minLines)
        }

        private mutating func descend(to target: SearchKey) {
            unsafe path.removeAll(keepingCapacity: true)
            unsafe leaf = unsafe root
            while unsafe !leaf.isLeaf {
                let index = unsafe SortedMap.childIndex(leaf, target)
                unsafe path.append((leaf, index))
                unsafe leaf = unsafe leaf.child(index)
            }
            unsafe slot = unsafe SortedMap.lowerBound(leaf, target).slot
        }

        private mutating func descendToEnd() {
            unsafe path.removeAll(keepingCapacity: true)
            unsafe leaf = unsafe root
            while unsafe !leaf.isLeaf {
                unsafe path.append((leaf, leaf.count - 1))
                unsafe leaf = unsafe leaf.child(leaf.count - 1)
            }
            unsafe slot = unsafe leaf.count
        }

        /// Moves to the first slot of the next leaf, or beyond the end if there is none.
        mutating func nextLeaf() -> Bool {
            var level = unsafe path.count - 1
            while level >= 0, unsafe path[level].slot + 1 >= path[level].node.count { level -= 1 }
            guard level >= 0 else {
                unsafe slot = unsafe leaf.count
                return false
            }
            unsafe path.removeLast(path.count - 1 - level)
            unsafe path[level].slot += 1
            unsafe leaf = unsafe path[level].node.child(path[level].slot)
            while unsafe !leaf.isLeaf {
                unsafe path.append((leaf, 0))
                unsafe leaf = unsafe leaf.child(0)
            }
            unsafe slot = 0
            return true
        }

        /// Moves to the last slot of the previous leaf, or before the start if there is none.
        mutating func previousLeaf() -> Bool {
            var level = unsafe path.count - 1
            while level >= 0, unsafe path[level].slot == 0 { level -= 1 }
            guard level >= 0 else {
                unsafe slot = -1
                return false
            }
            unsafe path.removeLast(path.count - 1 - level)
            unsafe path[level].slot -= 1
            unsafe leaf = unsafe path[level].node.child(path[level].slot)
            while unsafe !leaf.isLeaf {
                unsafe path.append((leaf, leaf.count - 1))
                unsafe leaf = unsafe leaf.child(leaf.count - 1)
            }
            unsafe slot = unsafe leaf.count - 1
            return true
        }
    }

    /// Calls `body` with each element from `start` up to but excluding `end`, until it returns false. The
    /// elements are borrowed from the map. Bounds are checked once per leaf. `lines` is the number of cache
    /// lines to prefetch per element.
    func scan(
        from start: SearchKey, to end: SearchKey?, descending: Bool = false, lines: Int = Prefetch.minLines,
        _ body: (Element) -> Bool
    ) {
        unsafe withExtendedLifetime(root) {
            guard descending else {
                _ = unsafe Self.ascend(NodeView(root), from: start, to: end, lines: lines, body)
                return
            }
            var cursor = unsafe Cursor(self)
            unsafe cursor.seek(before: end)
            while unsafe cursor.slot >= 0 {
                let first = unsafe Self.lowerBound(cursor.leaf, start).slot
                let slots = unsafe first..<max(first, cursor.slot + 1)
                guard unsafe Self.walk(cursor.leaf, slots, step: -1, lines: lines, body) else { return }
                if unsafe first > 0 || !cursor.previousLeaf() { return }
            }
        }
    }

    /// Scans a subtree, and returns whether the scan continues. Unlike a cursor, recursion allocates nothing.
    private static func ascend(
        _ node: NodeView, from start: SearchKey?, to end: SearchKey?, lines: Int, _ body: (Element) -> Bool
    ) -> Bool {
        if unsafe node.isLeaf {
            let first: Int = unsafe start.map { unsafe lowerBound(node, $0).slot } ?? 0
            let last: Int = unsafe limit(of: node, end)
            return unsafe walk(node, first..<max(first, last), step: 1, lines: lines, body)
                && last == node.count
        }
        let first: Int = unsafe start.map { unsafe childIndex(node, $0) } ?? 0
        for slot in unsafe first..<node.count {
            let bound: SearchKey? = unsafe slot == first ? start : nil
            guard unsafe ascend(node.child(slot), from: bound, to: end, lines: lines, body) else {
                return false
            }
        }
        return true
    }

    /// Calls `body` with a leaf's elements, forwards or backwards. Returns false if `body` stops the scan.
    @inline(__always) private static func walk(
        _ leaf: NodeView, _ slots: Range<Int>, step: Int, lines: Int, _ body: (Element) -> Bool
    ) -> Bool {
        var slot = step > 0 ? slots.lowerBound : slots.upperBound - 1
        for distance in 0..<min(Prefetch.distance, slots.count) {
            unsafe Prefetch.request(leaf.reference(slot + distance * step), lines: lines)
        }
        var remaining = slots.count
        while remaining > 0 {
            if remaining > Prefetch.distance {
                unsafe Prefetch.request(leaf.reference(slot + Prefetch.distance * step), lines: lines)
            }
            guard unsafe element(leaf.reference(slot))._withUnsafeGuaranteedRef(body) else { return false }
            slot += step
            remaining -= 1
        }
        return true
    }

    /// Returns the number of a leaf's slots before `end`.
    static func limit(of leaf: NodeView, _ end: SearchKey?) -> Int {
        guard let end = unsafe end else { return unsafe leaf.count }
        return unsafe lowerBound(leaf, end).slot
    }

    /// Returns the number of elements from `start` up to but excluding `end`. It reads only the leaf sizes
    /// and the elements next to the bounds.
    func count(from start: SearchKey, to end: SearchKey?, upTo limit: Int = .max) -> Int {
        unsafe withExtendedLifetime(root) {
            unsafe Self.count(in: NodeView(root), from: start, to: end, upTo: limit)
        }
    }

    private static func count(
        in node: NodeView, from start: SearchKey?, to end: SearchKey?, upTo maximum: Int
    ) -> Int {
        if unsafe node.isLeaf {
            let first: Int = unsafe start.map { unsafe lowerBound(node, $0).slot } ?? 0
            return unsafe max(0, limit(of: node, end) - first)
        }
        let first: Int = unsafe start.map { unsafe childIndex(node, $0) } ?? 0
        let last: Int = unsafe end.map { unsafe childIndex(node, $0) } ?? node.count - 1
        var total: Int = 0
        var slot: Int = first
        while slot <= last, total <= maximum {
            let child: NodeView = unsafe node.child(slot)
            if unsafe child.isLeaf, slot != first, slot != last {
                total += unsafe child.count
            } else {
                total += unsafe count(
                    in: child, from: slot == first ? start : nil, to: slot == last ? end : nil,
                    upTo: maximum - total)
            }
            slot += 1
        }
        return total
    }
}
