import Primitives
package import Store

/// A set of key ranges that can find the ranges containing a key. Insertion and removal take logarithmic
/// time.
///
/// It is a treap ordered by range start, in which each node knows the greatest range end in its subtree
/// (Cormen et al., "Introduction to Algorithms", section 17.3). The tree's shape is deterministic: it depends
/// only on the sequence of insertions and removals.
package struct IntervalTree: Sendable {
    private struct Node: Sendable {
        var range: KeyRange
        var priority: UInt64
        /// The index of the node with the greatest end in this subtree.
        var farthest: Int
        var left: Int?, right: Int?
    }

    private var nodes: [Node] = []
    private var free: [Int] = []
    private var root: Int?
    private var priorities = SeededRandom(seed: 0)

    package init() {}

    package var isEmpty: Bool { root == nil }

    /// Adds a range, which must not be in the set.
    package mutating func insert(_ range: KeyRange) {
        let index = free.popLast() ?? nodes.count
        let node = Node(range: range, priority: priorities.next(), farthest: index)
        if index == nodes.count { nodes.append(node) } else { nodes[index] = node }
        let (lower, upper) = split(root, at: range)
        root = merge(merge(lower, index), upper)
    }

    /// Removes a range if it is in the set.
    package mutating func remove(_ range: KeyRange) {
        root = remove(range, from: root)
        if root == nil { (nodes, free) = ([], []) }
    }

    /// Calls `body` with each range that contains the key, in the order of their starts.
    package func forEach(containing key: [UInt8], _ body: (KeyRange) -> Void) { search(root, key, body) }

    private func search(_ index: Int?, _ key: [UInt8], _ body: (KeyRange) -> Void) {
        guard let index, nodes[nodes[index].farthest].range.ends(after: key) else { return }
        search(nodes[index].left, key, body)
        let range: KeyRange = nodes[index].range
        guard !range.starts(after: key) else { return }
        if range.ends(after: key) { body(range) }
        search(nodes[index].right, key, body)
    }

    private mutating func remove(_ range: KeyRange, from index: Int?) -> Int? {
        guard let index else { return nil }
        let node = nodes[index]
        if node.range == range {
            nodes[index].range = .all
            free.append(index)
            return merge(node.left, node.right)
        }
        return Self.precedes(range, node.range)
            ? link(index, remove(range, from: node.left), node.right)
            : link(index, node.left, remove(range, from: node.right))
    }

    /// Splits a subtree in two: the ranges that sort before `range`, and the rest.
    private mutating func split(_ index: Int?, at range: KeyRange) -> (Int?, Int?) {
        guard let index else { return (nil, nil) }
        let node = nodes[index]
        if Self.precedes(node.range, range) {
            let (lower, upper) = split(node.right, at: range)
            return (link(index, node.left, lower), upper)
        }
        let (lower, upper) = split(node.left, at: range)
        return (lower, link(index, upper, node.right))
    }

    private mutating func merge(_ lower: Int?, _ upper: Int?) -> Int? {
        guard let lower, let upper else { return lower ?? upper }
        return nodes[lower].priority > nodes[upper].priority
            ? link(lower, nodes[lower].left, merge(nodes[lower].right, upper))
            : link(upper, merge(lower, nodes[upper].left), nodes[upper].right)
    }

    /// Sets a node's children and returns its index.
    private mutating func link(_ index: Int, _ left: Int?, _ right: Int?) -> Int {
        var farthest = index
        func consider(_ child: Int?) {
            guard let other = child.map({ nodes[$0].farthest }) else { return }
            if Self.endsEarlier(nodes[farthest].range, nodes[other].range) { farthest = other }
        }
        consider(left)
        consider(right)
        nodes[index].left = left
        nodes[index].right = right
        nodes[index].farthest = farthest
        return index
    }

    private static func precedes(_ a: KeyRange, _ b: KeyRange) -> Bool {
        a.start == b.start ? endsEarlier(a, b) : a.start.lexicographicallyPrecedes(b.start)
    }

    private static func endsEarlier(_ a: KeyRange, _ b: KeyRange) -> Bool {
        guard let end = a.end else { return false }
        return b.end.map { end.lexicographicallyPrecedes($0) } ?? true
    }
}
