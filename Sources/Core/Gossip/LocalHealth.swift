/// The local health multiplier, where 0 is healthy (Lifeguard, section IV-A).
///
/// If a node's probes fail without nacks from its helpers, or it has to refute a suspicion, it is probably
/// the slow node itself. It then gives its peers more time.
struct LocalHealth: Sendable {
    private(set) var score = 0
    let maxScore: Int

    init(maxScore: Int) { self.maxScore = max(0, min(maxScore, 255)) }

    /// The factor applied to probe periods and timeouts.
    var multiplier: Int { score + 1 }

    mutating func adjust(_ change: Int) { score = max(0, min(maxScore, score + change)) }
}
