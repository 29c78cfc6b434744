// Insertion and removal. Both modify the path from the root to one leaf, first copying any node that is
// shared with another copy of the map.

extension SortedMap {
    /// The result of splitting a node: its new right sibling and their separator.
    struct Split {
        let separator: Separator
        let right: TreeNode
    }

    /// The position of an element, or its insertion point, in a leaf that no other copy of the map shares.
    /// Valid until the map next changes.
    @unsafe struct Position {
        fileprivate let leaf: NodeView
        fileprivate let slot: Int
        fileprivate let isOccupied: Bool
    }

    /// Returns the position for a key, copying shared nodes on its path.
    mutating func position(at target: SearchKey) -> Position {
        let leaf = unsafe uniqueLeaf(at: target)
        let (slot, found) = unsafe Self.lowerBound(leaf, target)
        return unsafe Position(leaf: leaf, slot: slot, isOccupied: found)
    }

    /// Returns the element at a position, if any.
    func element(at position: Position) -> Unmanaged<Element>? {
        unsafe position.isOccupied ? Self.element(position.leaf.reference(position.slot)) : nil
    }

    /// Stores an element, whose key must match the position, and takes ownership of its reference. Releases
    /// any element that it replaces.
    mutating func put(_ element: Unmanaged<Element>, at position: Position) {
        unsafe exchange(element, at: position)?.release()
    }

    /// Like ``put(_:at:)``, but returns the replaced element. The caller takes ownership of its reference.
    mutating func exchange(_ element: Unmanaged<Element>, at position: Position) -> Unmanaged<Element>? {
        if let old = unsafe self.element(at: position) {
            unsafe position.leaf.setReference(position.slot, element.toOpaque())
            return unsafe old
        }
        if unsafe position.leaf.count < position.leaf.capacity {
            unsafe Self.insertElement(element, into: position.leaf, at: position.slot)
        } else {
            unsafe insertSplitting(element, at: Self.searchKey(element.toOpaque()))
        }
        changeCount(by: 1)
        return nil
    }

    /// Inserts an element and returns the one that it replaced, if any.
    @discardableResult mutating func insert(_ element: Element) -> Element? {
        let element = unsafe Unmanaged.passRetained(element)
        let position = unsafe position(at: Self.searchKey(element.toOpaque()))
        return unsafe exchange(element, at: position)?.takeRetainedValue()
    }

    /// Inserts sorted elements and takes ownership of their references. None of the keys may exist yet.
    /// Elements that go into the same leaf share one search.
    mutating func insertAll(_ elements: [Unmanaged<Element>]) {
        var next = 0
        while unsafe next < elements.count {
            var target = unsafe Self.searchKey(elements[next].toOpaque())
            let (leaf, end) = unsafe (uniqueLeaf(at: target), leafEnd(at: target))
            var slot = unsafe Self.lowerBound(leaf, target).slot
            if unsafe leaf.count == leaf.capacity {
                unsafe insertSplitting(elements[next], at: target)
                next += 1
                changeCount(by: 1)
                continue
            }
            repeat {
                unsafe Self.insertElement(elements[next], into: leaf, at: slot)
                changeCount(by: 1)
                next += 1
                slot += 1
                guard unsafe next < elements.count, unsafe leaf.count < leaf.capacity else { break }
                unsafe target = unsafe Self.searchKey(elements[next].toOpaque())
                if let end = unsafe end, unsafe SearchKey.compare(target, end) >= 0 { break }
            } while unsafe slot == leaf.count || SearchKey.compare(target, Self.searchKey(in: leaf, slot)) < 0
        }
    }

    /// Returns the leaf for `target`, copying shared nodes on its path.
    private mutating func uniqueLeaf(at target: SearchKey) -> NodeView {
        if unsafe !isKnownUniquelyReferenced(&root) { unsafe root = unsafe root.copy() }
        var node = unsafe NodeView(root)
        while unsafe !node.isLeaf {
            let index = unsafe Self.childIndex(node, target)
            unsafe Prefetch.request(node.reference(index), lines: Prefetch.nodeLines)
            unsafe node = unsafe Self.uniqueChild(node, index)
        }
        return unsafe node
    }

