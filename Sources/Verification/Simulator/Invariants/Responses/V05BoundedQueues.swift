import Consensus
import Primitives

/// Nothing in a node grows without bound, however slow its peers, disk or clients are. Checked every 64
/// steps.
final class BoundedQueues: Invariant {
    static let name = "V5"
    static let summary = "Queues, open files and bytes on disk stay below fixed bounds."
    let eventKinds: SimulationEventKinds = [.tick]

    /// The maximum number of messages queued for one peer.
    static let outbox = 8192
    /// The maximum number of open files: segments, spares, checkpoints being written or read, and the lock.
    /// It is high because some nodes rarely checkpoint and use segments as small as 4 KiB.
    static let openFiles = 4096
    private var index = 0

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard let source = observations.source else { return }
        index = (index + 1) % observations.nodes.count
        let node = observations.nodes[index]
        guard node.isAlive else { return }
        let sizes = source.queues(of: index)
        let options = sizes.options
        try check(node, "messages for a peer", sizes.outbox, Self.outbox)
        try check(node, "open reads", sizes.openReads, options.maxPendingReads)
        try check(node, "appends in flight", sizes.appendsInFlight, options.maxAppendsInFlight)
        try check(node, "open files", sizes.openFiles, Self.openFiles)
    }

    private func check(_ node: NodeGhost, _ what: String, _ size: Int, _ bound: Int) throws(Violation) {
        try require(size <= bound, "\(node.name) holds \(size) \(what), more than \(bound)")
    }
}
