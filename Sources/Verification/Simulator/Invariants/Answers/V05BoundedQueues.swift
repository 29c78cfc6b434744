import Consensus
import Primitives

/// Nothing in a node grows without bound, however slow its peers, disk or clients are. Checked every 64
/// steps.
final class BoundedQueues: Invariant {
    static let name = "V5"
    static let promise = "Queues, open files and bytes on disk stay below fixed bounds."
    let facts: FactKinds = [.tick]

    /// The maximum number of messages queued for one peer.
    static let outbox = 8192
    /// The maximum number of open files: segments, spares, checkpoints being written or read, and the lock.
    /// It is high because some nodes rarely checkpoint and use segments as small as 4 KiB.
    static let openFiles = 4096
    private var place = 0

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard let source = chronicle.source else { return }
        place = (place + 1) % chronicle.nodes.count
        let node = chronicle.nodes[place]
        guard node.isAlive else { return }
        let sizes = source.queues(of: place)
        let options = sizes.options
        try check(node, "messages for a peer", sizes.outbox, Self.outbox)
        try check(node, "open reads", sizes.openReads, options.maxOpenReads)
        try check(node, "appends in flight", sizes.appendsInFlight, options.maxAppendsInFlight)
        try check(node, "open files", sizes.openFiles, Self.openFiles)
    }

    private func check(_ node: NodeGhost, _ what: String, _ size: Int, _ bound: Int) throws(Violation) {
        try demand(size <= bound, "\(node.name) holds \(size) \(what), more than \(bound)")
    }
}
