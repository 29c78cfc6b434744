// The memory layout of a B+tree node. After the header, one allocation holds:
//
//     common key prefix (32 bytes) | (prefix, reference) per slot | separator per slot (inner nodes)
//
// A reference is an element in a leaf, and a child in an inner node. Separator i is above every key in child
// i - 1 and not above any key in child i; slot 0 has none.
//
// The bytes that all keys of the node begin with are stored once, and each slot caches the next eight bytes
// of its key. That prefix is next to the slot's reference, which saves a search a cache miss.

/// A copy-on-write node of a `SortedMap`.
///
/// A `ManagedBuffer` cannot be `Sendable`, so properties that hold a node use `nonisolated(unsafe)`. That is
/// safe because a node is mutated only while it is uniquely referenced.
final class TreeNode: ManagedBuffer<TreeNode.Header, UInt64> {
    struct Header {
        var count: Int32
        let capacity: Int32
        var common: UInt8
        let isLeaf: Bool
    }

    /// A node's entry for one element or child.
    @unsafe struct Slot {
        /// The key's next eight bytes after the prefix that all keys of the node share. See
        /// `SearchKey.prefix(of:skipping:)`.
        var prefix: UInt64
        /// The element or child, which the node owns.
        var reference: UnsafeRawPointer
    }

    /// The maximum length of a node's common prefix.
    static let commonLimit = 32

    static func make(isLeaf: Bool, capacity: Int) -> TreeNode {
        let words = commonLimit / 8 + capacity * (isLeaf ? 2 : 3)
        let buffer = TreeNode.create(minimumCapacity: words) { _ in
            Header(count: 0, capacity: Int32(capacity), common: 0, isLeaf: isLeaf)
        }
        return unsafe unsafeDowncast(buffer, to: TreeNode.self)
    }

    deinit {
        let view = unsafe NodeView(self)
        unsafe view.releaseReferences(0..<view.count)
    }

    /// Returns an unshared copy of the node.
    func copy() -> TreeNode {
        let source = unsafe NodeView(self)
        let node = unsafe TreeNode.make(isLeaf: source.isLeaf, capacity: source.capacity)
        let target = unsafe NodeView(node)
        unsafe target.append(source, source.slots)
        unsafe target.setCommon(source.commonBytes)
        return node
    }
}

/// Direct access to a node's memory, without reference counting. It must not outlive the node.
@unsafe struct NodeView {
    let header: UnsafeMutablePointer<TreeNode.Header>
    private let memory: UnsafeMutableRawPointer
    let capacity: Int
    let isLeaf: Bool

    init(_ node: TreeNode) {
        unsafe self = unsafe NodeView(reference: Unmanaged.passUnretained(node).toOpaque())
    }

    /// Creates a view from a child reference of an inner node.
    init(reference: UnsafeRawPointer) {
        unsafe (header, memory) = unsafe Unmanaged<TreeNode>.fromOpaque(reference)._withUnsafeGuaranteedRef {
            unsafe $0.withUnsafeMutablePointers { unsafe ($0, UnsafeMutableRawPointer($1)) }
        }
        unsafe capacity = unsafe Int(header.pointee.capacity)
        unsafe isLeaf = unsafe header.pointee.isLeaf
    }

    var count: Int {
        get { unsafe Int(header.pointee.count) }
        nonmutating set { unsafe header.pointee.count = Int32(truncatingIfNeeded: newValue) }
    }
    var slots: Range<Int> { unsafe 0..<count }
    /// The first slot that has a key. Slot 0 of an inner node has none.
    var firstKeyedSlot: Int { unsafe isLeaf ? 0 : 1 }

    // MARK: Common prefix

    var common: Int { unsafe Int(header.pointee.common) }
    var commonBytes: UnsafeRawBufferPointer {
        unsafe UnsafeRawBufferPointer(start: memory, count: common)
    }

    /// Sets the prefix that all keys of the node share. `text` may point into the current prefix.
    func setCommon(_ text: UnsafeRawBufferPointer) {
        unsafe header.pointee.common = UInt8(text.count)
        if text.count > 0 { unsafe memory.copyMemory(from: text.baseAddress!, byteCount: text.count) }
    }

    /// Truncates the common prefix.
    func shortenCommon(to count: Int) { unsafe header.pointee.common = UInt8(count) }

    // MARK: Slots

    private var table: UnsafeMutablePointer<TreeNode.Slot> {
        unsafe (memory + TreeNode.commonLimit).assumingMemoryBound(to: TreeNode.Slot.self)
    }
    private var separators: UnsafeMutablePointer<UnsafeRawPointer> {
        unsafe (memory + TreeNode.commonLimit + capacity * MemoryLayout<TreeNode.Slot>.stride)
            .assumingMemoryBound(to: UnsafeRawPointer.self)
    }

