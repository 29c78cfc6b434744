/// The local health multiplier, where 0 is healthy (Lifeguard, section IV-A).
///
/// A node is probably slow itself if its probes fail and even its indirect-probe helpers send no nacks, or if
/// it has to refute a suspicion. The node then lengthens its probe timeouts.
struct LocalHealth: Sendable {
    private(set) var score = 0
    let maxScore: Int

    init(maxScore: Int) { self.maxScore = max(0, min(maxScore, 255)) }

    /// The factor applied to probe periods and timeouts.
    var multiplier: Int { score + 1 }

    mutating func adjust(_ change: Int) { score = max(0, min(maxScore, score + change)) }
}