    /// Returns the upper bound of the leaf for `target`, or nil if it is the last leaf.
    private func leafEnd(at target: SearchKey) -> SearchKey? {
        var node = unsafe NodeView(root)
        var end: SearchKey?
        while unsafe !node.isLeaf {
            let index = unsafe Self.childIndex(node, target)
            if unsafe index + 1 < node.count { unsafe end = unsafe node.separatorKey(index + 1) }
            unsafe node = unsafe node.child(index)
        }
        return unsafe end
    }

    /// Returns a child of an unshared node, copying the child first if it is shared.
    private static func uniqueChild(_ node: NodeView, _ index: Int) -> NodeView {
        let slot = unsafe node.childSlot(index)
        if unsafe !isKnownUniquelyReferenced(&slot.pointee) {
            unsafe slot.pointee = unsafe slot.pointee.copy()
        }
        return unsafe node.child(index)
    }

    // MARK: Splitting

    /// Inserts an element into a full leaf by splitting the leaf. The nodes on the path to the leaf must
    /// already be uniquely owned by this map.
    private mutating func insertSplitting(_ element: Unmanaged<Element>, at target: SearchKey) {
        guard let split = unsafe Self.insert(element, at: target, into: NodeView(root), isLast: true) else {
            return
        }
        let node = TreeNode.make(isLeaf: false, capacity: innerCapacity)
        let view = unsafe NodeView(node)
        unsafe view.count = 1
        unsafe view.setReference(0, Unmanaged.passRetained(root).toOpaque())
        unsafe Self.insertChild(split, into: view, at: 1)
        unsafe root = node
    }

    private static func insert(
        _ element: Unmanaged<Element>, at target: SearchKey, into node: NodeView, isLast: Bool
    ) -> Split? {
        guard unsafe !node.isLeaf else {
            return unsafe insert(element, into: node, at: lowerBound(node, target).slot, isLast: isLast)
        }
        let index = unsafe childIndex(node, target)
        if index > 0, unsafe node.child(index).isLeaf { unsafe shiftLeft(node, index, before: target) }
        let isLastChild = unsafe isLast && index == node.count - 1
        let split = unsafe insert(element, at: target, into: node.child(index), isLast: isLastChild)
        return split.flatMap { unsafe insert($0, into: node, after: index, isLast: isLast) }
    }

    /// Makes room for `target` in the full leaf `index` by moving elements to its left sibling, if that has
    /// enough space. Otherwise ascending insertions within the map would leave every leaf half empty.
    private static func shiftLeft(_ node: NodeView, _ index: Int, before target: SearchKey) {
        let leaf = unsafe node.child(index)
        let space = unsafe leaf.capacity - node.child(index - 1).count
        // The element before `target` stays, so that `target` still belongs in this leaf.
        let count = unsafe min(space, leaf.capacity / 2, lowerBound(leaf, target).slot - 1)
        guard unsafe count > leaf.capacity / 16 else { return }
        let left = unsafe uniqueChild(node, index - 1)
        for slot in 0...count { unsafe Prefetch.request(leaf.reference(slot), lines: Prefetch.minLines) }
        for slot in 0..<count {
            unsafe insertElement(element(leaf.reference(slot)), into: left, at: left.count)
        }
        unsafe leaf.close(0..<count)
        let separator = unsafe Separator.between(searchKey(in: left, left.count - 1), searchKey(in: leaf, 0))
        unsafe replaceSeparator(node, index, by: separator, hadOne: true)
    }

