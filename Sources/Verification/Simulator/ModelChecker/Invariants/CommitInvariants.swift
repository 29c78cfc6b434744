import Consensus
import Primitives

// Commitment invariants (thesis 3.6).

extension ModelChecker.Invariants {
    static let ownTermCommits = StepInvariant(
        name: "own term commits",
        summary:
            "A leader moves the commit index only to an entry of its own term (thesis 3.6.2, figure 3.7)."
    ) { turn in
        let (before, after) = (turn.before.raft, turn.member.raft)
        guard after.role == .leader, after.commit > before.commit, before.role == .leader else { return nil }
        return after.term(at: after.commit) == after.term
            ? nil
            : """
            a leader committed up to an entry from an earlier term: its state went from \(before) to \
            \(after)
            """
    }

    static let stateMachineSafety = StateInvariant(
        name: "state machine safety",
        summary: "Up to its commit index, each node has the committed entries, which are the same on all "
            + "nodes and never change."
    ) { nodes, changed, ghost in
        let node = nodes[changed]
        if node.isMidTurn { return nil }
        guard node.commit <= ghost.committedCount else {
            return "node \(changed + 1) applies entry \(node.commit), which no leader has committed"
        }
        guard node.base == 0 || node.baseTerm == ghost.committedLog.term(at: node.base),
            node.snapshot == 0 || node.snapshotTerm == ghost.committedLog.term(at: node.snapshot)
        else {
            return "node \(changed + 1) has a checkpoint of \(node.base)@\(node.baseTerm), which was not "
                + "committed"
        }
        guard !node.log.agrees(with: ghost.committedLog, after: node.base, upTo: node.commit) else {
            return nil
        }
        return
            "node \(changed + 1) applies its log \(node.logText) up to index \(node.commit), but the "
            + "committed log is \(ghost.committedLogText)"
    }

    static let leaderCompleteness = StateInvariant(
        name: "leader completeness",
        summary: "An entry committed in a term is in the log of every later leader."
    ) { nodes, _, ghost in
        for index in nodes.indices where nodes[index].role == .leader && !nodes[index].isMidTurn {
            let leader = nodes[index]
            var count = ghost.committedCount
            while count > 0 && Int(ghost.commitTerms[count]) >= leader.term { count -= 1 }
            let isHeld =
                leader.last >= count
                && leader.log.agrees(with: ghost.committedLog, after: leader.base, upTo: count)
            if !isHeld {
                return "node \(index + 1) leads in term \(leader.term) with log \(leader.logText), which "
                    + "lacks entries of the committed log \(ghost.committedLogText)"
            }
        }
        return nil
    }

    static let durableOnQuorum = StateInvariant(
        name: "committed is durable",
        summary:
            "Every committed entry is always on the disks of a majority. Any two majorities intersect, "
            + "so every election and commit involves a node that has the entry."
    ) { nodes, _, ghost in
        guard ghost.committedCount > 0 else { return nil }
        var holders = 0
        for node in nodes where node.holdsDurably(ghost.committedLog, upTo: ghost.committedCount) {
            holders += 1
        }
        if holders > nodes.count / 2 { return nil }
        return
            """
            the committed log \(ghost.committedLogText) is durable on only \(holders) of \(nodes.count) nodes
            """
    }

    static let matchIsDurable = StateInvariant(
        name: "match is durable",
        summary: "A peer in the leader's term has the leader's log on disk up to its match index."
    ) { nodes, _, _ in
        for index in nodes.indices where nodes[index].role == .leader && !nodes[index].isMidTurn {
            let leader = nodes[index]
            for other in nodes.indices where other != index && nodes[other].term == leader.term {
                let peer = nodes[other]
                let match = leader.match(other)
                let first = max(leader.base, peer.durableBase)
                if match > peer.durableLast
                    || !leader.log.agrees(with: peer.durableLog, after: first, upTo: match)
                {
                    return "leader \(index + 1), whose log is \(leader.logText), has match index \(match) "
                        + "for node \(other + 1), which does not have those entries on disk"
                }
            }
        }
        return nil
    }
}

extension ModelChecker.Ghost {
    /// The committed log in the form `1 1c 2c`: each entry's term, with `c` for a command.
    var committedLogText: String {
        (1..<committedCount + 1).map {
            "\(committedLog.term(at: $0))" + (committedLog[$0] >> 5 == 1 ? "c" : "")
        }
        .joined(separator: " ")
    }
}