    func prefix(_ slot: Int) -> UInt64 { unsafe table[slot].prefix }
    func setPrefix(_ slot: Int, _ prefix: UInt64) { unsafe table[slot].prefix = prefix }

    /// Returns an element or a child, unretained.
    func reference(_ slot: Int) -> UnsafeRawPointer { unsafe table[slot].reference }
    func setReference(_ slot: Int, _ reference: UnsafeRawPointer) {
        unsafe table[slot].reference = unsafe reference
    }
    /// Returns a separator, unretained. Slot 0 has none.
    func separator(_ slot: Int) -> UnsafeRawPointer { unsafe separators[slot] }
    func setSeparator(_ slot: Int, _ separator: UnsafeRawPointer) {
        unsafe separators[slot] = unsafe separator
    }
    func child(_ slot: Int) -> NodeView { unsafe NodeView(reference: reference(slot)) }

    /// Returns a pointer to a child reference, so that the child can be replaced with a copy.
    func childSlot(_ slot: Int) -> UnsafeMutablePointer<TreeNode> {
        let address = unsafe UnsafeMutableRawPointer(table + slot) + MemoryLayout<UInt64>.stride
        return unsafe address.assumingMemoryBound(to: TreeNode.self)
    }

    func separatorKey(_ slot: Int) -> SearchKey {
        unsafe Unmanaged<Separator>.fromOpaque(separator(slot))._withUnsafeGuaranteedRef {
            unsafe $0.searchKey
        }
    }

    /// Returns the first slot of `range` whose prefix is not below `prefix`, or the range's end if there is
    /// none.
    ///
    /// The first pass checks every fourth slot (one per cache line), and the second checks the four remaining
    /// candidates. This beats a binary search, because the CPU can fetch the first pass's cache lines in
    /// parallel.
    func firstSlot(in range: Range<Int>, notBelow prefix: UInt64) -> Int {
        var result = range.lowerBound
        var index = range.lowerBound &+ 3
        while index < range.upperBound {
            unsafe result &+= table[index].prefix < prefix ? 4 : 0
            index &+= 4
        }
        let end = min(result &+ 4, range.upperBound)
        index = result
        while index < end {
            unsafe result &+= table[index].prefix < prefix ? 1 : 0
            index &+= 1
        }
        return result
    }

    // MARK: Moving slots

    /// Inserts an uninitialised slot.
    func insertSlot(_ slot: Int) {
        let moved = unsafe count - slot
        unsafe (table + slot + 1).update(from: table + slot, count: moved)
        if unsafe !isLeaf { unsafe (separators + slot + 1).update(from: separators + slot, count: moved) }
        unsafe count += 1
    }

    /// Removes one slot. The caller must have taken ownership of its references.
    func close(_ slot: Int) { unsafe close(slot..<slot + 1) }

    /// Removes slots. The caller must have taken ownership of their references.
    func close(_ slots: Range<Int>) {
        let (slot, next) = (slots.lowerBound, slots.upperBound)
        let moved = unsafe count - next
        unsafe (table + slot).update(from: table + next, count: moved)
        if unsafe !isLeaf { unsafe (separators + slot).update(from: separators + next, count: moved) }
        unsafe count -= slots.count
    }

    /// Appends copies of some slots of `source`, a node of the same kind, and retains their references. Slot
    /// 0 of `source` has no separator, so if it lands in a later slot here, the caller must set one.
    func append(_ source: NodeView, _ range: Range<Int>) {
        let start = unsafe count
        unsafe move(source, range)
        for slot in unsafe start..<count { unsafe Prefetch.request(reference(slot)) }
        for slot in unsafe start..<count {
            _ = unsafe Unmanaged<AnyObject>.fromOpaque(reference(slot)).retain()
            let hasSeparator = unsafe !isLeaf && slot > 0 && slot - start + range.lowerBound > 0
            if hasSeparator { _ = unsafe Unmanaged<AnyObject>.fromOpaque(separator(slot)).retain() }
        }
    }

    /// Like `append`, but transfers ownership. The caller must remove the slots from `source`.
    func move(_ source: NodeView, _ range: Range<Int>) {
        unsafe precondition(count + range.count <= capacity)
        let start = unsafe count
        unsafe (table + start).update(from: source.table + range.lowerBound, count: range.count)
        if unsafe !isLeaf {
            unsafe (separators + start).update(from: source.separators + range.lowerBound, count: range.count)
        }
        unsafe count = start + range.count
    }

    /// Releases the references of some slots.
    func releaseReferences(_ range: Range<Int>) {
        for slot in range {
            unsafe Unmanaged<AnyObject>.fromOpaque(reference(slot)).release()
            if unsafe !isLeaf && slot > 0 {
                unsafe Unmanaged<AnyObject>.fromOpaque(separator(slot)).release()
            }
        }
    }
}