    /// Inserts a new element into a leaf, splitting the leaf if it is full.
    private static func insert(
        _ element: Unmanaged<Element>, into leaf: NodeView, at index: Int, isLast: Bool
    ) -> Split? {
        guard unsafe leaf.count == leaf.capacity else {
            unsafe insertElement(element, into: leaf, at: index)
            return nil
        }
        // When appending to the last leaf, split at its end, so that ascending insertions produce full leaves
        // instead of half-empty ones.
        let middle = unsafe isLast && index == leaf.count ? leaf.count : leaf.count / 2
        let right = unsafe splitNode(leaf, at: middle)
        let rightView = unsafe NodeView(right)
        if unsafe index < middle || (index == middle && rightView.count > 0) {
            unsafe insertElement(element, into: leaf, at: index)
        } else {
            unsafe insertElement(element, into: rightView, at: index - middle)
        }
        let separator = unsafe Separator.between(
            searchKey(in: leaf, leaf.count - 1), searchKey(in: rightView, 0))
        return Split(separator: separator, right: right)
    }

    private static func insertElement(_ element: Unmanaged<Element>, into leaf: NodeView, at index: Int) {
        let text = unsafe searchKey(element.toOpaque()).text
        unsafe admit(text, to: leaf)
        unsafe leaf.insertSlot(index)
        unsafe leaf.setPrefix(index, SearchKey.prefix(of: text, skipping: leaf.common))
        unsafe leaf.setReference(index, element.toOpaque())
    }

    /// Inserts the new right sibling of child `index`, splitting the node if it is full.
    private static func insert(_ split: Split, into node: NodeView, after index: Int, isLast: Bool) -> Split?
    {
        guard unsafe node.count == node.capacity else {
            unsafe insertChild(split, into: node, at: index + 1)
            return nil
        }
        let middle = unsafe isLast && index == node.count - 1 ? index : node.count / 2
        // Slot 0 of the new right node has no separator, so the middle separator moves up to the parent.
        let separator = unsafe Unmanaged<Separator>.fromOpaque(node.separator(middle)).takeRetainedValue()
        let right = unsafe splitNode(node, at: middle)
        if index < middle {
            unsafe insertChild(split, into: node, at: index + 1)
        } else {
            unsafe insertChild(split, into: NodeView(right), at: index + 1 - middle)
        }
        return Split(separator: separator, right: right)
    }

    private static func insertChild(_ split: Split, into node: NodeView, at index: Int) {
        let text = unsafe split.separator.searchKey.text
        unsafe admit(text, to: node)
        unsafe node.insertSlot(index)
        unsafe node.setPrefix(index, SearchKey.prefix(of: text, skipping: node.common))
        unsafe node.setReference(index, Unmanaged.passRetained(split.right).toOpaque())
        unsafe node.setSeparator(index, Unmanaged.passRetained(split.separator).toOpaque())
    }

    /// Moves the slots from `middle` on into a new right sibling and returns it. The separator at `middle` is
    /// not moved, because a node's first slot has no separator.
    private static func splitNode(_ node: NodeView, at middle: Int) -> TreeNode {
        let right = unsafe TreeNode.make(isLeaf: node.isLeaf, capacity: node.capacity)
        let rightView = unsafe NodeView(right)
        unsafe rightView.move(node, middle..<node.count)
        unsafe rightView.setCommon(node.commonBytes)
        unsafe node.count = middle
        unsafe refreshIfAmbiguous(node)
        unsafe refreshIfAmbiguous(rightView)
        return right
    }

    // MARK: Removing

    /// Removes and returns the element with this key, or returns nil if there is none.
    @discardableResult mutating func remove(at target: SearchKey) -> Element? {
        unsafe find(target) == nil ? nil : removeExisting(at: target).takeRetainedValue()
    }

    /// Removes the element with this key, which must exist. The caller takes ownership of its reference.
    mutating func removeExisting(at target: SearchKey) -> Unmanaged<Element> {
        guard let removed = unsafe take(at: target) else { preconditionFailure("the key is not in the map") }
        return unsafe removed
    }

