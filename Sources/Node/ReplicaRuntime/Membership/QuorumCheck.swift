import Consensus
import Primitives

/// Decides whether the voters that a node can reach form a quorum, and names those that are missing.
struct QuorumCheck {
    var configuration: Configuration
    var localID: NodeID
    /// The members that do not respond to this node.
    var unreachable: Set<NodeID> = []
    /// The voters that abstain, because they are new or are rejoining after a lost disk.
    var abstaining: Set<NodeID> = []

    /// Returns why there is no quorum, or nil if there is one.
    func failure(name: (NodeID) -> String) -> String? {
        let counts = { (id: NodeID) in !unreachable.contains(id) && !abstaining.contains(id) }
        // A joint configuration needs a majority of each set of voters.
        let short = [configuration.voters, configuration.outgoing].first { voters in
            !voters.isEmpty && voters.count(where: counts) < Quorum.majority(of: voters.count)
        }
        guard let voters = short else { return nil }
        let silent = voters.filter(unreachable.contains).map(name)
        let waiting = voters.filter { abstaining.contains($0) && !unreachable.contains($0) }.map(name)
        var causes: [String] = []
        if !silent.isEmpty {
            causes.append(
                "\(nameList(silent)) \(silent.count == 1 ? "does" : "do") not respond to \(name(localID))")
        }
        if !waiting.isEmpty {
            causes.append("\(nameList(waiting)) \(waiting.count == 1 ? "has" : "have") no vote yet")
        }
        let noun = configuration.members.count == voters.count ? "nodes" : "voters"
        return "no quorum: \(causes.joined(separator: ", and ")); a quorum is "
            + "\(Quorum.majority(of: voters.count)) of \(voters.count) \(noun)"
    }
}

/// Joins names as in `n1, n2 and n3`.
func nameList(_ names: [String]) -> String {
    guard names.count > 1, let last = names.last else { return names.first ?? "" }
    return names.dropLast().joined(separator: ", ") + " and " + last
}
