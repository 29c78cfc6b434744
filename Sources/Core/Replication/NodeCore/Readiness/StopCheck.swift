package import Primitives

/// Finds the groups that would have no quorum if a node were stopped.
package enum StopCheck {
    package struct Risk: Sendable, Equatable {
        package let name: String
        package let quorum: Int
        /// The other voters that are up to date, have disk space and reach each other.
        package let available: [NodeID]
        package let unavailable: [NodeID]
    }

    package static func risks(
        ofStopping node: NodeID, groups: [GroupLayout], nodes: [NodeID: NodeObservation]
    ) -> [Risk] {
        groups.compactMap { layout in
            // A group that is changing its voters may need both quorums at any moment.
            for voters in [layout.voters, layout.desired] where voters.contains(node) {
                let others: [NodeID] = voters.filter { $0 != node }
                let current: [NodeID] = others.filter { other in
                    guard let replica = nodes[other]?.report?[layout.group] else { return false }
                    return [.voting, .learner].contains(replica.state) && !replica.isShortOfSpace
                }
                let available: [NodeID] = largestConnectedSet(of: current, nodes)
                let quorum: Int = voters.count / 2 + 1
                guard available.count < quorum else { continue }
                return Risk(
                    name: layout.name, quorum: quorum, available: available,
                    unavailable: others.filter { !available.contains($0) })
            }
            return nil
        }
    }

    /// Returns the most voters that one of them could lead.
    private static func largestConnectedSet(of voters: [NodeID], _ nodes: [NodeID: NodeObservation])
        -> [NodeID]
    {
        voters.map { leader in voters.filter { nodes.areConnected(leader, $0) } }
            .max { $0.count < $1.count } ?? []
    }
}

extension [NodeID: NodeObservation] {
    /// Returns whether neither node reports that its link to the other has failed.
    func areConnected(_ first: NodeID, _ second: NodeID) -> Bool {
        self[first]?.report?.failedLinks.contains(second) != true
            && self[second]?.report?.failedLinks.contains(first) != true
    }
}
