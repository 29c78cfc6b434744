public import Primitives

/// A majority of the voters and, during joint consensus, also a majority of the outgoing voters.
///
/// Thesis 4.3: "Agreement (for elections and entry commitment) requires separate majorities from both the old
/// and new configurations."
public struct Quorum: Sendable, Equatable {
    /// The voters.
    public let voters: [NodeID]
    /// The voters of the old configuration during joint consensus; otherwise empty.
    public let outgoing: [NodeID]

    /// The quorum of these voters.
    public init(voters: [NodeID], outgoing: [NodeID] = []) {
        self.voters = voters
        self.outgoing = outgoing
    }

    /// Returns the smallest majority of `count` voters.
    public static func majority(of count: Int) -> Int {
        if isPlanted(.smallQuorum) { return count / 2 }
        if isPlanted(.smallEvenQuorum), count % 2 == 0 { return count / 2 }
        return count / 2 + 1
    }

    /// Whether the nodes that satisfy `agrees` form a quorum. Always false without voters.
    public func isReached(by agrees: (NodeID) -> Bool) -> Bool {
        guard !voters.isEmpty, Self.reached(voters, agrees) else { return false }
        if isPlanted(.newVotersDecideAlone) { return true }
        return outgoing.isEmpty || Self.reached(outgoing, agrees)
    }

    private static func reached(_ nodes: [NodeID], _ agrees: (NodeID) -> Bool) -> Bool {
        var missing = majority(of: nodes.count)
        for node in nodes where agrees(node) { missing -= 1 }
        return missing <= 0
    }

    /// Returns the greatest value that a quorum has reached, given each voter's `value`, or nil without
    /// voters.
    ///
    /// Thesis, figure 3.1: "If there exists an N such that […] a majority of matchIndex[i] ≥ N […]: set
    /// commitIndex = N."
    public func greatest<Value: Comparable>(_ value: (NodeID) -> Value) -> Value? {
        guard let incoming = Self.greatest(voters, value) else { return nil }
        if isPlanted(.newVotersDecideAlone) { return incoming }
        guard let outgoing = Self.greatest(outgoing, value) else { return incoming }
        return min(incoming, outgoing)
    }

    /// Returns the greatest value that a majority of `nodes` has reached. The search is quadratic, which for
    /// a few voters is cheaper than sorting a copy.
    private static func greatest<Value: Comparable>(_ nodes: [NodeID], _ value: (NodeID) -> Value) -> Value? {
        let majority = majority(of: nodes.count)
        var best: Value?
        for node in nodes {
            let candidate = value(node)
            if let best, candidate <= best { continue }
            var reached = 0
            for other in nodes where value(other) >= candidate { reached += 1 }
            if reached >= majority { best = candidate }
        }
        return best
    }
}
