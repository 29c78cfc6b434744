import Primitives

/// A node of a ``FairQueue``'s tree. Among siblings, the one that has been charged least runs next
/// (Goyal et al., "Start-time Fair Queueing", 1996).
final class Share {
    enum Key: Hashable {
        case namespace(String)
        case flow(ObjectIdentifier)
        case kind(Priority, resource: ObjectIdentifier?)
    }

    /// Work that did not compete with the siblings delays later work by at most this much.
    private static let maxDebt: Instant.TimeAmount = .milliseconds(10)

    /// Only leaves have jobs.
    var backlog: Backlog = Backlog()
    /// Whether the leaf waits for the requirement of its next job.
    var isBlocked: Bool = false
    var isExpedited: Bool = false
    /// The memory of the jobs in this subtree.
    private(set) var bytes: Int = 0
    private unowned let parent: Share?
    private let key: Key?
    private var children: [Share] = []
    private var childrenByKey: [Key: Share] = [:]
    /// The children that may have work, by their `charged` at the time of insertion.
    private var active: [(position: Instant.TimeAmount, share: Share)] = []
    private var isActive: Bool = false
    private var wasUsed: Bool = true
    private var charged: Instant.TimeAmount = .zero
    /// Where a child resumes after a pause, so that it can't save up its share.
    private var virtualTime: Instant.TimeAmount = .zero

    init(parent: Share? = nil, key: Key? = nil) {
        self.parent = parent
        self.key = key
    }

    var leaves: [Share] { isLeaf ? [self] : children.flatMap(\.leaves) }
    /// The leaf with the most data, of the flow with the most, of the namespace with the most.
    var largestLeaf: Share { children.max { $0.bytes < $1.bytes }?.largestLeaf ?? self }

    private var isLeaf: Bool { if case .kind? = key { true } else { false } }

    func child(_ key: Key) -> Share {
        if let child = childrenByKey[key] { return child }
        let child: Share = Share(parent: self, key: key)
        children.append(child)
        childrenByKey[key] = child
        return child
    }

    func addBytes(_ count: Int) {
        bytes += count
        invariant(bytes >= 0, "a job left its queue twice")
        parent?.addBytes(count)
    }

    func charge(_ cost: Instant.TimeAmount, factor: Int = 1) {
        guard let parent else { return }
        wasUsed = true
        let debt: Instant.TimeAmount = min(max(charged - parent.virtualTime, .zero), Self.maxDebt)
        charged = max(charged, parent.virtualTime + debt + cost * factor)
        parent.charge(cost)
    }

    func activate() {
        guard !isActive, let parent else { return }
        isActive = true
        charged = max(charged, parent.virtualTime)
        parent.insert(self)
        parent.activate()
    }

    private func insert(_ child: Share) {
        var range: Range<Int> = active.indices
        while !range.isEmpty {
            let middle: Int = (range.lowerBound + range.upperBound) / 2
            let isAfter: Bool = active[middle].position <= child.charged
            range = isAfter ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        active.insert((child.charged, child), at: range.lowerBound)
    }

    /// Returns the leaf whose turn it is, and deactivates those before it that can't run.
    func firstLeaf(where canRun: (Share) -> Bool) -> Share? {
        if isLeaf { return canRun(self) ? self : nil }
        while let (position, child) = active.first {
            if position < child.charged, active.count > 1 {
                active.removeFirst()
                insert(child)
            } else if let leaf = child.firstLeaf(where: canRun) {
                virtualTime = max(virtualTime, child.charged)
                return leaf
            } else {
                active.removeFirst()
                child.isActive = false
            }
        }
        return nil
    }

    /// Removes the empty subtrees that have not been charged since the last call.
    func prune() {
        active.removeAll { $0.share.isUnused }
        children.removeAll { child in
            if child.isUnused, let key = child.key {
                childrenByKey[key] = nil
                return true
            }
            child.wasUsed = false
            child.prune()
            return false
        }
    }

    private var isUnused: Bool { bytes == 0 && !wasUsed }
}