    /// Removes an element that probably exists, with one search: shared nodes on the path are copied even if
    /// it is missing. The caller takes ownership of its reference.
    mutating func take(at target: SearchKey) -> Unmanaged<Element>? {
        let leaf = unsafe uniqueLeaf(at: target)
        let (slot, found) = unsafe Self.lowerBound(leaf, target)
        guard found else { return nil }
        let removed = unsafe Self.element(leaf.reference(slot))
        unsafe leaf.close(slot)
        changeCount(by: -1)
        if unsafe Self.isUnderfull(leaf) {
            unsafe Self.rebalance(at: target, in: NodeView(root))
            collapseRoot()
        }
        return unsafe removed
    }

    /// Removes all elements from `start` up to but excluding `end`, one leaf at a time. The caller takes
    /// ownership of the removed references. They are returned in several arrays of about `part` elements, to
    /// avoid regrowing one huge array.
    mutating func removeAll(
        from start: SearchKey, to end: SearchKey?, inPartsOf part: Int = .max
    ) -> [[Unmanaged<Element>]] {
        var removed: [[Unmanaged<Element>]] = unsafe []
        while true {
            var cursor = unsafe Cursor(self)
            unsafe cursor.seek(atOrAfter: start)
            guard let target = unsafe cursor.searchKey else { return unsafe removed }
            if let end = unsafe end, unsafe SearchKey.compare(target, end) >= 0 { return unsafe removed }
            let leaf = unsafe uniqueLeaf(at: target)
            let slots = unsafe Self.lowerBound(leaf, target).slot..<Self.limit(of: leaf, end)
            if unsafe removed.last.map({ unsafe $0.count >= part }) ?? true { unsafe removed.append([]) }
            let last = unsafe removed.count - 1
            for slot in slots { unsafe removed[last].append(Self.element(leaf.reference(slot))) }
            unsafe leaf.close(slots)
            changeCount(by: -slots.count)
            // `target` points into a removed element. It is still valid, because that element has not been
            // released.
            unsafe rebalanceIfUnderfull(leaf, at: target)
        }
    }

    /// Removes sorted elements that are in this map. Elements in the same leaf share one search. The caller
    /// takes ownership of the references.
    mutating func removeAll(_ elements: [Unmanaged<Element>]) {
        var next = 0
        while unsafe next < elements.count {
            let target = unsafe Self.searchKey(elements[next].toOpaque())
            let (leaf, first) = unsafe (uniqueLeaf(at: target), next)
            var slot = unsafe Self.lowerBound(leaf, target).slot
            while unsafe slot < leaf.count, unsafe next < elements.count {
                var end = slot
                while unsafe end < leaf.count, unsafe next < elements.count,
                    unsafe leaf.reference(end) == UnsafeRawPointer(elements[next].toOpaque())
                {
                    end += 1
                    next += 1
                }
                if end > slot { unsafe leaf.close(slot..<end) }
                slot += 1
            }
            precondition(next > first, "the element to remove is not in the map")
            changeCount(by: first - next)
            unsafe rebalanceIfUnderfull(leaf, at: target)
        }
    }

    private mutating func rebalanceIfUnderfull(_ leaf: NodeView, at target: SearchKey) {
        guard unsafe Self.isUnderfull(leaf) else { return }
        unsafe Self.rebalance(at: target, in: NodeView(root))
        collapseRoot()
    }

    /// Replaces a root that has only one child with that child.
    private mutating func collapseRoot() {
        while true {
            let view = unsafe NodeView(root)
            guard unsafe !view.isLeaf, unsafe view.count == 1 else { return }
            unsafe root = unsafe Unmanaged<TreeNode>.fromOpaque(view.reference(0)).takeUnretainedValue()
        }
    }

    private static func isUnderfull(_ node: NodeView) -> Bool {
        unsafe node.count < max(node.isLeaf ? 1 : 2, node.capacity / 3)
    }

    /// Merges the underfull nodes on the path to `target` with their siblings, bottom-up. The path must
    /// already be unshared.
    private static func rebalance(at target: SearchKey, in node: NodeView) {
        guard unsafe !node.isLeaf else { return }
        let index = unsafe childIndex(node, target)
        unsafe rebalance(at: target, in: node.child(index))
        if unsafe node.child(index).count == 0 {
            unsafe removeChild(node, index)
        } else if unsafe isUnderfull(node.child(index)) {
            unsafe combine(node, max(index, 1))
        }
    }

