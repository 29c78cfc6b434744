// Bulk-loads a map from sorted elements, bottom-up.

extension SortedMap {
    /// Builds a map from elements in ascending order.
    struct Builder: Sendable {
        private let leafCapacity, innerCapacity: Int
        /// The number of elements to put in each leaf. It is below the capacity, so that the first insertions
        /// do not split every leaf.
        private let fillTarget: Int
        /// The finished leaves. `nonisolated(unsafe)` is safe because a `TreeNode` is mutated only if it is
        /// uniquely referenced.
        nonisolated(unsafe) private var leaves: [TreeNode] = []
        /// The leaf that is being filled. `nonisolated(unsafe)` is safe because a `TreeNode` is mutated only
        /// if it is uniquely referenced.
        nonisolated(unsafe) private var leaf: TreeNode
        private var count = 0

        init(leafCapacity: Int = 64, innerCapacity: Int = 64) {
            self.leafCapacity = leafCapacity
            self.innerCapacity = innerCapacity
            fillTarget = max(1, leafCapacity * 7 / 8)
            unsafe leaf = TreeNode.make(isLeaf: true, capacity: leafCapacity)
        }

        /// The last element appended, or nil if there is none.
        var last: Element? {
            let view = unsafe NodeView(leaf)
            guard unsafe view.count > 0 else { return nil }
            return unsafe withExtendedLifetime(leaf) {
                unsafe SortedMap.element(view.reference(view.count - 1)).takeUnretainedValue()
            }
        }

        /// Appends an element. Returns false unless it sorts after the previous one.
        mutating func append(_ element: Element) -> Bool {
            if unsafe NodeView(leaf).count == fillTarget { startLeaf() }
            if unsafe !isKnownUniquelyReferenced(&leaf) { unsafe leaf = unsafe leaf.copy() }
            let view = unsafe NodeView(leaf)
            if unsafe view.count > 0 {
                let previous = unsafe SortedMap.searchKey(view.reference(view.count - 1))
                guard unsafe SearchKey.compare(previous, Order.searchKey(of: element)) < 0 else {
                    return false
                }
            } else if let before = unsafe leaves.last.map({ unsafe NodeView($0) }) {
                let previous = unsafe SortedMap.searchKey(before.reference(before.count - 1))
                guard unsafe SearchKey.compare(previous, Order.searchKey(of: element)) < 0 else {
                    return false
                }
            }
            unsafe view.setReference(view.count, Unmanaged.passRetained(element).toOpaque())
            unsafe view.count += 1
            count += 1
            return true
        }

        private mutating func startLeaf() {
            unsafe SortedMap.refresh(NodeView(leaf))
            unsafe leaves.append(leaf)
            unsafe leaf = TreeNode.make(isLeaf: true, capacity: leafCapacity)
        }

        /// Returns the map and resets the builder.
        mutating func finish() -> SortedMap {
            unsafe SortedMap.refresh(NodeView(leaf))
            var level = unsafe leaves + (NodeView(leaf).count > 0 || leaves.isEmpty ? [leaf] : [])
            var separators = zip(level, level.dropFirst()).map { left, right in
                let (left, right) = unsafe (NodeView(left), NodeView(right))
                return unsafe Separator.between(
                    SortedMap.searchKey(in: left, left.count - 1), SortedMap.searchKey(in: right, 0))
            }
            while level.count > 1 { (level, separators) = buildParents(level, separators) }
            let map = SortedMap(
                root: level[0], count: count, leafCapacity: leafCapacity, innerCapacity: innerCapacity)
            self = Builder(leafCapacity: leafCapacity, innerCapacity: innerCapacity)
            return map
        }

        /// Builds the next level of the tree: evenly filled parents and the separators between them.
        private func buildParents(_ level: [TreeNode], _ separators: [Separator]) -> ([TreeNode], [Separator])
        {
            let parents = (level.count + innerCapacity - 1) / innerCapacity
            var nodes: [TreeNode] = []
            var between: [Separator] = []
            for index in 0..<parents {
                let children = index * level.count / parents..<(index + 1) * level.count / parents
                let node = TreeNode.make(isLeaf: false, capacity: innerCapacity)
                let view = unsafe NodeView(node)
                for (slot, child) in children.enumerated() {
                    unsafe view.setReference(slot, Unmanaged.passRetained(level[child]).toOpaque())
                    if slot > 0 {
                        let separator = separators[child - 1]
                        unsafe view.setSeparator(slot, Unmanaged.passRetained(separator).toOpaque())
                    }
                }
                unsafe view.count = children.count
                unsafe SortedMap.refresh(view)
                if index > 0 { between.append(separators[children.lowerBound - 1]) }
                nodes.append(node)
            }
            return (nodes, between)
        }
    }
}
