import Primitives

/// A node at the time when it took a message into its memory. If that is lost, its disk must cause a gap.
struct Keeper {
    let node: Machine
    fileprivate let process: SimulatedProcess?
    private let lostDisks: Int

    init(_ node: Machine) { (self.node, process, lostDisks) = (node, node.server, node.lostDisks) }

    func remembers(in cluster: Cluster) -> Bool {
        node.lostDisks == lostDisks && cluster.members.contains { $0 === node }
    }
}

extension Workload {
    /// The manual allows a crash this soon after a message to leave no gap.
    private static let storingTime: Instant.TimeAmount = .seconds(1)

    /// Tells `body` whether the process has run for long enough to store that it has a message. A node that
    /// was down has lost none.
    func afterStoring(by keeper: Keeper, _ body: @escaping (Bool) -> Void) {
        spawn { [self] _ in
            try await scheduler.sleep(for: Self.storingTime)
            body(keeper.process == nil || keeper.process === keeper.node.server)
        }
    }
}