    /// Removes an empty child, which must not be the only one.
    private static func removeChild(_ node: NodeView, _ index: Int) {
        // The first child has no separator. If it is the one being removed, remove the second child's
        // separator instead.
        let separator = unsafe Unmanaged<Separator>.fromOpaque(node.separator(max(index, 1)))
        unsafe Unmanaged<TreeNode>.fromOpaque(node.reference(index)).release()
        unsafe separator.release()
        unsafe node.close(index)
    }

    /// Merges the children `index - 1` and `index`, or redistributes them evenly if they do not fit in one
    /// node.
    private static func combine(_ node: NodeView, _ index: Int) {
        let (left, right) = unsafe (node.child(index - 1), node.child(index))
        let (capacity, total) = unsafe (left.capacity, left.count + right.count)
        let merged = unsafe TreeNode.make(isLeaf: left.isLeaf, capacity: max(total, capacity))
        defer { withExtendedLifetime(merged) {} }
        let all = unsafe NodeView(merged)
        unsafe all.append(left, left.slots)
        unsafe all.append(right, right.slots)
        let hasSamePrefix = unsafe SearchKey.compare(left.commonBytes, right.commonBytes) == 0
        if hasSamePrefix { unsafe all.setCommon(left.commonBytes) }
        if unsafe !all.isLeaf {
            // The right child's first slot had no separator, so give it the parent's separator between the
            // two children.
            let between = unsafe Unmanaged<Separator>.fromOpaque(node.separator(index)).takeUnretainedValue()
            unsafe replaceSeparator(all, left.count, by: between, hadOne: false)
        }
        if hasSamePrefix { unsafe refreshIfAmbiguous(all) } else { unsafe refresh(all) }
        if total <= capacity {
            unsafe replaceChild(node, index - 1, by: merged)
            unsafe node.releaseReferences(index..<(index + 1))
            unsafe node.close(index)
        } else {
            let middle = total / 2
            let separator =
                unsafe all.isLeaf
                ? Separator.between(searchKey(in: all, middle - 1), searchKey(in: all, middle))
                : Unmanaged<Separator>.fromOpaque(all.separator(middle)).takeUnretainedValue()
            unsafe replaceChild(node, index - 1, by: part(of: all, 0..<middle, capacity: capacity))
            unsafe replaceChild(node, index, by: part(of: all, middle..<total, capacity: capacity))
            unsafe replaceSeparator(node, index, by: separator, hadOne: true)
        }
    }

    /// Sets the separator key of slot `index`, and updates the slot's cached key prefix. If `hadOne` is set,
    /// releases the old separator.
    private static func replaceSeparator(
        _ node: NodeView, _ index: Int, by separator: Separator, hadOne: Bool
    ) {
        if hadOne { unsafe Unmanaged<Separator>.fromOpaque(node.separator(index)).release() }
        unsafe node.setSeparator(index, Unmanaged.passRetained(separator).toOpaque())
        let text = unsafe separator.searchKey.text
        unsafe admit(text, to: node)
        unsafe node.setPrefix(index, SearchKey.prefix(of: text, skipping: node.common))
    }

    private static func part(of node: NodeView, _ range: Range<Int>, capacity: Int) -> TreeNode {
        let part = unsafe TreeNode.make(isLeaf: node.isLeaf, capacity: capacity)
        let view = unsafe NodeView(part)
        unsafe view.append(node, range)
        unsafe view.setCommon(node.commonBytes)
        unsafe refreshIfAmbiguous(view)
        return part
    }

    private static func replaceChild(_ node: NodeView, _ index: Int, by child: TreeNode) {
        let old = unsafe Unmanaged<TreeNode>.fromOpaque(node.reference(index))
        unsafe node.setReference(index, Unmanaged.passRetained(child).toOpaque())
        unsafe old.release()
    }
}
