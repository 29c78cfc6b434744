// While its peers are down, a node can't tell a lost disk from its first start. So a command that bootstraps
// a cluster alone must never belong to a member of a larger one.

import Store

extension NodeConfiguration {
    /// The `--join` URLs without this node's own, so that all nodes can have the same `--join`.
    package var otherJoinURLs: [String] {
        let own: String? = members.first { $0.name == name }.flatMap { ClusterMember.normalised(url: $0.url) }
        return joinURLs.filter { $0 != own && $0 != advertise }
    }

    /// Whether the node bootstraps a cluster by itself if its data directory is empty and it finds none.
    package var bootstrapsAlone: Bool { members.count == 1 && otherJoinURLs.isEmpty }

    /// Returns why this node must not share a cluster with the voters at these URLs, and the remedy.
    package func secondClusterRisk(beside voters: [String]) -> String? {
        guard bootstrapsAlone, !isOrchestrated, !voters.isEmpty else { return nil }
        return "the options of \(name) name no other node, so it would bootstrap a second cluster if it lost "
            + "its disk: start it with --join \(voters.joined(separator: ",")) (or PARLEY_JOIN)"
    }
}
