/// A sorted map that is cheap to copy: a copy-on-write B+tree.
///
/// Copying the map copies one reference. A change copies the shared nodes on the path to the leaf and
/// modifies unshared ones in place. Elements are objects that contain their own key, which `Order` extracts.
struct SortedMap<Order: SortOrder>: Sendable {
    typealias Element = Order.Element

    /// The number of elements.
    private(set) var count = 0
    /// The root node. `nonisolated(unsafe)` is safe because a `TreeNode` is mutated only if it is uniquely
    /// referenced.
    nonisolated(unsafe) var root: TreeNode
    /// The maximum number of elements per leaf and of children per inner node.
    let leafCapacity, innerCapacity: Int

    /// Creates an empty map. Small capacities are for tests.
    init(leafCapacity: Int = 64, innerCapacity: Int = 64) {
        precondition(leafCapacity >= 2 && innerCapacity >= 4)
        self.leafCapacity = leafCapacity
        self.innerCapacity = innerCapacity
        unsafe root = TreeNode.make(isLeaf: true, capacity: leafCapacity)
    }

    /// Creates a map from a complete tree.
    init(root: TreeNode, count: Int, leafCapacity: Int, innerCapacity: Int) {
        unsafe self.root = root
        self.count = count
        self.leafCapacity = leafCapacity
        self.innerCapacity = innerCapacity
    }

    // MARK: Searching

    static func element(_ reference: UnsafeRawPointer) -> Unmanaged<Element> {
        unsafe Unmanaged<Element>.fromOpaque(reference)
    }

    static func searchKey(_ reference: UnsafeRawPointer) -> SearchKey {
        unsafe element(reference)._withUnsafeGuaranteedRef { unsafe Order.searchKey(of: $0) }
    }

    /// Returns the key of a slot: its element's in a leaf, and its separator in an inner node.
    static func searchKey(in node: NodeView, _ slot: Int) -> SearchKey {
        unsafe node.isLeaf ? searchKey(node.reference(slot)) : node.separatorKey(slot)
    }

    /// Returns the node's first slot whose key is not before `target`, and whether that key equals `target`.
    /// Slot 0 of an inner node has no key and is skipped.
    static func lowerBound(_ node: NodeView, _ target: SearchKey) -> (slot: Int, found: Bool) {
        let common = unsafe node.common
        let first = unsafe node.firstKeyedSlot
        let count = unsafe node.count
        if common > 0 {
            let bytes = unsafe node.commonBytes
            let shared = unsafe SearchKey.commonPrefixLength(bytes, target.text, limit: common)
            if shared < common {
                let isBefore = unsafe shared == target.text.count || target.text[shared] < bytes[shared]
                return (isBefore ? first : max(first, count), false)
            }
        }
        let prefix = unsafe SearchKey.prefix(of: target.text, skipping: common)
        var low = unsafe node.firstSlot(in: first..<max(first, count), notBelow: prefix)
        guard low < count, unsafe node.prefix(low) == prefix else { return (low, false) }
        // The slot's cached eight-byte prefix equals the target's, so compare the full keys. Almost always,
        // only one slot has this prefix.
        if unsafe node.isLeaf { unsafe Prefetch.request(node.reference(low), lines: Prefetch.recordLines) }
        var high = low + 1
        if high < count, unsafe node.prefix(high) == prefix {
            high = unsafe prefix == .max ? count : node.firstSlot(in: high..<count, notBelow: prefix + 1)
        }
        while low < high {
            let middle = (low + high) >> 1
            let order = unsafe SearchKey.compare(searchKey(in: node, middle), target, from: common)
            if order == 0 { return (middle, true) }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return (low, false)
    }

    /// Returns the index of the child whose range contains `target`.
    static func childIndex(_ node: NodeView, _ target: SearchKey) -> Int {
        let (slot, found) = unsafe lowerBound(node, target)
        return found ? slot : slot - 1
    }

    /// Returns the element with this key, unretained. The map keeps it alive.
    func find(_ target: SearchKey) -> Unmanaged<Element>? {
        var node = unsafe NodeView(root)
        while unsafe !node.isLeaf {
            let index = unsafe Self.childIndex(node, target)
            unsafe Prefetch.request(node.reference(index), lines: Prefetch.nodeLines)
            unsafe node = unsafe node.child(index)
        }
        let (slot, found) = unsafe Self.lowerBound(node, target)
        return unsafe found ? Self.element(node.reference(slot)) : nil
    }

    // MARK: Prefixes

    /// Recomputes the prefix that all of a node's keys share, and then each slot's cached eight bytes after
    /// that prefix.
    static func refresh(_ node: NodeView) {
        let first = unsafe node.firstKeyedSlot
        let last = unsafe node.count - 1
        guard last >= first else { return unsafe node.shortenCommon(to: 0) }
        let text = unsafe searchKey(in: node, first).text
        let common = unsafe SearchKey.commonPrefixLength(
            text, searchKey(in: node, last).text, limit: TreeNode.commonLimit)
        unsafe node.setCommon(UnsafeRawBufferPointer(rebasing: text[..<common]))
        unsafe setPrefixes(node)
    }

    /// Recomputes a node's cached key prefixes, but only if two slots have the same prefix, because `refresh`
    /// reads every key. The existing prefixes must be valid.
    static func refreshIfAmbiguous(_ node: NodeView) {
        var slot = unsafe node.firstKeyedSlot + 1
        while unsafe slot < node.count {
            if unsafe node.prefix(slot - 1) == node.prefix(slot) { return unsafe refresh(node) }
            slot += 1
        }
    }

    /// Prepares a node for inserting the key `text`: shortens the prefix that the node's keys share to the
    /// part that `text` also has.
    static func admit(_ text: UnsafeRawBufferPointer, to node: NodeView) {
        if unsafe node.count <= node.firstKeyedSlot {
            return unsafe node.setCommon(UnsafeRawBufferPointer(rebasing: text.prefix(TreeNode.commonLimit)))
        }
        let shared = unsafe SearchKey.commonPrefixLength(node.commonBytes, text, limit: node.common)
        guard unsafe shared < node.common else { return }
        unsafe node.shortenCommon(to: shared)
        unsafe setPrefixes(node)
    }

    private static func setPrefixes(_ node: NodeView) {
        let common = unsafe node.common
        for slot in unsafe node.firstKeyedSlot..<max(node.firstKeyedSlot, node.count) {
            let text = unsafe searchKey(in: node, slot).text
            unsafe node.setPrefix(slot, SearchKey.prefix(of: text, skipping: common))
        }
    }

    mutating func changeCount(by difference: Int) { count += difference }
}
